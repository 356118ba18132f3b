"""Who is to lead after this replica."""

from __future__ import annotations

from collections.abc import Container, Mapping

from coordsvc.base.ids import Millis, NodeId
from coordsvc.raft.node import RaftNode


def heir_of(
    raft: RaftNode,
    linked: Container[NodeId],
    *,
    heard_after: Millis,
    to: NodeId | None = None,
    tried: Mapping[NodeId, int] | None = None,
) -> NodeId | None:
    """Return the voter that is furthest of those `linked` and heard from lately, if any.

    Of equals it is who answers soonest: under a far leader every write would take long.
    With `to` only that one will do. While one that is down is waited for nothing can be written.
    Who was `tried` less often goes first: two without a state would hand it to and fro for ever.
    """
    voters = raft.membership.voters
    fit = [
        (-tried.get(peer, 0) if tried else 0, view.match, -view.answer_ms, peer)
        for peer, view in raft.peers().items()
        if peer in voters and peer in linked and view.heard_ms > heard_after and to in {None, peer}
    ]
    return max(fit)[-1] if fit else None
