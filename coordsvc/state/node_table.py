"""Node table: all nodes by path, in dicts that are enlarged one at a time.

Python enlarges a dict in one go, whenever it is full of keys or of the places of deleted ones. One
dict of all nodes held every member at the same entry: for 0.1 s with a million, and for as long as
the election timeout with ten million.

So the first dict takes no more once it has `limits.NODES_UNSHARDED_MAX`, and later nodes go to
shards. A small tree pays nothing for that. Nor does a start: all nodes of a snapshot stay in the
first dict, since putting them into shards makes loading a fifth to a half longer.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from itertools import chain
from typing import Final, TypeAlias

from coordsvc.base import limits
from coordsvc.state.znode import Znode

Part: TypeAlias = dict[str, Znode]

SHARD_MASK: Final = 255
"""With `limits.NODES_MAX` nodes a shard is as large as the first dict gets."""


def _find(first: Part, shards: list[Part], path: str) -> Znode | None:
    return first.get(path) or shards[hash(path) & SHARD_MASK].get(path)


class NodeTable:
    """What the tree needs of a dict. Its order can be another one in each process."""

    __slots__ = ("_first", "_shards", "count", "get")

    def __init__(self, first: Part) -> None:
        """Take `first` over."""
        self._first = first
        self._shards: list[Part] = []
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
        part = self._first
        if (self._shards or self.count >= limits.NODES_UNSHARDED_MAX) and path not in part:
            if not self._shards:
                self._shards = [{} for _ in range(SHARD_MASK + 1)]
                self.get = partial(_find, part, self._shards)  # a bound method would be a cycle
            part = self._shards[hash(path) & SHARD_MASK]
        if path not in part:
            self.count += 1
        part[path] = node

    def __delitem__(self, path: str) -> None:
        """Take the node at `path` out; KeyError if there is none."""
        part = self._first
        if self._shards and path not in part:
            part = self._shards[hash(path) & SHARD_MASK]
        del part[path]
        self.count -= 1

    def parts(self) -> list[Part]:
        """Return the dicts, to be read only."""
        return [self._first, *self._shards]

    def __iter__(self) -> Iterator[str]:
        """Return all paths; none may come or go meanwhile."""
        return chain.from_iterable(self.parts())

    def items(self) -> Iterator[tuple[str, Znode]]:
        """Return all paths with their nodes; none may come or go meanwhile."""
        return chain.from_iterable([part.items() for part in self.parts()])
