"""Many clients of the library in one process, each on a connection of its own."""

from __future__ import annotations

import asyncio

from coordsvc_client import Client, connect
from tests.bench.bare import CONNECTING_MAX

SESSION_S = 30.0
REQUEST_S = 20.0


async def connect_clients(addresses: list[str], count: int) -> list[Client]:
    """Return `count` connected clients spread over `addresses`, where they stay."""
    gate = asyncio.Semaphore(CONNECTING_MAX)

    async def one(number: int) -> Client:
        async with gate:
            return await connect(
                addresses[number % len(addresses)],
                name=f"bench{number}",
                session_timeout=SESSION_S,
                timeout=REQUEST_S,
                prefer_leader=False,
            )

    return list(await asyncio.gather(*map(one, range(count))))


async def close_clients(clients: list[Client]) -> None:
    """Close them all at once."""
    await asyncio.gather(*(client.close() for client in clients))
