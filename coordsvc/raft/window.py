"""The appends on their way to one follower, and how many more may follow them.

Everything else that is said to it waits behind them: the rounds that confirm reads, and so the
leases of its clients. So no more is sent than the link takes without a long queue. That is judged
by delay, as TCP Vegas does: against an append that had nothing ahead of it.
"""

from __future__ import annotations

from collections import deque
from typing import Final

from coordsvc.base import limits
from coordsvc.base.ids import Index, Millis

ROOM_BYTES_MIN: Final = 256 * limits.KIB
QUEUED_MS_MAX: Final = 400
"""An append that is answered later than a lone one by more than this has stood in a queue."""
GROWTH_SHARE: Final = 4
"""Of what was answered in time. Were it all, every second append of a full link would queue."""


class Window:
    """Appends that were sent and are not answered."""

    __slots__ = ("_lone", "appends", "lone_ms", "room_bytes", "used_bytes")

    def __init__(self) -> None:
        self.appends: deque[tuple[Index, int, Millis]] = deque()
        """The last index and the bytes of each, and when it left; the oldest first."""
        self.used_bytes = 0
        self.room_bytes = ROOM_BYTES_MIN
        """While less is used another append follows, of whatever size."""
        self._lone: Index = 0
        self.lone_ms: Millis = 0
        """How long the answer took to the latest append with none ahead; 0 before there is one."""

    def has_room(self) -> bool:
        """Tell whether it takes another append."""
        return (
            self.used_bytes < self.room_bytes and len(self.appends) < limits.APPENDS_IN_FLIGHT_MAX
        )

    def add(self, last: Index, size: int, now: Millis) -> None:
        """Note that an append up to `last` with `size` bytes has left."""
        if not self.appends:
            self._lone = last
        self.appends.append((last, size, now))
        self.used_bytes += size

    def answered(self, index: Index, now: Millis) -> None:
        """Note that everything up to `index` has arrived."""
        appends = self.appends
        while appends and appends[0][0] <= index:
            last, size, sent_ms = appends.popleft()
            if last == self._lone:
                self.lone_ms = now - sent_ms
            if now - sent_ms > self.lone_ms + QUEUED_MS_MAX:  # a round of such halves the room
                self.room_bytes = max(self.room_bytes - size // 2, ROOM_BYTES_MIN)
            elif self.used_bytes >= self.room_bytes:  # room that is not used proves nothing
                grown = self.room_bytes + size // GROWTH_SHARE
                self.room_bytes = min(grown, limits.APPENDS_IN_FLIGHT_BYTES_MAX)
            self.used_bytes -= size

    def clear(self) -> None:
        """Take all that is on its way for lost; what is known of the link stays."""
        self.appends.clear()
        self.used_bytes = 0
