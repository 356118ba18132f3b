"""How a port is closed, so that nobody who calls at that moment is left connected."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence


async def stop_accepting(servers: Sequence[asyncio.Server]) -> None:
    """Close them; return when all whom they let in have reached their protocols.

    Python's own loop takes two turns for that, and leaves a socket open for good if its server
    closes between them.
    """
    await asyncio.sleep(0.001)  # a timer wakes us behind the first of these turns
    for server in servers:
        server.close()
    await asyncio.sleep(0)
