"""Pages: the children of wide nodes in order of name, kept while clients page through them.

A cursor is the node's pzxid, which changes with every child that comes or goes, and means the same
on every replica. Where children change all the time each reader has a cursor of its own, so one
sorted list serves many cursors: it follows the history, and notes when which child was there.
None of this is part of the replicated state.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right, insort
from collections import OrderedDict
from collections.abc import Iterator
from itertools import chain
from typing import Final

from coordsvc.base import limits, paths
from coordsvc.base.ids import Index
from coordsvc.base.vocabulary import ops
from coordsvc.state.acl import OPERATOR, READ, Who
from coordsvc.state.events import Event
from coordsvc.state.machine import StateMachine
from coordsvc.state.znode import Znode

INSERTS_MAX: Final = 64
"""To put in more children one by one takes longer than to merge them."""
STEP: Final = 64
"""So many children are looked at together: one by one they cost several times as much."""
NAMES_PER_CHANGE: Final = 16
"""The note of one change takes as much memory as so many places in a list."""


def cursor_of(node: Znode) -> Index:
    """Return the pzxid, but not the 0 of a planted node: that would mean the last page."""
    return node.pzxid or 1


class Listing:
    """The children that one node has had under one ACL, from cursor `first` to cursor `last`."""

    __slots__ = (
        "_changes", "_flips", "_identity", "_least", "_paths", "count", "effort", "first", "last",
        "path", "revision", "rules",
    )  # fmt: skip

    def __init__(self, path: str, node: Znode, revision: Index) -> None:
        """Sort the children that `node`, which is at `path`, has at `revision`."""
        self.path = path
        self.rules = node.acl
        """Those of the node, which this may outlive."""
        self.first = self.last = cursor_of(node)
        self._paths = sorted(node.children or ())
        self.count = len(self._paths)
        """Of the children at `last`."""
        self.effort = self.count
        """Children and events that were looked at, and that nobody has been charged for."""
        self._identity = node.czxid, node.aversion
        self.revision = revision
        """Up to which the history has been followed."""
        self._flips: dict[str, list[Index]] = {}
        """Of a child that was not always there, when it came, went, came again, and so on."""
        self._changes = 0
        self._least = self._paths[0] if self._paths else ""
        """No child at `last` comes before it: the head of a queue is behind all that were taken."""

    @property
    def weight(self) -> int:
        """For how many names it counts."""
        return len(self._paths) + self._changes * NAMES_PER_CHANGE

    def at(self, cursor: Index, after: str) -> Iterator[str]:
        """Return the paths behind the path `after` that were children at `cursor`."""
        start = bisect_right(self._paths, after)
        if cursor == self.last:
            start = bisect_left(self._paths, self._least, start)
        return chain.from_iterable(self._steps(cursor, start))

    def _steps(self, cursor: Index, start: int) -> Iterator[list[str]]:
        flips = self._flips
        for place in range(start, len(self._paths), STEP):
            some = self._paths[place : place + STEP]
            self.effort += len(some)
            yield [
                each for each in some if each not in flips or bisect_right(flips[each], cursor) % 2
            ]

    def catch_up(self, machine: StateMachine, node: Znode) -> bool:
        """Reach the present cursor of `node`; False, and unchanged, if it is to be sorted anew."""
        if (node.czxid, node.aversion) != self._identity:
            return False
        cursor, count = cursor_of(node), len(node.children or ())
        if cursor != self.last or count != self.count:  # what is planted brings no new pzxid
            missed = machine.history.count_since(self.revision)
            if missed is None or self._changes + missed > min(count, limits.CURSOR_CHANGES_MAX):
                return False
            self.last, self.count = cursor, count
            self._follow(machine.history.since(self.revision) or [])
            if self._least in self._flips:
                self._least = next(self.at(cursor, ""), self._least)
        self.revision = machine.revision
        return True

    def _follow(self, events: list[Event]) -> None:
        self.effort += len(events)
        new: list[str] = []
        for event in events:
            if event.kind == ops.CHANGED or paths.parent_of(event.path) != self.path:
                continue
            if event.path not in self._flips and event.kind == ops.CREATED:
                self._flips[event.path] = []
                new.append(event.path)
            self._flips.setdefault(event.path, [0]).append(min(event.revision, self.last))
            self._changes += 1
            self._least = min(self._least, event.path)
        if len(new) <= INSERTS_MAX:
            for child in new:
                insort(self._paths, child)
        else:
            self._paths += new
            self._paths.sort()
        self.effort += len(self._paths) * min(len(new), INSERTS_MAX) // INSERTS_MAX


class Pages:
    """The listings that were used last.

    The longest may be of any length: to sort millions of names anew for each page would keep
    everybody waiting for minutes.
    """

    def __init__(self) -> None:
        self.effort = 0
        """Children and events that were looked at for all pages so far."""
        self._kept: OrderedDict[Listing, None] = OrderedDict()
        self._latest: dict[str, Listing] = {}
        """Those of them that may catch up."""
        self._history: object = None

    def follow(self, machine: StateMachine) -> None:
        """Forget all if the state was rebuilt, maybe since it was wrong. Call it first."""
        if machine.history.identity is not self._history:
            self._history = machine.history.identity
            self._latest.clear()
            self._kept.clear()

    def present(self, machine: StateMachine, path: str, node: Znode) -> Listing:
        """Return a listing whose last cursor is the present one of `node`, which is at `path`."""
        listing = self._latest.get(path)
        if listing is not None and listing.catch_up(machine, node):
            self.keep(listing)
            return listing
        return Listing(path, node, machine.revision)

    def find(self, path: str, cursor: Index, who: Who = OPERATOR) -> Listing | None:
        """Return a listing of `path` that knows `cursor`, if one is kept that `who` may read."""
        found: Listing | None = None
        for listing in self._kept:
            if (
                listing.path == path
                and listing.first <= cursor <= listing.last
                and (listing.rules is None or listing.rules.allows(who, READ))
                and (found is None or found.revision <= listing.revision)  # it has what was planted
            ):
                found = listing
        if found is not None:
            self._kept.move_to_end(found)
        return found

    def keep(self, listing: Listing) -> None:
        """Keep it for the next page; those that were not used for longest make room."""
        kept = self._kept
        if listing not in kept:
            kept[listing] = None
            self._latest[listing.path] = listing
        kept.move_to_end(listing)
        weights = [each.weight for each in kept]
        excess = sum(weights) - max(weights) - limits.CURSOR_NAMES_MAX
        while len(kept) > limits.CURSORS_MAX or excess > 0:
            dropped, _ = kept.popitem(last=False)
            excess -= dropped.weight
            if self._latest.get(dropped.path) is dropped:
                del self._latest[dropped.path]
