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
from collections.abc import Callable, Iterator
from types import AsyncGeneratorType, CoroutineType, FrameType, MethodType
from typing import Final
from weakref import WeakValueDictionary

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
    """Follows a cancelled task step by step, and tells when a group has dropped that.

    Also one that fails while the task cleans up: its error takes the place of the cancellation
    that is on its way out. Python 3.13 does the same.

    A task has one, however many locks it has lost: it takes a step to leave each.
    """

    _by_task: Final[WeakValueDictionary[int, GroupWatch]] = WeakValueDictionary()
    """By `id`: a task as the key would keep its watch alive, and so itself."""

    def __init__(self, task: asyncio.Task[object], dropped: Callable[[], None]) -> None:
        self._task = task
        self.listeners = {dropped: None}
        self._errors: list[object] | None = None  # of the group at whose end the task waits
        self._entered: list[tuple[object, list[object]]] = []
        self._look()

    @classmethod
    def follow(cls, task: asyncio.Task[object], dropped: Callable[[], None]) -> GroupWatch:
        """Call `dropped` for each cancellation that is, until `end`; return the task's watch."""
        watch = cls._by_task.get(id(task))
        if watch is not None and watch.listeners:
            watch.listeners[dropped] = None
        else:
            watch = cls._by_task[id(task)] = cls(task, dropped)
        return watch

    def end(self, dropped: Callable[[], None]) -> None:
        """Call that no more; after the last the task is left alone."""
        self.listeners.pop(dropped, None)
        if not self.listeners:
            self._errors, self._entered = None, []

    def _look(self, _woken_by: object = None) -> None:
        task = self._task
        if not self.listeners or task.done():
            return
        before, self._errors = self._errors, _errors_awaited(task)
        # Asyncio's does not wait at its end if all children are done. It lets go of their errors.
        has_raised = any(errors and _errors_of(group) is None for group, errors in self._entered)
        self._entered = _groups_entered(task) if ARE_CARELESS else []
        if has_raised or (before and before is not self._errors):
            for dropped in self.listeners:
                dropped()
        awaited: object = getattr(task, "_fut_waiter", None)
        if isinstance(awaited, asyncio.Future):
            awaited.add_done_callback(self._look)  # behind the one that makes the task go on
        else:
            task.get_loop().call_soon(self._look)


def frames_of(task: asyncio.Task[object]) -> list[FrameType]:
    """Return where the task waits: the innermost coroutine or generator first."""
    return [frame for _, frame in reversed(list(_waiters(task))) if frame is not None]


def _waiters(task: asyncio.Task[object]) -> Iterator[tuple[object, FrameType | None]]:
    """Yield the coroutines and generators in which the task waits, from the outermost on."""
    awaited: object = task.get_coro()
    while True:
        if isinstance(awaited, CoroutineType):
            yield awaited, awaited.cr_frame
            awaited = awaited.cr_await
        elif isinstance(awaited, AsyncGeneratorType):
            yield awaited, awaited.ag_frame
            awaited = awaited.ag_await
        elif type(awaited).__name__ in _STEPS:
            awaited = next(iter(gc.get_referents(awaited)), None)
        else:
            return


def _errors_awaited(task: asyncio.Task[object]) -> list[object] | None:
    """Return the group's own list of errors, if the task waits at the end of one."""
    for frame in frames_of(task):
        name = _ERRORS.get(frame.f_globals.get("__name__", ""))
        if name is not None and frame.f_code.co_name == "__aexit__":
            return _errors_of(frame.f_locals.get("self"), name)
    return None


def _groups_entered(task: asyncio.Task[object]) -> list[tuple[object, list[object]]]:
    """Return the task's own groups of asyncio that a variable or a `with` of it holds."""
    held = gc.get_referents(*(waiter for waiter, _ in _waiters(task)))
    return [
        (group, errors)
        for group in (one.__self__ if type(one) is MethodType else one for one in held)
        if issubclass(type(group), asyncio.TaskGroup)  # `isinstance` would wake lazy proxies
        and getattr(group, "_parent_task", None) is task
        and (errors := _errors_of(group)) is not None
    ]


def _errors_of(group: object, name: str = "_errors") -> list[object] | None:
    errors: object = getattr(group, name, None)
    return errors if isinstance(errors, list) else None
