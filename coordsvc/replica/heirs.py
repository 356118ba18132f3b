"""Who is to lead after this replica."""

from __future__ import annotations

from collections.abc import Container

from coordsvc.base.ids import Millis, NodeId
from coordsvc.raft.node import RaftNode


def heir_of(
    raft: RaftNode, linked: Container[NodeId], *, heard_after: Millis, to: NodeId | None = None
) -> NodeId | None:
    """Return the voter that is furthest of those `linked` and heard from lately, if any.

    With `to` only that one will do. While one that is down is waited for nothing can be written.
    """
    voters = raft.membership.voters
    fit = [
        (view.match, peer)
        for peer, view in raft.peers().items()
        if peer in voters and peer in linked and view.heard_ms > heard_after and to in {None, peer}
    ]
    return max(fit)[1] if fit else None
