"""ClusterTimeChecker: the stamps of the log go on like true time, whatever calendars do.

Lock delays and times to live are counted in stamps. A calendar that is set an hour ahead must not
end a lock delay, and one that is set back must not make it last an hour longer. Where a
new leader's stamp leaps all the same, its entry must prolong the delays by as much.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from coordsvc.base.ids import Millis, NodeId
from coordsvc.base.vocabulary import ops
from coordsvc.raft.messages import COMMAND, NOOP, Entry
from coordsvc.state.parsing import read_entry
from tests.sim.verdicts import WrongResult
from tests.sim.world import MS, SECOND, Micros

MILLION: Final = 1_000_000
HASTE_PERCENT: Final = 7
"""How much faster than true time stamps may be: what they are drawn to the calendar by, rounded."""
SLACK: Final[Micros] = 2 * SECOND
"""An entry tells a follower the time when it arrives, not when it was made: some are late."""
ROUNDING_MS: Final = 3


class ClusterTimeChecker:
    """Told of every stamp when a leader makes it."""

    def __init__(self, *, drift_ppm_max: int) -> None:
        self._rate_max = MILLION + drift_ppm_max + HASTE_PERCENT * MILLION // 100
        self._from: tuple[Micros, Millis] | None = None
        self._fresh: dict[NodeId, None] = {}
        """Servers that have started and not been told since: they know the calendar only."""
        self._made_at: dict[Millis, Micros] = {}
        self._last_of: dict[NodeId, Millis] = {}
        """The last stamp in the log of each that leads."""

    def shortest(self, delay_ms: Millis) -> Micros:
        """Return in how little true time so much cluster time may pass."""
        return (delay_ms - ROUNDING_MS) * MS * MILLION // self._rate_max

    def restarted(self, node: NodeId) -> None:
        """A server has started."""
        self._fresh[node] = None

    def told(self, node: NodeId) -> None:
        """A server hears the time: with a leader's entries, or in a member's greeting."""
        self._fresh.pop(node, None)

    def stamped(self, node: NodeId, entries: Sequence[Entry], *, now: Micros) -> None:
        """A leader has appended entries."""
        for entry in entries:
            self._goes_on(node, entry, now)
        stamps = [stamp_ms for _term, kind, stamp_ms, _data in entries if kind == COMMAND]
        if not stamps:
            return
        latest = max(stamps)
        if self._from is None or node in self._fresh:
            self._fresh.pop(node, None)
            self._from = (now, latest)
            return
        since, stamp = self._from
        passed = now - since + SLACK
        limit = stamp + passed * self._rate_max // MILLION // MS
        if latest > limit:
            raise WrongResult(
                f"{node} stamps {latest - stamp} ms later than the first stamp, "
                f"{(now - since) // MS} ms after it was made"
            )

    def _goes_on(self, node: NodeId, entry: Entry, now: Micros) -> None:
        """Hold a stamp against the one before it in the log; for this nobody is excused."""
        _term, kind, stamp_ms, data = entry
        before, self._last_of[node] = self._last_of.get(node, 0), stamp_ms
        if kind == COMMAND and stamp_ms == before:
            self._made_at[stamp_ms] = now  # a delay may begin with this entry
        if kind == NOOP or stamp_ms == before:
            return
        self._made_at.setdefault(stamp_ms, now)
        since = self._made_at.get(before)
        if since is None:
            return
        leap_ms = stamp_ms - before - (now - since) * self._rate_max // MILLION // MS
        if leap_ms > ROUNDING_MS and leap_ms > ROUNDING_MS + _prolonged_ms(kind, data):
            raise WrongResult(f"{node} leaps by {leap_ms} ms, and cuts lock delays short by that")


def _prolonged_ms(kind: int, data: bytes) -> Millis:
    match read_entry(data)[3] if kind == COMMAND else []:
        case [ops.PROLONG_DELAYS, _, _, int(by_ms)]:
            return by_ms
        case _:
            return 0
