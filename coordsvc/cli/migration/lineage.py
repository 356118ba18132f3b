"""Lineage: which of many paths lie below one, without a look at the others."""

from __future__ import annotations

from collections.abc import Iterable

from coordsvc.base.paths import ROOT, parent_of


class Lineage:
    """Paths by their parents. Ancestors are among them, whether they were added or not."""

    def __init__(self) -> None:
        self._children: dict[str, set[str]] = {}

    def add(self, path: str) -> None:
        """Note a path."""
        while path != ROOT:
            parent = parent_of(path)
            siblings = self._children.setdefault(parent, set())
            if path in siblings:
                return
            siblings.add(path)
            path = parent

    def remove(self, path: str) -> None:
        """Forget a path that was added, unless it still leads to others."""
        if path == ROOT or path in self._children:
            return
        parent = parent_of(path)
        self._children[parent].remove(path)
        if not self._children[parent]:
            del self._children[parent]

    def subtrees(self, tops: Iterable[str]) -> set[str]:
        """Return these paths, and all below them."""
        found: set[str] = set()
        level = set(tops)
        while level:
            found |= level
            level = {child for path in level for child in self._children.get(path, ())} - found
        return found
