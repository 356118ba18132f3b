"""Stats and events, made of what the wire carries.

Apart from their classes, which are for people and are never compiled: every event passes here, and
to start the interpreter for it cost a compiled client a twentieth of its time.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final, cast

from coordsvc_client.model import Event, EventKind, Stat
from coordsvc_client.watching import RESYNC
from coordsvc_client.wire import ops

_EVENT_KINDS: Final = {
    RESYNC: EventKind.RESYNC,
    ops.CREATED: EventKind.CREATED,
    ops.CHANGED: EventKind.CHANGED,
    ops.DELETED: EventKind.DELETED,
}
_STAT_FIELDS: Final[int] = len(Stat._fields)
# The constructor of a named tuple is a function of Python's, and takes twice as long.
_new_stat: Final[Callable[[list[int]], Stat]] = partial(tuple.__new__, Stat)
_new_event: Final[Callable[[tuple[object, ...]], Event]] = partial(tuple.__new__, Event)


def stat_of(value: object) -> Stat:
    """Return the stat in a reply; elements of later protocol versions are left out."""
    if type(value) is list and len(value) == _STAT_FIELDS:
        return _new_stat(value)
    return Stat._make(cast("list[int]", value)[:_STAT_FIELDS])


def event_of(
    kind: int, path: str, revision: int, stat: list[int] | None, data: bytes | None
) -> Event:
    """Return the event that a watch delivers."""
    numbers = None if stat is None else stat_of(stat)
    return _new_event((_EVENT_KINDS[kind], path, revision, numbers, data))
