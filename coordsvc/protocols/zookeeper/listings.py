"""The names of a node's children, packed once for all who ask until one comes or goes.

A children watch tells only that something has changed: each of its clients then asks for all names.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import NamedTuple

from coordsvc.base import limits
from coordsvc.base.ids import Index
from coordsvc.base.paths import ROOT
from coordsvc.protocols.crowd import FEW
from coordsvc.protocols.zookeeper.jute import INT, pack_vector
from coordsvc.state.znode import Znode


class _Kept(NamedTuple):
    as_of: tuple[Znode, Index, int]
    """The node, which a state that was built anew has not; its pzxid; and how many children it
    had, for an import adds them without a change of its numbers."""
    packed: bytes


class Listings:
    """Those that were asked for last, up to limits.LISTINGS_BYTES_MAX."""

    __slots__ = ("_bytes", "_kept")

    def __init__(self) -> None:
        self._kept: OrderedDict[str, _Kept] = OrderedDict()
        self._bytes = 0

    def of(self, path: str, node: Znode) -> bytes:
        """Return the vector of the names of the children of `node`, which is at `path`."""
        count = len(node.children or ())
        if count <= FEW:
            return _packed(path, node)
        as_of, kept = (node, node.pzxid, count), self._kept.pop(path, None)
        if kept is not None:
            self._bytes -= len(kept.packed)
        if kept is None or kept.as_of != as_of:
            kept = _Kept(as_of, _packed(path, node))
        self._kept[path] = kept
        self._bytes += len(kept.packed)
        while self._bytes > limits.LISTINGS_BYTES_MAX:
            self._bytes -= len(self._kept.popitem(last=False)[1].packed)
        return kept.packed


def _packed(path: str, node: Znode) -> bytes:
    start = 1 if path == ROOT else len(path) + 1
    names = [child[start:].encode() for child in node.children or ()]
    pack_size = INT.pack  # of a name after the other: there may be a hundred thousand
    return pack_vector([pack_size(len(name)) + name for name in names])
