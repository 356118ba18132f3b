"""`asyncio.timeout` that is right also in a task that was cancelled before.

Up to Python 3.11.2, which Debian 12 has, it raises `CancelledError` there instead of `TimeoutError`
(CPython's issue 102780). Such a task is one that cleans up, or whose `TaskGroup` has once failed.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from typing import Final

_MISCOUNTS: Final = sys.version_info < (3, 11, 3)


def within(limit_s: float) -> AbstractAsyncContextManager[object]:
    """Return what `asyncio.timeout` does, for the task of a caller."""
    task = asyncio.current_task()
    if _MISCOUNTS and task is not None and task.cancelling():
        return _counting(limit_s, task)
    return asyncio.timeout(limit_s)


@asynccontextmanager
async def _counting(limit_s: float, task: asyncio.Task[object]) -> AsyncIterator[None]:
    before, limit = task.cancelling(), asyncio.timeout(limit_s)
    try:
        async with limit:
            yield
    except asyncio.CancelledError as error:
        if limit.expired() and task.cancelling() <= before:
            raise TimeoutError from error
        raise
