"""What the leader knows of one follower: how far it is, and how much is on its way.

PROBE      where the logs agree is not known: one append at a time, until one is accepted
REPLICATE  it is known: appends follow one another without waiting for their answers
SNAPSHOT   the log no longer reaches back: nothing is sent until the snapshot has arrived
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum
from typing import Final

from coordsvc.base.ids import Index, Millis
from coordsvc.raft.log import RaftLog
from coordsvc.raft.window import Window

UP_MS: Final = 3_000
"""A member heard from within this time counts as up."""


class Flow(Enum):
    """How entries are sent to a follower."""

    PROBE = "probe"
    REPLICATE = "replicate"
    SNAPSHOT = "snapshot"


# Asked for each message: Python 3.11 takes five times as long to find them in their class.
PROBE: Final = Flow.PROBE
REPLICATE: Final = Flow.REPLICATE
SNAPSHOT: Final = Flow.SNAPSHOT


@dataclass(frozen=True, slots=True)
class PeerView:
    """What the leader knows of one follower, for status pages."""

    flow: str
    match: Index
    next: Index
    in_flight: int
    heard_ms: Millis
    has_answered: bool = True
    since_ms: Millis = 0
    owed_stamp_ms: Millis | None = None
    """Cluster time of the first entry that it has not confirmed; None if there is none."""
    answer_ms: Millis = 0
    """How long it has lately taken at best to confirm a small append; 0 if that is not known."""

    def is_up(self, now: Millis) -> bool | None:
        """Tell whether it has answered lately; None while its first answer may still come."""
        if now - self.heard_ms >= UP_MS:
            return False
        return True if self.has_answered else None

    def lag_ms(self, now: Millis, cluster_ms: Millis) -> Millis:
        """Return the age of the first entry that it has not confirmed, decided or not.

        Before it has confirmed any, nothing is known but for how long this leader has waited.
        """
        if self.match == 0:
            return max(0, now - self.since_ms)
        return 0 if self.owed_stamp_ms is None else max(0, cluster_ms - self.owed_stamp_ms)


class Progress:
    """One follower as the leader sees it. Invariant: 0 <= match < next."""

    __slots__ = (
        "commit_told",
        "flow",
        "heard_ms",
        "match",
        "next",
        "nudged",
        "owed_stamp_ms",
        "part_ms",
        "paused",
        "prompt_until_ms",
        "round",
        "sent_ms",
        "since_ms",
        "taking_ms",
        "window",
    )

    def __init__(self, next_index: Index, now: Millis) -> None:
        self.flow = PROBE
        self.match: Index = 0
        """The last entry known to be on its disk and equal to ours."""
        self.next: Index = next_index
        """The next entry to send."""
        self.paused = False
        """PROBE: an append is on its way, or the link is down."""
        self.nudged = False
        """No answer for long; ask with an append, if need be an empty one, whether any was lost."""
        self.since_ms: Millis = now
        """Since when the leader counts on it."""
        self.heard_ms: Millis = now
        """When it last answered; at first `since_ms`, so that it has time to."""
        self.part_ms: Millis = now
        """When a part of a message came from it: no answer, but it is there."""
        self.taking_ms: Millis = -1
        """When it said that something large was arriving; -1 once it answers what is behind."""
        self.sent_ms: Millis = now
        """When the last append was sent."""
        self.round = 0
        """The last heartbeat round it answered."""
        self.commit_told: Index = 0
        """The commit index it will have when all that was sent has arrived."""
        self.prompt_until_ms: Millis = 0
        """Until when it is told of each commit at once: clients of its own wait for it."""
        self.window = Window()
        """REPLICATE: the appends on their way."""
        self.owed_stamp_ms: Millis | None = None
        """What `stamp_owed` said before the log was last compacted."""

    def apart_ms(self, now: Millis) -> Millis:
        """Return how rare its appends are: the time since the last, or what a long link makes."""
        return max(now - self.sent_ms, self.window.apart_ms)

    def stamp_owed(self, log: RaftLog) -> Millis | None:
        """Return the stamp of the first entry that it has not confirmed; None if there is none."""
        if self.match >= log.last_index:
            return None
        if self.match >= log.base_index:
            return log.stamp_at(self.match + 1)
        return log.base_stamp_ms if self.owed_stamp_ms is None else self.owed_stamp_ms

    def view(self, log: RaftLog) -> PeerView:
        """Return how it is, for status pages."""
        return PeerView(
            self.flow.value,
            self.match,
            self.next,
            len(self.window.appends),
            self.heard_ms,
            self.match > 0 or self.heard_ms > self.since_ms,
            self.since_ms,
            self.stamp_owed(log),
            max(self.window.quickest_ms, 0),
        )

    def probe(self) -> None:
        """Find out again where the logs agree, from the last place known.

        If none is known, from where we are: to start at the beginning would have a new leader
        send everything, or a snapshot, to whoever links up a little later.
        """
        self._enter(PROBE)
        if self.match:
            self.next = self.match + 1

    def await_snapshot(self) -> None:
        """Send nothing until the snapshot has arrived or failed."""
        self._enter(SNAPSHOT)

    def snapshot_sent(self, index: Index, *, ok: bool) -> None:
        """Go on behind a snapshot that arrived; after one that failed wait to hear of it."""
        assert self.flow is SNAPSHOT, self.flow
        self._enter(PROBE)
        self.next = max(self.match, index if ok else 0) + 1
        self.paused = not ok

    def _enter(self, flow: Flow) -> None:
        self.flow = flow
        self.paused = False
        self.nudged = False
        self.window.clear()

    def has_room(self) -> bool:
        """Tell whether more entries may follow those that are on their way."""
        return self.flow is REPLICATE and self.window.has_room()

    def has_all_sent(self, last: Index) -> bool:
        """Tell whether everything up to `last` has arrived or is on its way."""
        return self.next > last and self.flow is REPLICATE

    def sent(self, last: Index, size: int, now: Millis) -> None:
        """Note that an append up to `last` with `size` bytes left at `now`."""
        self.sent_ms = now
        self.nudged = False
        if self.flow is PROBE:
            self.paused = True
            return
        assert self.flow is REPLICATE, self.flow
        if last >= self.next:
            self.window.add(last, size, now)
            self.next = last + 1

    def ask_again(self, last: Index) -> None:
        """Doubt the appends on their way: the follower lives, but has not answered for long."""
        if self.flow is PROBE:
            self.nudged = self.paused
        else:
            self.nudged = self.flow is REPLICATE and self.match < last

    def accepted(self, index: Index) -> bool:
        """Note that at `heard_ms` all up to `index` was on its disk; tell whether that is news."""
        self.window.answered(index, self.heard_ms)
        news = index > self.match
        if news:
            self.match = index
        if self.flow is PROBE and index >= self.match:
            self._enter(REPLICATE)
            self.next = self.match + 1
        elif self.next <= self.match:
            self.next = self.match + 1
        return news

    def rejected(self, index: Index, agree_at_most: Index) -> bool:
        """Go back to where the logs may agree, after the base `index` was refused.

        False: the refusal is old and means nothing. A refusal at or below `match` means that
        the follower lost what it had acknowledged; then it is filled again.
        """
        if self.flow is REPLICATE and index > self.match:
            self.probe()
            return True
        if self.flow is not PROBE or index != self.next - 1:
            return False
        self.next = max(min(index, agree_at_most + 1), 1)
        self.match = min(self.match, self.next - 1)
        self.paused = self.nudged = False
        return True
