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
"""An append that is answered later than a lone one by more than this has stood in a queue.

Unless even the quickest answer takes as long: on a slow disk it waits for the sync before its own.
"""
GROWTH_SHARE: Final = 4
"""Of what was answered in time. Were it all, every second append of a full link would queue."""
SMALL_BYTES: Final = 16 * limits.KIB
"""So much takes no time of its own on a link."""
CREEP_MS: Final = 10
"""By so much at most one slow answer raises the time of the quickest."""
APPENDS_PER_ANSWER: Final = 8
"""So many are taken to leave together, and then to wait for the answer to the first."""
IDLE_MS: Final = 5_000
"""Room that was not needed for so long is given up: the link may be another by now (RFC 7661)."""


class Window:
    """Appends that were sent and are not answered."""

    __slots__ = (
        "_lone", "_lone_ms", "_needed_ms", "appends", "quickest_ms", "room_bytes", "used_bytes",
    )  # fmt: skip

    def __init__(self) -> None:
        self.appends: deque[tuple[Index, int, Millis]] = deque()
        """The last index and the bytes of each, and when it left; the oldest first."""
        self.used_bytes = 0
        self.room_bytes = ROOM_BYTES_MIN
        """While less is used another append follows, of whatever size."""
        self._needed_ms: Millis = 0
        """When more than the least room was last in use."""
        self._lone: Index = 0
        self._lone_ms: Millis = 0
        """How long the answer took to the latest append with none ahead of it."""
        self.quickest_ms: Millis = -1
        """What it has lately taken to a small one at best: round trip and sync. -1: not known."""

    def has_room(self) -> bool:
        """Tell whether it takes another append."""
        return (
            self.used_bytes < self.room_bytes and len(self.appends) < limits.APPENDS_IN_FLIGHT_MAX
        )

    @property
    def apart_ms(self) -> Millis:
        """How far apart appends are on average, by the round trip, where they leave in bursts."""
        return self._lone_ms // APPENDS_PER_ANSWER

    def add(self, last: Index, size: int, now: Millis) -> None:
        """Note that an append up to `last` with `size` bytes has left."""
        if not self.appends:
            self._lone = last
        if now - self._needed_ms > IDLE_MS and self.used_bytes < ROOM_BYTES_MIN:
            self.room_bytes = ROOM_BYTES_MIN
        self.appends.append((last, size, now))
        self.used_bytes += size

    def answered(self, index: Index, now: Millis) -> None:
        """Note that everything up to `index` has arrived."""
        appends = self.appends
        while appends and appends[0][0] <= index:
            last, size, sent_ms = appends.popleft()
            took_ms = now - sent_ms
            if self.used_bytes >= ROOM_BYTES_MIN:
                self._needed_ms = now
            if last == self._lone:
                self._lone_ms = took_ms
                if size <= SMALL_BYTES:
                    most = took_ms if self.quickest_ms < 0 else self.quickest_ms + CREEP_MS
                    self.quickest_ms = min(took_ms, most)
            late_ms = took_ms - self._lone_ms
            if late_ms > QUEUED_MS_MAX and late_ms > self.quickest_ms * 5 // 4:
                # A round of such answers halves the room.
                self.room_bytes = max(self.room_bytes - size // 2, ROOM_BYTES_MIN)
            elif self.used_bytes >= self.room_bytes:  # room that is not used proves nothing
                self._grow(size, took_ms)
            self.used_bytes -= size

    def _grow(self, size: int, took_ms: Millis) -> None:
        """Make some more room; or as much as the link has just shown that it takes."""
        room, quickest = self.room_bytes + size // GROWTH_SHARE, self.quickest_ms
        if size >= ROOM_BYTES_MIN:  # of less, the time is mostly noise
            carried_ms = abs(took_ms - quickest) + CREEP_MS
            room = max(room, size * (quickest + QUEUED_MS_MAX) // carried_ms)
        self.room_bytes = min(room, limits.APPENDS_IN_FLIGHT_BYTES_MAX)

    def clear(self) -> None:
        """Take all that is on its way for lost; what is known of the link stays."""
        self.appends.clear()
        self.used_bytes = 0
