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
_ERRORS: Final = {
    "anyio._backends._asyncio": "_exceptions",
    **({"asyncio.taskgroups": "_errors"} if ARE_CARELESS else {}),
}
"""By module: where its groups keep the errors of their children."""
_STEPS: Final = ("async_generator_asend", "async_generator_athrow", "anext_awaitable")
"""What is awaited for a step of an asynchronous generator. Only the collector is told of which."""


class GroupWatch:
    """Follows a cancelled task step by step, and tells when a group has dropped that."""

    def __init__(self, task: asyncio.Task[object], dropped: Callable[[], None]) -> None:
        self._task = task
        self._dropped: Callable[[], None] | None = dropped
        self._errors: list[object] | None = None  # of the group at whose end the task waits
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


def _errors_awaited(task: asyncio.Task[object]) -> list[object] | None:
    """Return the group's own list of errors, if the task waits at the end of one."""
    for frame in frames_of(task):
        name = _ERRORS.get(frame.f_globals.get("__name__", ""))
        if name is not None and frame.f_code.co_name == "__aexit__":
            errors: object = getattr(frame.f_locals.get("self"), name, None)
            return errors if isinstance(errors, list) else None
    return None
