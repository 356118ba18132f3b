"""Cancelling a task so that it does end: one `Task.cancel` can get lost on its way."""

from __future__ import annotations

import asyncio
import inspect
import sys
from types import CoroutineType
from typing import Final

AGAIN_S: Final = 5.0
"""What a task has to clean up; then it is cancelled again, as `coordctl` kills a command."""

_WAIT_FOR_DROPS: Final = sys.version_info < (3, 12)
"""`asyncio.wait_for` returns a result that is there instead of passing a cancellation on, up to
Python 3.11 (CPython's issue 86296). In a busy loop that can be each time."""
_WAIT_FOR: Final = asyncio.tasks.wait_for.__code__


class Interruption:
    """Cancels a task until `end` is called; after that `Task.cancelling` counts it once."""

    def __init__(self, task: asyncio.Task[object]) -> None:
        self.task: Final = task
        self._loop = task.get_loop()
        self._count = 0
        self._timer: asyncio.Handle | None = None
        self._looking: asyncio.Handle | None = None

    def begin(self) -> None:
        """Cancel the task, unless this was begun before."""
        if self._timer is None:
            self._insist()

    def end(self) -> None:
        """Leave the task alone from now on."""
        for handle in (self._timer, self._looking):
            if handle is not None:
                handle.cancel()
        # Not before: an `asyncio.timeout` would take one that is not counted for its own.
        for _ in range(self._count - 1):
            self.task.uncancel()

    def _insist(self) -> None:
        if not self.task.done():
            self._cancel()
            self._timer = self._loop.call_later(AGAIN_S, self._insist)

    def _cancel(self) -> None:
        self._count += 1
        self.task.cancel()
        if self._looking is not None:
            self._looking.cancel()
        if self.task is asyncio.current_task(self._loop):  # it has yet to wait for something
            self._looking = self._loop.call_soon(self._look_at_next_step)
        else:
            self._look_at_next_step()

    def _look_at_next_step(self) -> None:
        awaited = _in_wait_for(self.task)
        if awaited is not None:  # that step is ahead of this in the loop's queue
            self._looking = self._loop.call_soon(self._make_good, awaited)

    def _make_good(self, awaited: asyncio.Future[object]) -> None:
        """Cancel again if `wait_for` has returned what it waited for."""
        if awaited.done() and not awaited.cancelled() and not self.task.done():
            following = _in_wait_for(self.task)
            if isinstance(following, asyncio.Task) and not _has_begun(following):
                following.cancel()  # it may be done at once as well, and so each one behind it
            self._cancel()


def _has_begun(task: asyncio.Task[object]) -> bool:
    own: object = task.get_coro()
    return not inspect.iscoroutine(own) or inspect.getcoroutinestate(own) != inspect.CORO_CREATED


def _in_wait_for(task: asyncio.Task[object]) -> asyncio.Future[object] | None:
    """Return what the task awaits in a `wait_for` that can drop a cancellation; else None."""
    if not _WAIT_FOR_DROPS:
        return None
    innermost: object = task.get_coro()
    while isinstance(innermost, CoroutineType) and isinstance(innermost.cr_await, CoroutineType):
        innermost = innermost.cr_await
    if not isinstance(innermost, CoroutineType) or innermost.cr_frame is None:
        return None
    if innermost.cr_code is not _WAIT_FOR:
        return None
    arguments = innermost.cr_frame.f_locals
    awaited: object = arguments["fut"]
    is_timed = arguments["timeout"] is not None
    return awaited if is_timed and isinstance(awaited, asyncio.Future) else None
