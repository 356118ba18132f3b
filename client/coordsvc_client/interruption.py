"""Cancelling a task so that it does end: one `Task.cancel` can get lost on its way."""

from __future__ import annotations

import asyncio
import inspect
import sys
from typing import Final, NamedTuple

from coordsvc_client.task_groups import GroupWatch, frames_of

AGAIN_S: Final = 5.0
"""What a task has to clean up; then it is cancelled again, as `coordctl` kills a command."""

_WAIT_FOR_DROPS: Final = sys.version_info < (3, 12)
"""`asyncio.wait_for` returns a result that is there instead of passing a cancellation on, up to
Python 3.11 (CPython's issue 86296). In a busy loop that can be each time."""
_WAIT_FOR: Final = asyncio.tasks.wait_for.__code__
_DROPS_MAX: Final = 10
"""After so many `wait_for` is made to raise `Interrupted`."""
_WHY: Final = "a lock was lost"


class Interrupted(BaseException):
    """Stands for a cancellation where `wait_for` drops each; no `except Exception` takes it."""


def without_interrupted(error: BaseException) -> BaseException:
    """Return what would have been raised if `Interrupted` were the cancellation it stands for."""
    if isinstance(error, BaseExceptionGroup) and error.subgroup(Interrupted) is not None:
        return error.split(Interrupted)[1] or asyncio.CancelledError()  # as a `TaskGroup` has it
    return asyncio.CancelledError() if isinstance(error, Interrupted) else error


def is_interruption(error: BaseException | None) -> bool:
    """Tell whether this is a cancellation by an `Interruption`; it may stand for others too."""
    return isinstance(error, asyncio.CancelledError) and error.args == (_WHY,)


class _Waiting(NamedTuple):
    """A `wait_for` under way: what it waits for, and the future by which it is woken."""

    awaited: asyncio.Future[object]
    waiter: asyncio.Future[object]


class Interruption:
    """Cancels a task until `end` is called; after that `Task.cancelling` counts it once."""

    def __init__(self, task: asyncio.Task[object]) -> None:
        self.task: Final = task
        self._loop = task.get_loop()
        self._count = self._drops = 0
        self._timer: asyncio.Handle | None = None
        self._looking: asyncio.Handle | None = None
        self._groups: GroupWatch | None = None

    def begin(self) -> None:
        """Cancel the task, unless this was begun before."""
        if self._timer is None:
            self._insist()
            self._groups = GroupWatch.follow(self.task, self._cancel)

    def end(self) -> None:
        """Leave the task alone from now on."""
        for handle in (self._timer, self._looking):
            if handle is not None:
                handle.cancel()
        if self._groups is not None:
            self._groups.end(self._cancel)
        # Not before: an `asyncio.timeout` would take one that is not counted for its own.
        for _ in range(self._count - 1):
            self.task.uncancel()

    def _insist(self) -> None:
        if not self.task.done():
            self._cancel()
            self._timer = self._loop.call_later(AGAIN_S, self._insist)

    def _cancel(self) -> None:
        self._count += 1
        self.task.cancel(_WHY)
        if self._looking is not None:
            self._looking.cancel()
        if self.task is asyncio.current_task(self._loop):  # it has yet to wait for something
            self._looking = self._loop.call_soon(self._look_at_next_step)
        else:
            self._look_at_next_step()

    def _look_at_next_step(self) -> None:
        waiting = _in_wait_for(self.task)
        if waiting is not None:  # that step is ahead of this in the loop's queue
            self._looking = self._loop.call_soon(self._make_good, waiting.awaited)

    def _make_good(self, awaited: asyncio.Future[object]) -> None:
        """Cancel again if `wait_for` has returned what it waited for."""
        if not awaited.done() or awaited.cancelled() or self.task.done():
            return
        self._drops += 1
        following = _in_wait_for(self.task)
        if following is not None and self._drops >= _DROPS_MAX and not following.waiter.done():
            following.awaited.cancel()
            following.waiter.set_exception(Interrupted())
            return
        if following is not None and _is_yet_to_begin(following.awaited):
            following.awaited.cancel()  # it may be done at once as well
        self._cancel()


def _is_yet_to_begin(awaited: asyncio.Future[object]) -> bool:
    """Tell whether it has nothing to clean up, which a second cancellation would cut short."""
    own: object = awaited.get_coro() if isinstance(awaited, asyncio.Task) else None
    return inspect.iscoroutine(own) and inspect.getcoroutinestate(own) == inspect.CORO_CREATED


def _in_wait_for(task: asyncio.Task[object]) -> _Waiting | None:
    """Return the `wait_for` in which the task waits, if it is one that can drop a cancellation."""
    frames = frames_of(task) if _WAIT_FOR_DROPS else []
    if not frames or frames[0].f_code is not _WAIT_FOR:
        return None
    names = frames[0].f_locals  # without a timeout there is no waiter
    return _Waiting(names["fut"], names["waiter"]) if "waiter" in names else None
