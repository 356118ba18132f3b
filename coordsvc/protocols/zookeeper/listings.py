"""The names of a node's children, packed once for all who ask, and amended as they come and go.

A children watch tells only that something has changed: each of its clients then asks for all names.
So do the recipes for locks and queues, after each step.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import Final, NamedTuple

from coordsvc.base import limits
from coordsvc.base.ids import Index
from coordsvc.base.paths import ROOT, name_of, parent_of
from coordsvc.base.vocabulary import ops
from coordsvc.protocols.crowd import FEW
from coordsvc.protocols.zookeeper.jute import INT, pack_string, pack_vector
from coordsvc.state.events import Event
from coordsvc.state.machine import StateMachine
from coordsvc.state.znode import Znode

KEPT_BYTES: Final = 400
"""What it takes to keep a listing, beside its names and its path."""
PASSES_MAX: Final = 8
"""To go through all packed names so often takes about as long as to pack them."""
NAMES_PER_EVENT: Final = 2
"""To look at an event takes as long as to pack so many names."""


class _Kept(NamedTuple):
    as_of: tuple[Index, int]
    """The node's pzxid, and how many children it had: an import adds them without a new pzxid."""
    revision: Index
    """When it was last asked for."""
    packed: bytes
    size: int
    """Bytes, with its path and what it takes to keep it."""


class Listings:
    """Those that were asked for last, up to limits.LISTINGS_BYTES_MAX."""

    __slots__ = ("_bytes", "_history", "_kept")

    def __init__(self) -> None:
        self._kept: OrderedDict[str, _Kept] = OrderedDict()
        self._bytes = 0
        self._history: object = None

    def of(self, machine: StateMachine, path: str, node: Znode) -> bytes:
        """Return the vector of the names of the children of `node`, which is at `path`."""
        count = len(node.children or ())
        if count <= FEW:
            return _packed(path, node)
        if machine.history.identity is not self._history:  # a rebuilt state has another
            self._history, self._kept, self._bytes = machine.history.identity, OrderedDict(), 0
        as_of, kept = (node.pzxid, count), self._kept.pop(path, None)
        packed = None
        if kept is not None:
            self._bytes -= kept.size
            packed = kept.packed if kept.as_of == as_of else _caught_up(machine, path, kept, count)
        packed = packed or _packed(path, node)
        kept = _Kept(as_of, machine.revision, packed, len(packed) + len(path) + KEPT_BYTES)
        self._kept[path] = kept
        self._bytes += kept.size
        while self._bytes > limits.LISTINGS_BYTES_MAX:
            self._bytes -= self._kept.popitem(last=False)[1].size
        return packed


def _caught_up(machine: StateMachine, path: str, kept: _Kept, count: int) -> bytes | None:
    """Return the vector of the `count` present names; None if it is to be packed anew."""
    missed = machine.history.count_since(kept.revision)
    if missed is None or missed * NAMES_PER_EVENT > count:
        return None
    events = [
        event
        for event in machine.history.since(kept.revision) or []
        if event.kind != ops.CHANGED and parent_of(event.path) == path
    ]
    if kept.as_of[1] + sum(1 if event.kind == ops.CREATED else -1 for event in events) != count:
        return None
    names = bytearray(memoryview(kept.packed)[INT.size :])
    return b"".join((INT.pack(count), memoryview(names))) if _amend(names, events) else None


def _amend(names: bytearray, events: list[Event]) -> bool:
    """Add and remove packed names; False if that was given up.

    A name is found nowhere but in its place: each length begins with zeros, and no name has any.
    """
    passes = 0
    for event in events:
        name = pack_string(name_of(event.path))
        if event.kind == ops.CREATED:
            names.extend(name)
            continue
        place = names.find(name)
        if place:  # the first, as of a queue, goes without moving the others
            passes += 1
        if place < 0 or passes > PASSES_MAX:
            return False
        del names[place : place + len(name)]
    return True


def _packed(path: str, node: Znode) -> bytes:
    start = 1 if path == ROOT else len(path) + 1
    names = [child[start:].encode() for child in node.children or ()]
    pack_size = INT.pack  # of a name after the other: there may be a hundred thousand
    return pack_vector([pack_size(len(name)) + name for name in names])
