"""A service is measured while those that stand beside it do nothing.

What a turn leaves behind must not fall into the turn of another: ZooKeeper keeps two cores busy for
up to half a second after its load has ended, and ours writes a snapshot a second or two later.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from typing import Final, TypeVar

from tests.bench import proc

T = TypeVar("T")

CALM_CORES: Final = 0.12
"""Two clusters that only send heartbeats take half as much."""
LOOK_S: Final = 0.2
LOOKS_MAX: Final = 25
TURNS_MAX: Final = 3


def undisturbed(turn: Callable[[], T], others: Sequence[int], say: Callable[[str], None]) -> T:
    """Return what `turn` finds while the processes `others` are calm.

    It is taken again if they were not, whatever it found; the last one counts in any case.
    """
    for left in reversed(range(TURNS_MAX)):
        for _ in range(LOOKS_MAX):
            if _beside(lambda: time.sleep(LOOK_S), others)[1] <= CALM_CORES:
                break
        found, cores = _beside(turn, others)
        if cores <= CALM_CORES:
            break
        if not left:
            say(f"the other services kept {cores:.2f} cores busy; it counts all the same")
    return found


def _beside(work: Callable[[], T], others: Sequence[int]) -> tuple[T, float]:
    """Return what `work` returns, and how many cores `others` kept busy meanwhile."""
    began, before = time.monotonic(), sum(map(proc.cpu_s, others))
    found = work()
    return found, (sum(map(proc.cpu_s, others)) - before) / (time.monotonic() - began)
