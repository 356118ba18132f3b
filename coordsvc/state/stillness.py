"""Stillness: whether the tree itself shows that a watch has had nothing to hear of.

The history of a busy cluster reaches back less than a second, and most watches are of what rarely
changes. But each event leaves its revision behind: as the mzxid of its node, or, where that came or
went, as the pzxid of the parent. Neither ever falls, and a node that is made anew has both new.
"""

from __future__ import annotations

from typing import Final

from coordsvc.base import limits, paths
from coordsvc.base.ids import Index
from coordsvc.base.vocabulary import ops
from coordsvc.state.node_table import NodeTable
from coordsvc.state.special import ZOOKEEPER

CHARACTERS_PER_LOOK: Final = 128
"""A long path counts as several: in a large tree all of it is hashed for each look."""


def stillness_of(nodes: NodeTable, mode: int, path: str, since: Index) -> tuple[bool, int]:
    """Return whether there was surely no event after `since`, and how many looks that took.

    `path` must be valid, and `since` a revision of this tree's own past.
    """
    if path == paths.ROOT or paths.is_within(path, ZOOKEEPER):  # what is planted leaves no revision
        return False, 0
    node = nodes.get(path)
    if node is None:
        looks = 1
        while node is None:
            path = paths.parent_of(path)
            node, looks = nodes.get(path), looks + _looks_for(path)
        return node.pzxid <= since, looks
    if mode == ops.WATCH_SUBTREE:
        return _of_subtree(nodes, path, since)
    return (node.mzxid if mode == ops.WATCH_NODE else node.pzxid) <= since, 1


def _of_subtree(nodes: NodeTable, top: str, since: Index) -> tuple[bool, int]:
    to_visit, looks = [top], 0
    while to_visit:
        path = to_visit.pop()
        node, looks = nodes[path], looks + _looks_for(path)
        is_large = looks + len(to_visit) + len(node.children or ()) > limits.STILL_NODES_MAX
        if is_large or node.mzxid > since or node.pzxid > since:
            return False, looks
        to_visit.extend(node.children or ())
    return True, looks


def _looks_for(path: str) -> int:
    return 1 + len(path) // CHARACTERS_PER_LOOK
