"""Cluster time: what a leader stamps entries with.

Lock delays and times to live are counted in it, so it must go on as true time does. A wall clock
does not: it is set, by an hour or a year, and differs from member to member. So cluster time goes
on by the monotonic clock from the latest stamp that another leader made, never goes back, and is
only drawn towards the wall clock of who leads, slowly.
"""

from __future__ import annotations

from coordsvc.base.ids import Millis
from coordsvc.replica.liveness import STOOD_STILL_MS

DRAWN_PER_MILLE = 50
"""Of the time that passes: so much faster or slower than true time it goes after a jump."""


class ClusterTime:
    """The time of one replica, should it lead."""

    __slots__ = ("_applied_ms", "_found_ms", "_ms", "_read_at", "_stood_ms", "_woke_at")

    def __init__(self, now: Millis, logged_ms: Millis = 0) -> None:
        """Begin; `logged_ms` is the last stamp of the log that was found on disk."""
        self._found_ms = logged_ms
        """That stamp, while the time comes of the wall clock alone; then -1."""
        self._ms: Millis = -1
        """-1: not known. A replica that has just started has nothing but the wall clock."""
        self._read_at = now
        self._applied_ms: Millis = 0
        self._stood_ms: Millis = 0
        """For how long this replica last stood still while it knew the time."""
        self._woke_at = now

    def known_ms(self) -> Millis:
        """Return the time when it was last read; -1 while it comes of the wall clock alone."""
        return self._ms if self._found_ms < 0 else -1

    def told(self, now: Millis, time_ms: Millis, applied_ms: Millis) -> None:
        """Take the `known_ms` of another member, if we have only the wall clock."""
        if self._found_ms >= 0 and time_ms >= 0:
            self._ms, self._read_at, self._found_ms = time_ms, now, -1
            self._applied_ms = applied_ms  # of the life before: it tells no time

    def lead(self, now: Millis, logged_ms: Millis) -> None:
        """Begin to lead with a log of which the last stamp is `logged_ms`.

        Who is elected just after its start may have taken stamps and not yet applied one.
        """
        if 0 <= self._found_ms < logged_ms:
            self._ms, self._read_at = logged_ms, now
        self._found_ms = -1

    def read(self, now: Millis, wall_ms: Millis, applied_ms: Millis, leads: bool) -> Millis:
        """Return the time in ms since 1970.

        `now` is the monotonic clock; `applied_ms` the largest stamp among applied entries, which
        tells the time to those who have not made it: `leads` says who has.
        """
        passed = now - self._read_at
        self._read_at = now
        is_known = self._found_ms < 0
        if is_known and passed > STOOD_STILL_MS:
            self._stood_ms, self._woke_at = passed, now
        if self._ms < 0:
            self._ms = wall_ms
        elif applied_ms != self._applied_ms and not leads:
            # The stamp may have waited through a pause. To lag by that is no safer than to be
            # right: whoever has the true time and leads later would leap.
            waited_ms = self._stood_ms if now <= self._woke_at + STOOD_STILL_MS else 0
            self._ms, self._found_ms = min(self._ms + passed, applied_ms + waited_ms), -1
        elif is_known and not leads:  # it may be cut off for long, and then tell others
            self._ms += passed
        else:
            drawn = passed * DRAWN_PER_MILLE // 1_000
            gap = wall_ms - self._ms - passed
            self._ms += passed + max(-drawn, min(drawn, gap))
        self._applied_ms = applied_ms
        self._ms = max(self._ms, applied_ms)
        return self._ms
