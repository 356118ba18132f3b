"""What a `TaskGroup` does to a cancellation before Python 3.13 (CPython's issue 116720).

Where a child fails, the group raises that error in the place of a cancellation, which is then
lost. That is seen here, by attributes that are not public, in versions that change no more.

And where its task was waiting for the children already, `Task.cancelling` stays raised. That cannot
be told for certain from a cancellation that is being cleaned up after.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable
from types import CoroutineType, FrameType
from typing import Final

ARE_CARELESS: Final = sys.version_info < (3, 13)


class GroupWatch:
    """Follows a cancelled task step by step, and tells when a group has dropped that."""

    def __init__(self, task: asyncio.Task[object], dropped: Callable[[], None]) -> None:
        self._task = task
        self._dropped: Callable[[], None] | None = dropped
        self._errors: list[object] | None = None  # of the group at whose end the task waits
        if ARE_CARELESS:
            self._look()

    def end(self) -> None:
        """Follow it no more."""
        self._dropped = self._errors = None

    def _look(self, _woken_by: object = None) -> None:
        task, dropped = self._task, self._dropped
        if dropped is None or task.done():
            return
        before, self._errors = self._errors, _errors_awaited(task)
        if before and before is not self._errors:
            dropped()
        awaited: object = getattr(task, "_fut_waiter", None)
        if isinstance(awaited, asyncio.Future):
            awaited.add_done_callback(self._look)  # behind the one that makes the task go on
        else:
            task.get_loop().call_soon(self._look)


def innermost_frame(task: asyncio.Task[object]) -> FrameType | None:
    """Return where the task waits, or where it awaits an asynchronous generator that does."""
    innermost: object = task.get_coro()
    while isinstance(innermost, CoroutineType) and isinstance(innermost.cr_await, CoroutineType):
        innermost = innermost.cr_await
    return innermost.cr_frame if isinstance(innermost, CoroutineType) else None


def _errors_awaited(task: asyncio.Task[object]) -> list[object] | None:
    """Return the group's own list of errors, if the task waits at the end of one."""
    frame = innermost_frame(task)
    if frame is None or frame.f_globals is not vars(asyncio.taskgroups):
        return None
    errors: object = getattr(frame.f_locals.get("self"), "_errors", None)
    return errors if isinstance(errors, list) else None
