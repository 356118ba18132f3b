"""Python's garbage collector is kept to short pauses, however much a node holds.

It begins by itself when the objects have become more. Where as many go as come, as in a long queue
or with watches that are set anew, they never do: new ones pile up, and one day it looks at a
million at once. So it is called after every few milliseconds of work, whatever that has made.

What has survived it is never looked at again: that would stop a node with a large tree for a third
of a second. So nothing that outlives a turn and ends before the node may be part of a cycle.
"""

from __future__ import annotations

import asyncio
import gc
import time
from collections.abc import Callable
from typing import Final

from coordsvc.server.counters import Histogram

IS_INCREMENTAL: Final = gc.get_threshold()[2] == 0
"""Python 3.14.0 to 3.14.4 have no third generation. Whenever their collector begins by itself, or
is asked for more than the youngest objects, it may walk all that there are, frozen or not."""
THRESHOLDS: Final = (0 if IS_INCREMENTAL else 5_000, 1, 2**31 - 1)
"""With 0 it never begins by itself. The last counts calls until everything is looked at: at fifty a
second, more than a year."""
NEW: Final = 0 if IS_INCREMENTAL else 1
"""The oldest generation that is looked at."""
WORK_S: Final = 0.003
"""In less CPU time little was made; that of all threads, since a snapshot is loaded in another."""
LOOK_S: Final = 0.05
BUSY_LOOK_S: Final = 0.02
"""Sooner under load: what is still in the processor's cache costs less to look at."""


def untangle(error: BaseException | None) -> None:
    """Drop the tracebacks of a library's error and of its causes: their frames may hold them."""
    causes: list[BaseException] = []
    cause = error
    while cause is not None and cause not in causes:
        causes.append(cause.with_traceback(None))
        cause = cause.__cause__ or cause.__context__


class Pauses:
    """How long the collector has held this process, in seconds of CPU; one of `gc.callbacks`."""

    def __init__(self, cpu_s: Callable[[], float] = time.thread_time) -> None:
        self.histogram = Histogram()
        self.longest_s = 0.0
        self._cpu_s = cpu_s
        self._began_s = 0.0

    def __call__(self, phase: str, _told: dict[str, int]) -> None:
        """Note that a collection starts or stops, in whichever thread."""
        if phase == "start":
            self._began_s = self._cpu_s()
            return
        seconds = self._cpu_s() - self._began_s
        self.histogram.observe(seconds)
        self.longest_s = max(self.longest_s, seconds)


class Collector:
    """Has new objects looked at before they are many."""

    def __init__(self, cpu_s: Callable[[], float] = time.process_time) -> None:
        """Prepare; `cpu_s` tells how long the process has worked."""
        self.pauses = Pauses()
        self._cpu_s = cpu_s
        self._collected_at_s = cpu_s()
        self._thresholds_before = gc.get_threshold()
        self._timer: asyncio.TimerHandle | None = None

    def start(self) -> None:
        """Set the thresholds of this process, and begin to look."""
        gc.set_threshold(*THRESHOLDS)
        gc.callbacks.append(self.pauses)
        self._look_on()

    def close(self) -> None:
        """Look no more, and leave it to Python again."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
            gc.callbacks.remove(self.pauses)
            gc.set_threshold(*self._thresholds_before)

    def look(self) -> float:
        """Collect among the new objects if work was done; return seconds until the next look."""
        if self._cpu_s() < self._collected_at_s + WORK_S:
            return LOOK_S
        gc.collect(NEW)
        self._collected_at_s = self._cpu_s()
        return BUSY_LOOK_S

    def _look_on(self) -> None:
        self._timer = asyncio.get_running_loop().call_later(self.look(), self._look_on)
