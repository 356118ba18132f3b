"""Python's garbage collector is kept to short pauses, however much a node holds.

It begins by itself when the objects have become more. Where as many go as come, as in a long queue,
they never do: new ones pile up, and one day it looks at a million at once. So it is also called
when the end of a large table has become new. To call it by the clock would cost writes 8 %.
"""

from __future__ import annotations

import asyncio
import gc
import time
from collections.abc import Callable, Sequence
from itertools import islice
from typing import Final, TypeAlias

from coordsvc.base.ids import SessionId
from coordsvc.server.counters import Histogram
from coordsvc.state.locks import Lock
from coordsvc.state.machine import StateMachine
from coordsvc.state.sessions import Session
from coordsvc.state.znode import Znode

THRESHOLDS: Final = (5_000, 1, 1_000_000)
"""What is new is looked at twice at most, some milliseconds each; what has survived that, never: a
look at the nodes of a large tree would stop everything for a third of a second."""
LOOK_S: Final = 0.05
BUSY_S: Final = 0.02
"""In less of the loop's CPU time little was made."""
TAIL_KEYS: Final = 3_000
"""The collector is called when half of so many keys at the end of a table are new."""
ENTRIES_MAX: Final = 30_000
"""And after so many entries, if as many are kept in memory. Of fewer there are never more new ones,
and to look at those again and again would make no pause shorter."""

Table: TypeAlias = dict[str, Znode] | dict[str, Lock] | dict[SessionId, Session]
"""Its keys are in the order in which they came."""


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

    def __init__(
        self,
        machine: Callable[[], StateMachine],
        entries: Callable[[], int],
        cpu_s: Callable[[], float] = time.thread_time,
    ) -> None:
        """Prepare; `entries` tells how many are in memory, `cpu_s` how long the loop has worked."""
        self.pauses = Pauses()
        self._machine = machine
        self._entries = entries
        self._cpu_s = cpu_s
        self._looked_at_s = cpu_s()
        self._revision, self._known = machine().revision, self._tails()
        """When the collector was last called, and what the tables ended with then."""
        self._timer: asyncio.TimerHandle | None = None

    def start(self) -> None:
        """Set the thresholds of this process, and begin to look."""
        gc.set_threshold(*THRESHOLDS)
        gc.callbacks.append(self.pauses)
        self._look_on()

    def close(self) -> None:
        """Look no more."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
            gc.callbacks.remove(self.pauses)

    def look(self) -> None:
        """Collect among the new objects, if many of them have stayed."""
        if self._cpu_s() < self._looked_at_s + BUSY_S:
            return
        machine = self._machine()
        log_is_long = min(machine.revision - self._revision, self._entries()) > ENTRIES_MAX
        if log_is_long or any(map(_has_new_tail, self._tables(), self._known)):
            gc.collect(1)
            self._revision, self._known = machine.revision, self._tails()
        self._looked_at_s = self._cpu_s()

    def _tables(self) -> Sequence[Table]:
        machine = self._machine()
        return machine.tree.nodes, machine.locks.by_path, machine.sessions.by_id

    def _tails(self) -> list[set[object]]:
        return [_tail_of(table) for table in self._tables()]

    def _look_on(self) -> None:
        self._timer = asyncio.get_running_loop().call_later(LOOK_S, self._look_on)
        self.look()


def _tail_of(table: Table) -> set[object]:
    return set(islice(reversed(table), TAIL_KEYS))


def _has_new_tail(table: Table, known: set[object]) -> bool:
    return len(table) > TAIL_KEYS and len(_tail_of(table) - known) > TAIL_KEYS // 2
