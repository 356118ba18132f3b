"""Bodies that still run although their locks are lost: closing waits for them."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterator
from itertools import chain
from typing import TypeAlias

from coordsvc_client.interruption import Interruption

Runner: TypeAlias = "asyncio.Task[object] | int"
"""A task, or the identifier of a thread."""


class Bodies:
    """Those of one client. Who waits for the client to close is not waited for in turn."""

    def __init__(self) -> None:
        self.stopping: list[Interruption] = []
        """Of the tasks; that of one who closes the client begins when it has done so."""
        self.closers: list[Runner] = []
        """Who waits for the client to close."""
        self._threads: dict[object, int] = {}
        self._changed = asyncio.Event()

    def interrupt(self, task: asyncio.Task[object]) -> Interruption:
        """Cancel a task whose lock is lost, until `stopped` is called."""
        interruption = Interruption(task)
        self.stopping.append(interruption)
        if task not in self.closers:
            interruption.begin()
        return interruption

    def stopped(self, interruption: Interruption) -> None:
        """Note that what a task was interrupted for has ended."""
        interruption.end()
        self.stopping.remove(interruption)
        self._changed.set()

    def runs_on(self, lock: object, thread: int) -> None:
        """Note that a thread is in the body of a lost lock, until `ended` is called."""
        self._threads[lock] = thread

    def ended(self, lock: object) -> None:
        """Note that no thread is in the body of this lock."""
        self._threads.pop(lock, None)
        self._changed.set()

    @contextlib.contextmanager
    def closing(self, closer: Runner) -> Iterator[None]:
        """Note that this task or thread waits for the client to close, meanwhile."""
        self.closers.append(closer)
        self._changed.set()
        try:
            yield
        finally:
            self.closers.remove(closer)
            for each in self.stopping:
                if each.task is closer:
                    each.begin()

    @property
    def are_awaited(self) -> bool:
        """Whether any runs that `wait` waits for."""
        runners = chain((each.task for each in self.stopping), self._threads.values())
        return any(runner not in self.closers for runner in runners)

    async def wait(self, limit_s: float) -> None:
        """Return when they have ended, or after so many seconds."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(limit_s):
                while self.are_awaited:
                    self._changed.clear()
                    await self._changed.wait()
