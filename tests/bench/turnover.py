"""Jobs of the load generator in which as much goes as comes: a node holds no more, but all anew."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator
from itertools import islice
from typing import TypeAlias

from coordsvc_client.wire import ops
from tests.bench.bare import Bare, connect_bare
from tests.bench.crowd import SESSION_S
from tests.bench.flows import ROOT

AT_ONCE = 200
WATCHES_PER_CONNECTION = 1_000
CONNECTIONS_AT_ONCE = 20

Request: TypeAlias = tuple[int, int, *tuple[object, ...]]


async def _ask_all(bare: Bare, requests: Iterable[Request]) -> None:
    """Ask in portions; the last of each has to succeed."""
    left = iter(requests)
    while portion := list(islice(left, AT_ONCE)):
        for request in portion[:-1]:
            bare.send(*request)
        await bare.ask(*portion[-1])


async def replace_nodes(addresses: list[str], paths: Iterable[str], value: bytes) -> None:
    """Delete each node and create it again."""

    def requests() -> Iterator[Request]:
        for number, path in enumerate(paths):
            serial = 2 * number + 1
            yield ops.DELETE, serial, serial, path, -1, False, ()
            yield ops.CREATE, serial + 1, serial, path, value, ops.PERSISTENT, False, False, 0, ()

    (bare,) = await connect_bare(addresses, 1, session_ms=int(SESSION_S * 1000))
    await _ask_all(bare, requests())
    bare.close()


async def set_watches(addresses: list[str], count: int) -> list[Bare]:
    """Return a few connections with so many watches in all, on nodes that nobody writes."""
    bares = await connect_bare(addresses, -(-count // WATCHES_PER_CONNECTION))
    await renew_watches(bares, count)
    return bares


async def renew_watches(bares: list[Bare], count: int) -> None:
    """Have each watch replace the one of its number."""
    for bare, first in zip(bares, range(0, count, WATCHES_PER_CONNECTION), strict=True):
        numbers = range(first, min(first + WATCHES_PER_CONNECTION, count))
        await _ask_all(
            bare,
            (
                (ops.WATCH, serial, ops.STALE, 0, f"{ROOT}/quiet{number}", ops.WATCH_NODE, 0, False)
                for serial, number in enumerate(numbers, 1)
            ),
        )


async def replace_connections(addresses: list[str], count: int) -> list[Bare]:
    """Open so many, and then others in their place, a few at a time; return the latter."""
    bares = deque(await connect_bare(addresses, count))
    for _ in range(count // CONNECTIONS_AT_ONCE):
        for new in await connect_bare(addresses, CONNECTIONS_AT_ONCE):
            bares.popleft().close()
            bares.append(new)
    return list(bares)
