"""What a group of tasks does to a cancellation: anyio's, and asyncio's before Python 3.13.

Where a child fails, the group raises that error in the place of a cancellation, which is then
lost (CPython's issue 116720). That is seen here, by attributes that are not public; a version that
has them no more is not followed.

And where its task was waiting for the children already, asyncio's leaves `Task.cancelling` raised.
That cannot be told for certain from a cancellation that is being cleaned up after.
"""

from __future__ import annotations

import asyncio
import gc
import sys
from collections.abc import Callable
from types import AsyncGeneratorType, CoroutineType, FrameType
from typing import Final

ARE_CARELESS: Final = sys.version_info < (3, 13)
"""Whether the groups of asyncio are."""
_NAMES: Final = {
    "anyio._backends._asyncio": ("_exceptions", "exc_type"),
    **({"asyncio.taskgroups": ("_errors", "et")} if ARE_CARELESS else {}),
}
"""By module: where its groups keep the errors of their children, and what has ended their block."""
_STEPS: Final = ("async_generator_asend", "async_generator_athrow", "anext_awaitable")
"""What is awaited for a step of an asynchronous generator. Only the collector is told of which."""


class GroupWatch:
    """Follows a cancelled task step by step, and tells when a group has dropped that."""

    def __init__(self, task: asyncio.Task[object], dropped: Callable[[], None]) -> None:
        self._task = task
        self._dropped: Callable[[], None] | None = dropped
        self._errors: list[object] | None = None  # of the group at whose end the task waits
        self._is_pending = False  # whether the cancellation is for whatever the task awaits next
        self.cancelled()
        self._look()

    def cancelled(self) -> None:
        """Note that the task has been cancelled just now."""
        self._errors = self._errors or _group_awaited(self._task)[0]
        self._is_pending = self._task is asyncio.current_task(self._task.get_loop())

    def end(self) -> None:
        """Follow it no more."""
        self._dropped = self._errors = None

    def _look(self, _woken_by: object = None) -> None:
        task, dropped = self._task, self._dropped
        if dropped is None or task.done():
            return
        before, (errors, was_thrown) = self._errors, _group_awaited(task)
        # A group that is begun and ended while cleaning up has no cancellation to drop.
        self._errors = errors if errors is before or was_thrown or self._is_pending else None
        self._is_pending = self._is_pending and task is asyncio.current_task(task.get_loop())
        if before and before is not errors:
            dropped()
        awaited: object = getattr(task, "_fut_waiter", None)
        if isinstance(awaited, asyncio.Future):
            awaited.add_done_callback(self._look)  # behind the one that makes the task go on
        else:
            task.get_loop().call_soon(self._look)


def frames_of(task: asyncio.Task[object]) -> list[FrameType]:
    """Return where the task waits: the innermost coroutine or generator first."""
    frames: list[FrameType | None] = []
    awaited: object = task.get_coro()
    while True:
        if isinstance(awaited, CoroutineType):
            frames.append(awaited.cr_frame)
            awaited = awaited.cr_await
        elif isinstance(awaited, AsyncGeneratorType):
            frames.append(awaited.ag_frame)
            awaited = awaited.ag_await
        elif type(awaited).__name__ in _STEPS:
            awaited = next(iter(gc.get_referents(awaited)), None)
        else:
            return [frame for frame in reversed(frames) if frame is not None]


def _group_awaited(task: asyncio.Task[object]) -> tuple[list[object] | None, bool]:
    """Return the errors of the group at whose end the task waits, and whether its block raised."""
    for frame in frames_of(task):
        names = _NAMES.get(frame.f_globals.get("__name__", ""))
        if names is not None and frame.f_code.co_name == "__aexit__":
            errors: object = getattr(frame.f_locals.get("self"), names[0], None)
            was_thrown = frame.f_locals.get(names[1], BaseException) is not None
            return errors if isinstance(errors, list) else None, was_thrown
    return None, False
