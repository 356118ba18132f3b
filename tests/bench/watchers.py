"""The load generator's watchers of one node, and a write that is timed until all have its event.

Events come without the node's data, as ZooKeeper's do.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager
from functools import partial
from typing import Literal, NamedTuple, TypeAlias

from coordsvc_client import Client
from coordsvc_client.stream import WatchStream
from coordsvc_client.wire import codes, ops
from tests.bench.bare import connect_bare
from tests.bench.crowd import REQUEST_S, close_clients, connect_clients
from tests.bench.flows import ROOT
from tests.bench.tally import Tally

PATH = f"{ROOT}/watched"

Receiver: TypeAlias = Literal["called back", "awaited", "bare"]
"""Who watches: a client of the library whose stream calls back (`each`), one whose stream a task
iterates, or a bare connection, which shows what the service costs by itself."""


class Times(NamedTuple):
    """Seconds from the asking of a write."""

    first: float
    last: float
    answered: float


async def write_to_all(writer: Client, value: bytes, tally: Tally) -> Times:
    """Write once; return when the first and the last watcher had it, and the writer its answer."""
    tally.begin()
    answer: asyncio.Future[tuple[int, float]] = writer.loop.create_future()

    def done(code: int, _revision: int, _value: object) -> None:
        answer.set_result((code, time.perf_counter()))

    began = time.perf_counter()
    writer.submit(ops.SET, (PATH, value, -1, ()), done)
    async with asyncio.timeout(REQUEST_S):
        await tally.complete.wait()
        last_at = time.perf_counter()
        code, answered_at = await answer
    assert code == codes.OK, codes.NAMES[code]
    return Times(tally.first_at - began, last_at - began, answered_at - began)


@asynccontextmanager
async def _bare(addresses: list[str], count: int, tally: Tally) -> AsyncIterator[None]:
    bares = await connect_bare(addresses, count, delivered=tally.one)
    for bare in bares:
        await bare.ask(ops.WATCH, 1, ops.LINEARIZABLE, 0, PATH, ops.WATCH_NODE, 0, False)
    yield
    for bare in bares:
        bare.close()


async def _called_back(stream: WatchStream, tally: Tally) -> None:
    await stream.each(tally.event)


async def _awaited(stream: WatchStream, tally: Tally) -> None:
    async for _ in stream:
        tally.one()


@asynccontextmanager
async def _clients(
    consume: Callable[[WatchStream, Tally], Coroutine[None, None, None]],
    addresses: list[str],
    count: int,
    tally: Tally,
) -> AsyncIterator[None]:
    clients = await connect_clients(addresses, count)
    async with asyncio.TaskGroup() as tasks, AsyncExitStack() as streams:
        for client in clients:
            stream = await streams.enter_async_context(client.watch(PATH, data=False))
            tasks.create_task(consume(stream, tally))
        yield
    await close_clients(clients)


WATCHERS: dict[str, Callable[[list[str], int, Tally], AbstractAsyncContextManager[None]]] = {
    "called back": partial(_clients, _called_back),
    "awaited": partial(_clients, _awaited),
    "bare": _bare,
}
"""By receiver: what has so many watch at these addresses meanwhile, and counts in the tally."""
