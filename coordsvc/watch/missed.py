"""What a watch that comes back has missed."""

from __future__ import annotations

from bisect import bisect_left
from typing import Final, TypeAlias

from coordsvc.base.ids import Index
from coordsvc.base.paths import ROOT, parent_of
from coordsvc.base.vocabulary import ops
from coordsvc.state.events import Event
from coordsvc.state.history import History
from coordsvc.watch.table import BIRTH_AND_DEATH, matches

FEW: Final = 64
"""So many events are rather looked at one by one."""
LOOKS_BEFORE_INDEX: Final = 20_000
"""And so many for all watches at one revision: under load each turn has another, and an index of
the whole history takes longer to make."""

_Places: TypeAlias = dict[str, list[int]]
"""Where in the history the events are that a watch of each path hears of; -1 is the last."""


class Missed:
    """Finds the events of a history that a watch is told of, without a look at all the others.

    After a change of leader thousands of watches come back in one turn. To hold each of them
    against ten thousand events would keep everybody waiting for seconds.
    """

    __slots__ = ("_applied", "_history", "_looks", "_places")

    def __init__(self) -> None:
        self._applied: Index = -1
        self._history: History | None = None
        self._places: dict[int, _Places] = {}  # by mode, as of one revision
        self._looks = 0

    def since(
        self, revision: Index, mode: int, path: str, *, history: History, applied: Index
    ) -> list[Event] | None:
        """Return the events after `revision` for a watch; None if some are no longer there.

        Also if there never was such a revision: whoever saw it saw another history.
        """
        if revision > applied:
            return None
        events = history.since(revision)
        if events is None:
            return None
        if applied != self._applied or history is not self._history:  # a rebuilt state has another
            self._applied, self._history, self._places, self._looks = applied, history, {}, 0
        self._looks += len(events)
        if len(events) <= FEW or self._looks <= LOOKS_BEFORE_INDEX:
            return [event for event in events if matches(mode, path, event)]
        places = self._places.get(mode)
        if places is None:
            places = self._places[mode] = _places(mode, history.events)
        here = places.get(path, [])
        return [events[place] for place in here[bisect_left(here, -len(events)) :]]


def _places(mode: int, events: list[Event]) -> _Places:
    places: _Places = {}
    for place, event in enumerate(events, -len(events)):
        path = event.path
        if mode == ops.WATCH_CHILDREN and event.kind not in BIRTH_AND_DEATH:
            continue
        places.setdefault(path, []).append(place)
        while mode != ops.WATCH_NODE and path != ROOT:
            path = parent_of(path)
            places.setdefault(path, []).append(place)
            if mode == ops.WATCH_CHILDREN:
                break
    return places
