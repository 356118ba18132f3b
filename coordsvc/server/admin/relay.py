"""Asking the leader over HTTP for what only it knows, or only it can do."""

from __future__ import annotations

import asyncio
import json
import socket
from collections.abc import Callable
from http import HTTPStatus
from typing import Final, cast

import aiohttp
from aiohttp.abc import AbstractResolver, ResolveResult

from coordsvc.base.ids import NodeId
from coordsvc.base.vocabulary import codes
from coordsvc.server.admin.door import Tls
from coordsvc.server.admin.problems import Problem, problem_of
from coordsvc.server.peers.address_book import AddressBook
from coordsvc.server.process.collector import untangle
from coordsvc_client.resolver import Resolver

FORWARDED: Final = "X-Coordsvc-Forwarded"
"""Says that a member asks on behalf of somebody: such a request is never passed on again."""
ASK_S: Final = 1.0
ASK_ROUND_TRIPS: Final = 3
"""Beside that time: to connect, to agree on a key, and to ask."""
ORDER_S: Final = 8.0


class Relay:
    """A connection to the HTTP port of whoever leads."""

    def __init__(
        self,
        book: AddressBook,
        tls: Tls | None = None,
        round_trip_s: Callable[[NodeId], float | None] = lambda _member: None,
    ) -> None:
        """Prepare; with `tls` the leader is asked over TLS, and never in the clear."""
        self._round_trip_s = round_trip_s
        self._book = book
        self._tls = tls
        self._session: aiohttp.ClientSession | None = None

    async def ask(self, leader: NodeId, path: str) -> dict[str, object] | None:
        """Return what the leader answers to GET; None if it does not in time."""
        try:
            answer = await self._get(leader, path)
        except (aiohttp.ClientError, TimeoutError, ValueError) as error:
            untangle(error)
            return None
        return answer

    async def order(
        self, leader: NodeId, path: str, body: dict[str, object], headers: dict[str, str]
    ) -> dict[str, object]:
        """Have the leader do it; return its answer.

        Raises:
            Problem: what the leader said against it, or that it could not be asked: `not_leader`
                if the order has surely not reached it, else `outcome_unknown`.

        """
        may_arrive = False
        try:
            if self._tls is None and "Authorization" in headers:
                await self._knock(leader)
            may_arrive = bool(self._book.http(leader))
            status, answer = await self._exchange(
                "POST", leader, path, body=body, headers=headers, within_s=ORDER_S
            )
        except (aiohttp.ClientError, TimeoutError, ValueError) as error:
            untangle(error)
            text = f"the leader {leader} could not be asked: {str(error) or 'no answer in time'}"
            if may_arrive and not isinstance(error, aiohttp.ClientConnectorError):
                raise problem_of(codes.OUTCOME_UNKNOWN, text) from error
            advice = f"{text}. Nothing was done; ask {leader} itself"
            raise problem_of(codes.NOT_LEADER, advice) from error
        if status >= HTTPStatus.BAD_REQUEST:
            code, detail = str(answer.get("code")), str(answer.get("detail"))
            raise Problem(HTTPStatus(status), code, detail)
        return answer

    async def close(self) -> None:
        """Close the connection."""
        if self._session is not None:
            await self._session.close()

    async def _knock(self, leader: NodeId) -> None:
        """See that the leader answers in the clear, before it is sent a token so.

        One that other machines can reach does that only if it was told to.

        Raises:
            ValueError, and what `_exchange` raises: it does not.

        """
        told = await self._get(leader, "/version")
        if "coordsvc" not in told:
            raise ValueError(told.get("detail"))

    async def _get(self, leader: NodeId, path: str) -> dict[str, object]:
        within_s = ASK_S + ASK_ROUND_TRIPS * (self._round_trip_s(leader) or 0)
        _status, answer = await self._exchange("GET", leader, path, within_s=within_s)
        return answer

    async def _exchange(
        self,
        method: str,
        leader: NodeId,
        path: str,
        *,
        body: dict[str, object] | None = None,
        headers: dict[str, str] | None = None,
        within_s: float,
    ) -> tuple[int, dict[str, object]]:
        address = self._book.http(leader)
        if not address:
            raise aiohttp.ClientConnectionError("its address is not known")
        if self._session is None:
            self._session = aiohttp.ClientSession(connector=aiohttp.TCPConnector(resolver=_Names()))
        async with (
            asyncio.timeout(within_s),
            self._session.request(
                method,
                f"{'http' if self._tls is None else 'https'}://{address}{path}",
                ssl=True if self._tls is None else self._tls(),
                json=body,
                headers={FORWARDED: "1", **(headers or {})},
                allow_redirects=False,
            ) as response,
        ):
            answer: object = json.loads(await response.read())
            if not isinstance(answer, dict):
                raise ValueError("not a JSON object")  # noqa: TRY004 - of the answer, not of a value
            return response.status, cast("dict[str, object]", answer)


class _Names(AbstractResolver):
    """Looks hosts up as members' links do: uvloop aborts the process if it gets no thread."""

    def __init__(self) -> None:
        self._resolver = Resolver()

    async def resolve(
        self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_UNSPEC
    ) -> list[ResolveResult]:
        assert family == socket.AF_UNSPEC, "the connector takes any"
        return [
            ResolveResult(
                hostname=host,
                host=address,
                port=port,
                family=socket.AF_INET6 if ":" in address else socket.AF_INET,
                proto=0,
                flags=socket.AI_NUMERICHOST | socket.AI_NUMERICSERV,
            )
            for address in await self._resolver.addresses(host)
        ]

    async def close(self) -> None:
        """Do nothing: lookups end by themselves."""
