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
"""Three clusters that only send heartbeats take 0.07."""
LOOK_S: Final = 0.2
WAIT_S_MAX: Final = 5.0
TURNS_MAX: Final = 3


def wait(pids: Sequence[int], *, cores: float, look_s: float, looks: int, within_s: float) -> None:
    """Wait until these processes use no more than `cores` in so many looks in a row, or give up."""
    until, calm = time.monotonic() + within_s, 0
    while calm < looks and time.monotonic() < until:
        calm = calm + 1 if _beside(lambda: time.sleep(look_s), pids)[1] <= cores else 0


def undisturbed(turn: Callable[[], T], others: Sequence[int], say: Callable[[str], None]) -> T:
    """Return what `turn` finds while the processes `others` are calm.

    It is taken again if they were not, whatever it found; the last one counts in any case.
    """
    for left in reversed(range(TURNS_MAX)):
        wait(others, cores=CALM_CORES, look_s=LOOK_S, looks=1, within_s=WAIT_S_MAX)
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
