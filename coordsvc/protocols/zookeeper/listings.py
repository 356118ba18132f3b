"""The names of a node's children, packed once for all who ask until one comes or goes.

A children watch tells only that something has changed: each of its clients then asks for all names.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import Final, NamedTuple

from coordsvc.base import limits
from coordsvc.base.ids import Index
from coordsvc.base.paths import ROOT
from coordsvc.protocols.crowd import FEW
from coordsvc.protocols.zookeeper.jute import INT, pack_vector
from coordsvc.state.history import History
from coordsvc.state.machine import StateMachine
from coordsvc.state.znode import Znode

KEPT_BYTES: Final = 400
"""What it takes to keep a listing, beside its names and its path."""


class _Kept(NamedTuple):
    as_of: tuple[Index, int]
    """The node's pzxid, and how many children it had: an import adds them without a new pzxid."""
    packed: bytes
    size: int
    """Bytes, with its path and what it takes to keep it."""


class Listings:
    """Those that were asked for last, up to limits.LISTINGS_BYTES_MAX."""

    __slots__ = ("_bytes", "_history", "_kept")

    def __init__(self) -> None:
        self._kept: OrderedDict[str, _Kept] = OrderedDict()
        self._bytes = 0
        self._history: History | None = None

    def of(self, machine: StateMachine, path: str, node: Znode) -> bytes:
        """Return the vector of the names of the children of `node`, which is at `path`."""
        count = len(node.children or ())
        if count <= FEW:
            return _packed(path, node)
        if machine.history is not self._history:  # a rebuilt state has another, and it is small
            self._history, self._kept, self._bytes = machine.history, OrderedDict(), 0
        as_of, kept = (node.pzxid, count), self._kept.pop(path, None)
        if kept is not None:
            self._bytes -= kept.size
        if kept is None or kept.as_of != as_of:
            packed = _packed(path, node)
            kept = _Kept(as_of, packed, len(packed) + len(path) + KEPT_BYTES)
        self._kept[path] = kept
        self._bytes += kept.size
        while self._bytes > limits.LISTINGS_BYTES_MAX:
            self._bytes -= self._kept.popitem(last=False)[1].size
        return kept.packed


def _packed(path: str, node: Znode) -> bytes:
    start = 1 if path == ROOT else len(path) + 1
    names = [child[start:].encode() for child in node.children or ()]
    pack_size = INT.pack  # of a name after the other: there may be a hundred thousand
    return pack_vector([pack_size(len(name)) + name for name in names])
