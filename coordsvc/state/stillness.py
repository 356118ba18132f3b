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
from coordsvc.state.acl import READ, Who
from coordsvc.state.node_table import NodeTable
from coordsvc.state.special import ZOOKEEPER
from coordsvc.state.znode import Znode

CHARACTERS_PER_LOOK: Final = 128
"""A long path counts as several: in a large tree all of it is hashed for each look."""


def stillness_of(
    nodes: NodeTable, mode: int, path: str, since: Index, who: Who
) -> tuple[bool, int]:
    """Return whether there was surely no event after `since`, and how many looks that took.

    `path` must be valid, and `since` a revision of this tree's own past. A node that `who` may not
    read is never still: by asking again and again he would learn when it changed.
    """
    if path == paths.ROOT or paths.is_within(path, ZOOKEEPER):  # what is planted leaves no revision
        return False, 0
    node = nodes.get(path)
    if node is None:
        looks = 1
        while node is None:
            path = paths.parent_of(path)
            node, looks = nodes.get(path), looks + _looks_for(path)
        return node.pzxid <= since and _is_open(node, who), looks
    if mode == ops.WATCH_SUBTREE:
        return _of_subtree(nodes, path, since, who)
    changed = node.mzxid if mode == ops.WATCH_NODE else node.pzxid
    return changed <= since and _is_open(node, who), 1


def _of_subtree(nodes: NodeTable, top: str, since: Index, who: Who) -> tuple[bool, int]:
    to_visit, looks = [top], 0
    while to_visit:
        path = to_visit.pop()
        node, looks = nodes[path], looks + _looks_for(path)
        is_large = looks + len(to_visit) + len(node.children or ()) > limits.STILL_NODES_MAX
        if is_large or node.mzxid > since or node.pzxid > since or not _is_open(node, who):
            return False, looks
        to_visit.extend(node.children or ())
    return True, looks


def _is_open(node: Znode, who: Who) -> bool:
    return node.acl is None or node.acl.allows(who, READ)


def _looks_for(path: str) -> int:
    return 1 + len(path) // CHARACTERS_PER_LOOK
