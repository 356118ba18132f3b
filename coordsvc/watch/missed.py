"""What a watch that comes back has missed."""

from __future__ import annotations

from bisect import bisect_left
from typing import Final

from coordsvc.base.ids import Index
from coordsvc.base.paths import ROOT, parent_of
from coordsvc.base.vocabulary import ops
from coordsvc.state.events import Event
from coordsvc.state.history import History
from coordsvc.watch.table import BIRTH_AND_DEATH, matches

FEW: Final = 64
"""So many events are rather looked at one by one."""
LOOKS_BEFORE_INDEX: Final = 20_000
"""And so many for all watches that come back together: to index the whole history takes longer."""
LOOKS_PER_INDEXED: Final = 10
"""What it costs to keep an index up with one write: fewer looks between writes do not count."""
INDEXED_MAX: Final = 30_000
"""An index that has taken so many events is dropped: most have left the history."""


class Missed:
    """Finds the events of a history that a watch is told of, without a look at all the others.

    After a change of leader thousands of watches come back within a few turns. To hold each of them
    against ten thousand events would keep everybody waiting for seconds.
    """

    __slots__ = ("_applied", "_history", "_indexes", "_is_in_use", "_looks")

    def __init__(self) -> None:
        self._applied: Index = -1
        self._history: object = None
        self._indexes: dict[int, _Index] = {}  # by mode, as of that revision
        self._looks = 0
        self._is_in_use = False

    def since(
        self, revision: Index, mode: int, path: str, *, history: History, applied: Index
    ) -> list[Event] | None:
        """Return the events after `revision` for a watch; None if some are no longer there.

        Also if there never was such a revision: whoever saw it saw another history.
        """
        count = history.count_since(revision)
        if count is None or revision > applied:
            return None
        if applied != self._applied or history.identity is not self._history:
            self._catch_up(history, applied)
        self._looks += count
        self._is_in_use = self._is_in_use or count > FEW
        index = self._indexes.get(mode)
        if index is None:
            if count <= FEW or self._looks <= LOOKS_BEFORE_INDEX:
                return [each for each in history.since(revision) or () if matches(mode, path, each)]
            index = self._indexes[mode] = _Index(mode)
            index.extend(history.events)
            self._looks = 0  # another must be earned anew
        return [history.event_at(place) for place in index.among_the_last(count, path)]

    def tidy(self) -> None:
        """Drop the indexes unless they were of use since the last call, seconds ago."""
        if not self._is_in_use:
            self._indexes, self._looks = {}, 0
        self._is_in_use = False

    def _catch_up(self, history: History, applied: Index) -> None:
        """Keep the indexes where that is cheap: under load each turn has another revision."""
        indexes, self._indexes = self._indexes, {}
        if indexes and history.identity is self._history:  # a rebuilt state has another
            events = history.since(self._applied)
            for mode, index in indexes.items():
                if events is not None and index.count + len(events) <= INDEXED_MAX:
                    index.extend(events)
                    self._indexes[mode] = index
        upkeep = LOOKS_PER_INDEXED * abs(applied - self._applied)
        self._looks = max(0, self._looks - upkeep)
        self._applied, self._history = applied, history.identity


class _Index:
    """Which events the watches of one mode hear of, by their path."""

    __slots__ = ("_mode", "_numbers", "count")

    def __init__(self, mode: int) -> None:
        self._mode = mode
        self._numbers: dict[str, list[int]] = {}
        self.count = 0

    def extend(self, events: list[Event]) -> None:
        """Take the next events, and number them."""
        mode, numbers = self._mode, self._numbers
        for number, event in enumerate(events, self.count):
            path = event.path
            if mode == ops.WATCH_CHILDREN and event.kind not in BIRTH_AND_DEATH:
                continue
            numbers.setdefault(path, []).append(number)
            while mode != ops.WATCH_NODE and path != ROOT:
                path = parent_of(path)
                numbers.setdefault(path, []).append(number)
                if mode == ops.WATCH_CHILDREN:
                    break
        self.count += len(events)

    def among_the_last(self, count: int, path: str) -> list[int]:
        """Return where those for `path` are among the last `count`; -1 is the very last."""
        here = self._numbers.get(path, [])
        return [each - self.count for each in here[bisect_left(here, self.count - count) :]]
