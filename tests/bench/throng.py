"""The load generator's crowd: clients of the library that stay through a change of the leader."""

from __future__ import annotations

import asyncio
import gc
import time
from dataclasses import dataclass
from typing import Final

from coordsvc_client import Client, CoordError, Event, connect
from coordsvc_client.stream import WatchStream
from tests.bench.bare import CONNECTING_MAX
from tests.bench.crowd import REQUEST_S, SESSION_S, close_clients
from tests.bench.flows import ROOT, Json, key
from tests.bench.tally import Tally
from tests.bench.workloads import KEYS, VALUE_BYTES

NEWS: Final = f"{ROOT}/news"
"""The last watch of each client is on this node, and so the last that comes back."""


@dataclass(frozen=True, slots=True)
class Crowd:
    """So many clients, each with a session and a connection of its own."""

    clients: int
    watches: int = 0
    """Of each client."""
    writing: bool = False
    """Whether each has one write outstanding at all times."""


class Throng:
    """Gathers a crowd, and tells how it has fared. The methods are jobs of the load generator."""

    def __init__(self) -> None:
        self._sessions: dict[Client, int] = {}
        self._streams: list[WatchStream] = []
        self._tasks: list[asyncio.Task[None]] = []
        self._tally: Tally | None = None
        self._last_heard = 0.0
        self._failed = self._resyncs = 0

    async def gather(self, job: Json) -> Json:
        """Connect a crowd, which knows all nodes; answer when all its watches stand."""
        gc.disable()  # of thousands of clients in one heap it would be most of what is measured
        where, shape = str(job["where"]), job["crowd"]
        assert isinstance(shape, dict)
        crowd, gate = Crowd(**shape), asyncio.Semaphore(CONNECTING_MAX)
        self._tally = Tally(crowd.clients) if crowd.watches else None

        async def join(number: int) -> None:
            async with gate:
                client = await connect(where, session_timeout=SESSION_S, timeout=REQUEST_S)
                self._sessions[client] = client.session
                if crowd.watches:
                    await self._watch(client, number, crowd.watches)

        await asyncio.gather(*map(join, range(crowd.clients)))
        if crowd.writing:
            for number, client in enumerate(self._sessions):
                self._tasks.append(asyncio.create_task(self._write(client, key(number % KEYS))))
        return {}

    async def _watch(self, client: Client, number: int, watches: int) -> None:
        self._streams += (client.watch(f"{ROOT}/w{number}-{n}") for n in range(watches - 1))
        news = await client.watch(NEWS, data=False).__aenter__()
        self._tasks.append(asyncio.create_task(news.each(self._hear)))

    def _hear(self, event: Event) -> None:
        assert self._tally is not None
        self._resyncs += event.kind == "resync"
        self._last_heard = time.time()
        self._tally.one()

    async def _write(self, client: Client, path: str) -> None:
        while True:
            try:
                await client.put(path, b"v" * VALUE_BYTES)
            except CoordError:
                self._failed += 1

    async def fared(self, _job: Json) -> Json:
        """Wait until all who watch have the news; tell since when, and what was lost so far.

        Raises:
            TimeoutError: one of them has not had it for as long as a session lasts.

        """
        if self._tally is not None:
            await asyncio.wait_for(self._tally.complete.wait(), SESSION_S)
            self._tally.begin()
        return {
            "heard": self._last_heard,
            "sessions lost": sum(c.session != session for c, session in self._sessions.items()),
            "writes failed": self._failed,
            "told to read anew": self._resyncs,
        }

    async def disperse(self, _job: Json) -> Json:
        """End the crowd's sessions."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        await close_clients(list(self._sessions))
        return {}
