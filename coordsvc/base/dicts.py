"""Dicts that were once much larger: they keep their room, and each walk through one crosses it."""

from __future__ import annotations

from typing import Final, TypeVar

K = TypeVar("K")
V = TypeVar("V")

BYTES_PER_ITEM_MAX: Final = 1024
"""Some thirty times what a full dict takes: so few are left that their copy holds nobody up."""


def fitted(items: dict[K, V]) -> dict[K, V]:
    """Return `items`, or the same in a smaller dict if nearly all that it has held are gone."""
    if items.__sizeof__() > len(items) * BYTES_PER_ITEM_MAX:
        return dict(items.items())  # a plain copy may be a clone, with all the room
    return items
