"""How a watch is set up, and what it is told of the past."""

from __future__ import annotations

from typing import Final

from coordsvc.base import paths
from coordsvc.base.errors import Refused
from coordsvc.base.ids import Index
from coordsvc.protocols.native.hall import Hall
from coordsvc.protocols.native.reads import Watch
from coordsvc.replica.ports import Client
from coordsvc.state.acl import READ, Acl, Who
from coordsvc.state.events import Event
from coordsvc.state.machine import StateMachine
from coordsvc.state.stillness import stillness_of
from coordsvc.watch.table import without_data
from coordsvc_client.wire import codes, ops

_EVENT_BYTES: Final = 128
"""To tell an event takes as long as to pack so many bytes of a listing."""
_RESUME_BYTES: Final = 1_024
"""The same for a watch that comes back, also if it has missed nothing: a fleet has 100,000."""
_LOOK_BYTES: Final = 48
"""The same for finding that one node has not changed."""


def must_wait(hall: Hall, watch: Watch) -> bool:
    """Tell whether a watch may have missed anything, and this turn has no room for that."""
    return hall.crowd.room <= 0 and 0 < watch.since < hall.replica.applied


def set_up(hall: Hall, client: Client, watch: Watch, who: Who) -> tuple[Index, list[Event]]:
    """Register a watch; return the revision it starts after, and the events since then.

    Raises:
        Refused: its path is none, the history does not reach back, or the client has too many.

    """
    replica = hall.replica
    if fault := paths.fault_of(watch.path):  # nothing can ever happen there: say so now
        raise Refused(codes.BAD_PATH, fault)
    missed: list[Event] | None = []
    if watch.since:
        history, applied = replica.machine.history, replica.applied
        hall.crowd.room -= _RESUME_BYTES
        missed = hall.missed.since(
            watch.since, watch.mode, watch.path, history=history, applied=applied
        )
    if missed is None:
        if not _has_missed_nothing(hall, client, watch, who):
            raise Refused(codes.COMPACTED, "the history has nothing from there on")
        missed = []
    hall.crowd.room -= len(missed) * _EVENT_BYTES
    start = watch.since or replica.applied
    if not replica.watches.add(
        client, watch.serial, watch.path, watch.mode, with_data=watch.with_data, since=start
    ):
        raise Refused(codes.TOO_MANY, "too many watches")
    return start, missed


def _has_missed_nothing(hall: Hall, client: Client, watch: Watch, who: Who) -> bool:
    # A revision from before the session (its id is that of its opening) may be of another cluster,
    # or of what was lost when this one was restored from a backup.
    machine, session = hall.replica.machine, client.session
    if session not in machine.sessions.by_id or not session <= watch.since <= hall.replica.applied:
        return False
    is_still, looks = stillness_of(machine.tree.nodes, watch.mode, watch.path, watch.since, who)
    hall.crowd.room -= looks * _LOOK_BYTES
    return is_still


def censored(machine: StateMachine, missed: list[Event], who: Who) -> list[Event]:
    """Return past events, up to the latest, without the data of what `who` may not read by now.

    What a node held before it had its rules would else be open for as long as the history goes
    back. Of a node that is gone the last rules count. No event is left out: clients count them.
    """
    rules: dict[str, Acl | None] = {}
    told: list[Event] = []
    for event in reversed(missed):
        path = event.path
        if event.kind == ops.DELETED:
            rules[path] = event.acl
        elif path not in rules:
            node = machine.tree.nodes.get(path)
            rules[path] = None if node is None else node.acl
        acl = rules[path]
        told.append(event if acl is None or acl.allows(who, READ) else without_data(event))
    told.reverse()
    return told
