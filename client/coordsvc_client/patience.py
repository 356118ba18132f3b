"""A time limit that a busy event loop does not use up.

A connection that the kernel has made takes several turns of the loop to reach its task. If these
are long, a plain timeout throws it away, and with many clients each new attempt makes them longer.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

STEPS: Final = 16
"""The time passes in so many steps, of which a turn of the loop takes one at most.
A connection with TLS has taken up to nine turns."""


@asynccontextmanager
async def patience(seconds: float) -> AsyncIterator[None]:
    """Be `asyncio.timeout`, but not before the loop has gone round `STEPS` times.

    Raises:
        TimeoutError: the body has taken longer, and was cancelled.

    """
    loop = asyncio.get_running_loop()
    end = loop.time() + seconds
    timer: asyncio.TimerHandle

    def step(left: int) -> None:
        nonlocal timer
        if left:
            timer = loop.call_at(end - (left - 1) * seconds / STEPS, step, left - 1)
        else:
            limit.reschedule(loop.time())

    async with asyncio.timeout(None) as limit:
        timer = loop.call_later(seconds / STEPS, step, STEPS - 1)
        try:
            yield
        finally:
            timer.cancel()
