"""The clock by which leases and deadlines are counted."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

# On macOS, CLOCK_MONOTONIC runs on in sleep; `time.monotonic` is another clock and stands still.
_BOOT_CLOCK: Final[int] = getattr(time, "CLOCK_BOOTTIME", getattr(time, "CLOCK_MONOTONIC", -1))
_clock_s: Final[Callable[[int], float]] = getattr(
    time, "clock_gettime", lambda _clock: time.monotonic()
)


def clock_ms() -> int:
    """Return milliseconds of a clock that runs on while the machine sleeps, where there is one."""
    return int(_clock_s(_BOOT_CLOCK) * 1000)  # nanoseconds would take twice as long
