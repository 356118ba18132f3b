"""Arrears: whether this member has so much still to apply that clients are better off at another.

One that starts again listens and votes at once, but applies for seconds what is behind its
snapshot. Members say in their greeting how far they have applied. That only grows while the link
stands, so two are never in arrears to one another. Where all start together, the one with the
latest snapshot serves: it is through first.
"""

from __future__ import annotations

from typing import Final

from coordsvc.base import limits
from coordsvc.base.ids import Index, Millis, NodeId, Term
from coordsvc.raft.node import RaftNode

STALLED_MS: Final = 1_000
"""Who has applied nothing for so long may never make up its arrears: its disk may be stuck."""


class Arrears:
    """Compares what is applied here with what the others had applied when they greeted."""

    __slots__ = (
        "_applied", "_former", "_gained_at", "_node", "_raft", "ahead", "handed_over_in",
        "is_stalled",
    )  # fmt: skip

    def __init__(self, node: NodeId, raft: RaftNode) -> None:
        self._node = node
        self._raft = raft
        self.ahead: dict[NodeId, Index] = {}
        """Who may be far ahead, and how far it had applied. While nobody is, no look is due."""
        self._former: NodeId | None = None
        """Who led last, of the others."""
        self.handed_over_in: Term = 0
        """Once in a term: nothing is written while an heir is waited for."""
        self.is_stalled = False
        """Whether, at the last look, nothing had been applied for STALLED_MS."""
        self._applied: Index = -1
        self._gained_at: Millis = 0

    def greeted(self, peer: NodeId, applied: Index) -> None:
        """A link stands to one that has applied so much."""
        self.ahead[peer] = applied

    def link_lost(self, peer: NodeId) -> None:
        """Nobody is sent to a member that may be gone."""
        self.ahead.pop(peer, None)

    def look(self, applied: Index, now: Millis) -> bool:
        """Tell whether this member is in arrears, and can make them up.

        Without a leader it cannot get beyond its own commit index: it is as good as it will be.
        """
        raft = self._raft
        if raft.leader not in {None, self._node}:
            self._former = raft.leader
        if applied != self._applied:
            self._applied, self._gained_at = applied, now
        self.is_stalled = now - self._gained_at > STALLED_MS
        far = applied + limits.APPLIED_LAG_MAX
        self.ahead = {peer: theirs for peer, theirs in self.ahead.items() if theirs > far}
        reachable = raft.commit if raft.leader is None else raft.commit_known
        return reachable > far and bool(self.ahead)

    def heirs(self) -> list[NodeId]:
        """Return who should lead, the furthest first. Not who led before: it had its reason.

        Nor who has not answered in this term: a new leader counts all as heard from, and the link
        to a silent one stands for seconds.
        """
        if self.handed_over_in == self._raft.term:
            return []
        awake = {peer for peer, view in self._raft.peers().items() if view.has_answered}
        furthest = sorted(self.ahead, key=self.ahead.__getitem__, reverse=True)
        return [peer for peer in furthest if peer in awake and peer != self._former]
