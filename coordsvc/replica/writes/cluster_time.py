"""Cluster time: what a leader stamps entries with.

Lock delays and times to live are counted in it, so it must go on as true time does. A wall clock
does not: it is set, by an hour or a year, and differs from member to member. So cluster time goes
on by the monotonic clock from the latest stamp that another leader made, never goes back, and is
only drawn towards the wall clock, slowly.

Even so a new leader may be ahead of the one before: it has only its calendar or a member's word, or
has missed that time was slowed. By how much at most it can tell, and has lock delays prolonged so.
"""

from __future__ import annotations

from coordsvc.base.ids import Millis

DRAWN_PER_MILLE = 50
"""Of the time that passes: so much faster or slower than true time it goes after a jump."""


class ClusterTime:
    """The time of one replica, should it lead."""

    __slots__ = ("_applied_at", "_applied_ms", "_found_ms", "_ms", "_read_at")

    def __init__(self, now: Millis, logged_ms: Millis = 0) -> None:
        """Begin; `logged_ms` is the last stamp of the log that was found on disk."""
        self._found_ms = logged_ms
        """That stamp, while the time comes of the wall clock alone; then -1."""
        self._ms: Millis = -1
        """-1: not known. A replica that has just started has nothing but the wall clock."""
        self._read_at = now
        self._applied_ms: Millis = 0
        self._applied_at = now
        """When that stamp was first seen here: it was made no later."""

    def known_ms(self) -> Millis:
        """Return the time when it was last read; -1 while it comes of the wall clock alone."""
        return self._ms if self._found_ms < 0 else -1

    def told(self, now: Millis, time_ms: Millis, applied_ms: Millis) -> None:
        """Take the `known_ms` of another member, if we have only the wall clock."""
        if self._found_ms >= 0 and time_ms >= 0:
            self._ms, self._read_at, self._found_ms = time_ms, now, -1
            self._applied_ms, self._applied_at = applied_ms, now  # of the life before: no time

    def lead(self, now: Millis, logged_ms: Millis) -> None:
        """Begin to lead with a log of which the last stamp is `logged_ms`.

        Who is elected just after its start may have taken stamps and not yet applied one.
        """
        if 0 <= self._found_ms < logged_ms:
            self._ms, self._read_at = logged_ms, now
        self._found_ms = -1

    def go_past(self, logged_ms: Millis) -> Millis:
        """Have the time last read be later than the log's last stamp, and return it.

        To a member that has long had that stamp, a new entry with it would seem as old.
        """
        self._ms = max(self._ms, logged_ms + 1)
        return self._ms

    def unproven_ms(self, logged_ms: Millis) -> Millis:
        """Return by how much the time last read may be ahead of the log's last stamp, carried on.

        Only what has passed here since that stamp was applied has surely passed since it was made.
        """
        since_ms = self._read_at - self._applied_at if logged_ms == self._applied_ms else 0
        return max(0, self._ms - logged_ms - since_ms) if logged_ms else 0

    def read(self, now: Millis, wall_ms: Millis, applied_ms: Millis, leads: bool) -> Millis:
        """Return the time in ms since 1970.

        `now` is the monotonic clock; `applied_ms` the largest stamp among applied entries, which
        tells the time to those who have not made it: `leads` says who has.
        """
        before, self._read_at = self._read_at, now
        if self._ms < 0:
            self._ms = wall_ms
        elif applied_ms != self._applied_ms and not leads:
            self._ms, self._found_ms = applied_ms, -1
        else:
            passed = now - before
            # Not a share of `passed`: for a busy leader that would always be rounded to nothing.
            drawn = now * DRAWN_PER_MILLE // 1_000 - before * DRAWN_PER_MILLE // 1_000
            gap = wall_ms - self._ms - passed
            self._ms += passed + max(-drawn, min(drawn, gap))
        if applied_ms != self._applied_ms:
            self._applied_ms, self._applied_at = applied_ms, now
        self._ms = max(self._ms, applied_ms)
        return self._ms
