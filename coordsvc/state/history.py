"""History: recent changes by revision, so that a watch resumes without a gap."""

from __future__ import annotations

from bisect import bisect_right
from typing import Final

from coordsvc.base import limits
from coordsvc.base.ids import Index
from coordsvc.state.events import NO_STAT, Event


def _revision_of(event: Event) -> Index:
    return event.revision


DROP_SHARE: Final = 512
"""A `1 / DROP_SHARE` of the bounds goes at once, when they are reached."""

_GONE: Final = Event(0, "", 0, NO_STAT, None)


class History:
    """The latest events in order, bounded by their number and by the bytes of data and ACLs.

    The oldest go a few at a time, because what they leave free is what the next ones take, while
    it is still in the processor's cache: a tenth of a write's cost. Their places in the list are
    filled with `_GONE` and cut off later, many at once: that is not free either.
    """

    __slots__ = ("_bytes", "_counts_acls", "_events", "_first", "compacted", "identity")

    def __init__(self) -> None:
        self.compacted: Index = 0
        """The revision of the latest event that was dropped."""
        self.identity = object()
        """For who must notice that the state was rebuilt, without keeping the old events alive."""
        self._events: list[Event] = []
        self._first = 0
        """Where in the list the oldest event is."""
        self._bytes = 0
        self._counts_acls = False

    @property
    def events(self) -> list[Event]:
        """The events that are here, oldest first."""
        return self._events[self._first :]

    @property
    def is_empty(self) -> bool:
        """Whether no event is here."""
        return len(self._events) == self._first

    def append(self, event: Event) -> None:
        """Add the next event; drop the oldest ones beyond the bounds."""
        events, data = self._events, event.data
        events.append(event)
        if data is not None:
            self._bytes += len(data)
        if event.acl is not None and self._counts_acls:
            self._bytes += event.acl.size
        if (
            len(events) - self._first > limits.HISTORY_EVENTS_MAX
            or self._bytes > limits.HISTORY_BYTES_MAX
        ):
            self._drop()

    def count_acls(self) -> None:
        """Count ACLs from now on, also those that are here: a snapshot has each event's in full."""
        if self._counts_acls:
            return
        self._counts_acls = True
        self._bytes += sum(event.acl.size for event in self.events if event.acl is not None)
        if self._bytes > limits.HISTORY_BYTES_MAX:
            self._drop()

    def forget(self, revision: Index) -> None:
        """Drop everything: what changed up to `revision` is not known here."""
        self._events.clear()
        self._first = self._bytes = 0
        self.compacted = revision

    def since(self, revision: Index) -> list[Event] | None:
        """Return the events after `revision`; None if some of them are no longer here."""
        count = self.count_since(revision)
        return None if count is None else self._events[len(self._events) - count :]

    def count_since(self, revision: Index) -> int | None:
        """Return how many these are, without a copy of them."""
        if revision < self.compacted:
            return None
        events = self._events
        return len(events) - bisect_right(events, revision, self._first, key=_revision_of)

    def event_at(self, place: int) -> Event:
        """Return an event that is here by its place from the end; -1 is the last."""
        return self._events[place]

    def _drop(self) -> None:
        events, at, size = self._events, self._first, self._bytes
        count_max = limits.HISTORY_EVENTS_MAX - limits.HISTORY_EVENTS_MAX // DROP_SHARE
        bytes_max = limits.HISTORY_BYTES_MAX - limits.HISTORY_BYTES_MAX // DROP_SHARE
        first_kept = len(events) - count_max
        oldest = events[at]
        while at < first_kept or size > bytes_max:
            oldest = events[at]
            at += 1
            if oldest.data is not None:
                size -= len(oldest.data)
            if oldest.acl is not None and self._counts_acls:
                size -= oldest.acl.size
        self._bytes, self.compacted = size, oldest.revision
        # Not in the loop: there the processor waits for the scattered data of several at once.
        events[self._first : at] = [_GONE] * (at - self._first)
        if at > limits.HISTORY_EVENTS_MAX // 8:
            del events[:at]
            at = 0
        self._first = at
