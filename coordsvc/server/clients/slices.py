"""To how many connections events are sent in one turn of the event loop.

A thousand writes in one go would keep heartbeats and everybody's requests waiting. But with the
same few in each turn, watchers would wait the longer, the more others ask.
"""

from __future__ import annotations

from typing import Final

from coordsvc.base.ids import Millis

TOLD_PER_TURN: Final = 64
"""Well under a millisecond."""
TOLD_PER_TURN_MAX: Final = 256
"""Up to so many while no client asks or is answered: each turn costs as much as several sends."""
TOLD_PER_MS_WAITED: Final = 32
"""In the clear these take some two fifths of the time that others had since the last slice."""


class Slices:
    """Sizes one slice after the other. `traffic` counts the bytes from and to all clients."""

    __slots__ = ("_left_at", "_size", "_traffic")

    def __init__(self) -> None:
        self._size = TOLD_PER_TURN
        self._left_at: Millis = 0
        self._traffic = -1
        """When the last slice had left; -1: it was the last of all."""

    def size(self, traffic: int, now: Millis) -> int:
        """Return how many are told now."""
        if self._traffic < 0:
            earned = 0
        elif traffic == self._traffic:
            earned = 2 * self._size
        else:
            earned = (now - self._left_at) * TOLD_PER_MS_WAITED
        self._size = min(max(TOLD_PER_TURN, earned), TOLD_PER_TURN_MAX)
        self._traffic = -1
        return self._size

    def more_wait(self, traffic: int, now: Millis) -> None:
        """The slice has left, and was not the last."""
        self._traffic, self._left_at = traffic, now
