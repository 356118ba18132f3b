"""AdminSite: one HTTP server per node, and what all its answers have in common."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, Protocol

from aiohttp import web

from coordsvc.base import limits
from coordsvc.server.admin.access import CONTENT_POLICY, SECURITY_HEADERS, Access, in_private
from coordsvc.server.admin.backup import Backup
from coordsvc.server.admin.changes import Changes
from coordsvc.server.admin.cluster import Cluster
from coordsvc.server.admin.commands import Commands
from coordsvc.server.admin.console import Console
from coordsvc.server.admin.delivery import Delivery
from coordsvc.server.admin.door import Door, Tls
from coordsvc.server.admin.health import Health
from coordsvc.server.admin.locks import Locks
from coordsvc.server.admin.measures import Measures
from coordsvc.server.admin.members import Members
from coordsvc.server.admin.portions import REVISION, Portions
from coordsvc.server.admin.problems import answer_problems
from coordsvc.server.admin.relay import Relay
from coordsvc.server.admin.sessions import Sessions
from coordsvc.server.admin.tree import Tree
from coordsvc.server.local import Local
from coordsvc.server.overview import Overview
from coordsvc.server.server import Server

BODY_BYTES_MAX: Final = 64 * limits.KIB


class Room(Protocol):
    """A part of the site."""

    def routes(self) -> list[web.RouteDef]:
        """Return what it answers."""


class AdminSite:
    """The HTTP port of one node."""

    def __init__(self, server: Server, overview: Overview) -> None:
        self._server = server
        local, access = Local(server.driver), Access(server.book, server.settings.admin_token)
        http = server.certificates.http
        self._tls: Tls | None = None if http is None else lambda: http.current.accepts
        dials: Tls | None = None if http is None else lambda: http.current.dials
        self._relay = Relay(server.book, dials, server.links.round_trip_s)
        portions = Portions()
        self._commands = Commands(overview, access, portions)
        self._health = Health(server, local)
        self._measures = Measures(server, overview)
        rooms: tuple[Room, ...] = (
            self._health,
            self._measures,
            self._commands,
            Cluster(server, local, access, self._relay),
            Members(server, access),
            Sessions(local, access, server.log, portions),
            Locks(local, access, server.log, portions),
            Tree(local, portions),
            Changes(local, portions),
            Backup(local, server.driver, access),
            Console(),
        )
        self._door = Door()
        self._delivery = Delivery()
        self.app: Final = self._app_of(rooms)

    async def listen(self, host: str, port: int) -> None:
        """Start to answer.

        Raises:
            OSError: the address cannot be had.

        """
        await self._door.open(self.app, host, port, self._tls)

    async def listen_for_commands(self, host: str, port: int) -> None:
        """Start to answer ZooKeeper's admin commands, and nothing else, at another address.

        Raises:
            OSError: the address cannot be had.

        """
        await self._door.open(self._app_of((self._commands,)), host, port, self._tls)

    async def listen_for_metrics(self, host: str, port: int) -> None:
        """Start to show metrics under ZooKeeper's names, and nothing else, at another address.

        Raises:
            OSError: the address cannot be had.

        """
        app = self._app_of(())
        app.add_routes([web.get("/metrics", self._measures.zookeeper_metrics)])
        await self._door.open(app, host, port, self._tls)

    def _app_of(self, rooms: Iterable[Room]) -> web.Application:
        private = [] if self._tls is None else [in_private]
        app = web.Application(
            middlewares=[self._delivery.deliver, answer_problems, *private, self._door.attend],
            client_max_size=BODY_BYTES_MAX,
        )
        app.on_response_prepare.append(self._sign)
        for room in rooms:
            app.add_routes(room.routes())
        return app

    @property
    def addresses(self) -> list[tuple[str, int]]:
        """Where it answers: (host, port) of each socket, in the order of opening."""
        return self._door.addresses

    async def close(self) -> None:
        """Stop answering."""
        await self._door.close()
        self._health.close()
        await self._relay.close()

    async def _sign(self, _request: web.Request, response: web.StreamResponse) -> None:
        """Add the headers that every answer has."""
        replica = self._server.replica
        for name, value in SECURITY_HEADERS.items():
            response.headers[name] = value
        response.headers.setdefault("Content-Security-Policy", CONTENT_POLICY)
        response.headers.setdefault(REVISION, str(replica.applied))
        response.headers.setdefault("X-Coordsvc-Term", str(replica.raft.term))
        response.headers.setdefault("X-Coordsvc-Leader", replica.raft.leader or "")
        response.headers.setdefault("X-Coordsvc-Time", str(self._server.cluster_ms()))
