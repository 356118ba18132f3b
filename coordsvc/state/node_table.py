"""Node table: all nodes by path, in dicts that are enlarged one at a time.

Python enlarges a dict in one go, whenever it is full of keys or of the places of deleted ones, and
all members do at the same entry. With six million nodes that takes 0.7 s, near an election timeout.

So the first dict takes no more once it has `limits.NODES_UNSHARDED_MAX`: later nodes go to shards,
and each takes an old one along, as it is dear to look in both. The bound is high because a write
costs the leader an eighth more in shards. All nodes of a snapshot begin in the first dict: to put
them into shards makes a start a fifth to a half longer.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from itertools import chain
from typing import Final, TypeAlias
from zlib import crc32

from coordsvc.base import limits
from coordsvc.state.znode import Znode

Part: TypeAlias = dict[str, Znode]

SHARD_MASK: Final = 255
"""With `limits.NODES_MAX` nodes a shard has 40,000, and is enlarged in a few milliseconds."""


def _shard_of(path: str) -> int:
    return crc32(path.encode("utf-8", "replace")) & SHARD_MASK


def _find(first: Part, shards: list[Part], path: str) -> Znode | None:
    return shards[_shard_of(path)].get(path) or first.get(path)


class NodeTable:
    """What the tree needs of a dict. While it has no shards, the short ways change `first`."""

    __slots__ = ("count", "first", "get", "shards")

    def __init__(self, first: Part) -> None:
        """Take `first` over."""
        self.first = first
        self.shards: list[Part] = []
        self.count = len(first)
        self.get: Callable[[str], Znode | None] = first.get
        """Returns the node at a path, or None. No method: each request would pay for its call."""

    def __len__(self) -> int:
        """Return `count`, the number of nodes."""
        return self.count

    def __contains__(self, path: str) -> bool:
        """Tell whether there is a node at `path`."""
        return self.get(path) is not None

    def __getitem__(self, path: str) -> Znode:
        """Return the node at `path`; KeyError if there is none."""
        node = self.get(path)
        if node is None:
            raise KeyError(path)
        return node

    def __setitem__(self, path: str, node: Znode) -> None:
        """Put `node` at `path`, in the place of any other."""
        part = self.first
        if (self.shards or self.count >= limits.NODES_UNSHARDED_MAX) and path not in part:
            self._move_one()
            part = self.shards[_shard_of(path)]
        if path not in part:
            self.count += 1
        part[path] = node

    def __delitem__(self, path: str) -> None:
        """Take the node at `path` out; KeyError if there is none."""
        part = self.first
        if self.shards and path not in part:
            part = self.shards[_shard_of(path)]
        del part[path]
        self.count -= 1

    def parts(self) -> list[Part]:
        """Return the dicts, to be read only."""
        return [self.first, *self.shards]

    def __iter__(self) -> Iterator[str]:
        """Return all paths; none may come or go meanwhile."""
        return chain.from_iterable(self.parts())

    def items(self) -> Iterator[tuple[str, Znode]]:
        """Return all paths with their nodes; none may come or go meanwhile."""
        return chain.from_iterable([part.items() for part in self.parts()])

    def _move_one(self) -> None:
        """Move a node of the first dict to the shards, which are made if this is the first."""
        first = self.first
        if not self.shards:
            self.shards = [{} for _ in range(SHARD_MASK + 1)]
            self.get = partial(_find, first, self.shards)  # a bound method would be a cycle
        if first:
            path, node = first.popitem()
            self.shards[_shard_of(path)][path] = node
        else:
            first.clear()  # only this gives its room back
