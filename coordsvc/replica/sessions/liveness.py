"""The leader's clocks: which session was heard from, which has lapsed.

Nothing here is replicated. A new leader gives every session a full timeout from the moment it
leads, so a session whose client lives is not ended by a change of leader (Chubby paper 2.9).
"""

from __future__ import annotations

import heapq
from collections.abc import Callable
from typing import Final

from coordsvc.base.ids import Millis, SessionId

STOOD_STILL_MS: Final = 1_000
"""Who has not looked for longer has not listened either: it looks many times a second."""
SPARE_DEADLINES: Final = 1_000
"""So many beyond two for each session may stand in the heap, of sessions that have ended."""
LAPSED_AT_ONCE_MAX: Final = 1_000
"""Some 20 ms of a leader. To a new one all that died with the old are due in the same moment."""
OWNED_AT_ONCE_MAX: Final = 10_000
"""Ephemerals and claims of sessions whose expiry is under way. The next ones lapse when these are
gone: everybody's writes wait behind whatever is in the log."""


def _nothing(_session: SessionId) -> int:
    return 0


class Liveness:
    """Deadlines of all sessions, on the leader's monotonic clock."""

    __slots__ = ("_heap", "_heard", "_looked_at", "_timeouts", "lapsed", "lapsed_total")

    def __init__(self) -> None:
        self._timeouts: dict[SessionId, Millis] = {}
        self._heard: dict[SessionId, Millis] = {}
        # (not before, session): a lower bound, corrected when it comes up, so that being heard
        # costs one assignment.
        self._heap: list[tuple[Millis, SessionId]] = []
        self._looked_at: Millis = 0
        self.lapsed: dict[SessionId, None] = {}
        """Sessions whose expiry was proposed and has not been applied yet."""
        self.lapsed_total = 0
        """How many have lapsed while this replica led."""

    def lead(self, timeouts: dict[SessionId, Millis], now: Millis) -> None:
        """Start as the new leader: every session was heard from just now."""
        self._timeouts = dict(timeouts)
        self._heard = dict.fromkeys(timeouts, now)
        self._list_deadlines()
        self._looked_at = now
        self.lapsed = {}

    def follow(self) -> None:
        """Leave all clocks to the new leader."""
        self.lead({}, 0)

    def learn(self, timeouts: dict[SessionId, Millis], now: Millis) -> None:
        """Go on with these sessions. Whose expiry was proposed stays lapsed: it is in the log."""
        for session in [each for each in self._timeouts if each not in timeouts]:
            self.ended(session)
        for session, timeout_ms in timeouts.items():
            if self._timeouts.get(session) != timeout_ms:  # a client may have asked for another
                self.opened(session, timeout_ms, now)

    def opened(self, session: SessionId, timeout_ms: Millis, now: Millis) -> None:
        """Watch over a new session, or over one that goes on over another connection."""
        before = self._timeouts.get(session)
        self._timeouts[session] = timeout_ms
        self._heard[session] = now
        if before is None or timeout_ms < before:  # else what stands there is early enough
            heapq.heappush(self._heap, (now + timeout_ms, session))
            if len(self._heap) > 2 * len(self._timeouts) + SPARE_DEADLINES:
                self._list_deadlines()

    def _list_deadlines(self) -> None:
        heard = self._heard
        self._heap = [(heard[each] + timeout, each) for each, timeout in self._timeouts.items()]
        heapq.heapify(self._heap)

    def ended(self, session: SessionId) -> None:
        """Forget a session that is over."""
        self._timeouts.pop(session, None)
        self._heard.pop(session, None)
        self.lapsed.pop(session, None)

    def heard(self, session: SessionId, now: Millis) -> bool:
        """Take a sign of life; return False if it came too late: the expiry is under way."""
        if self.lapsed and session in self.lapsed:
            return False
        if self._heard.get(session, now) < now:  # who vouches knows only when the turn began
            self._heard[session] = now
        return True

    def lapse(
        self, now: Millis, owned: Callable[[SessionId], int] = _nothing, lag_ms: Millis = 0
    ) -> list[SessionId]:
        """Return sessions that have newly lapsed, the earliest; their expiry is to be proposed.

        `owned` tells how many ephemerals and claims go with one. What was decided in the last
        `lag_ms` may not be known here, such as a longer timeout: no deadline of that time counts.
        """
        if now > self._looked_at + STOOD_STILL_MS:
            self._pass_over(now - self._looked_at, now)
        self._looked_at = now
        over: list[SessionId] = []
        heap, known = self._heap, now - lag_ms
        if not heap or heap[0][0] > known:
            return over
        room = OWNED_AT_ONCE_MAX - sum(map(owned, self.lapsed))
        while heap and heap[0][0] <= known and len(over) < LAPSED_AT_ONCE_MAX and room > 0:
            _, session = heapq.heappop(heap)
            timeout = self._timeouts.get(session)
            if timeout is None or session in self.lapsed:
                continue
            until = self._heard[session] + timeout
            if until <= known:
                self.lapsed[session] = None
                self.lapsed_total += 1
                over.append(session)
                room -= owned(session)
            else:
                heapq.heappush(heap, (until, session))
        return over

    def _pass_over(self, pause_ms: Millis, now: Millis) -> None:
        """Count no time in which this process stood still: signs of life wait to be read."""
        self._heard = {each: min(at + pause_ms, now) for each, at in self._heard.items()}

    def remaining_ms(self, session: SessionId, now: Millis) -> Millis | None:
        """Return how long the session has left if it stays silent; None if not known here."""
        heard = self._heard.get(session)
        return None if heard is None else max(0, min(heard - now, 0) + self._timeouts[session])
