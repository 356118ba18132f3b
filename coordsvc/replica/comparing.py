"""The leader compares the members' digests: every two seconds, and before a snapshot leaves.

A copy of a wrong state would vote for it ever after, and could outvote the sound ones. So a
snapshot waits for its witnesses: the members that are in touch and need none themselves. A digest
sums all that was applied, so whoever agrees at a later index vouches for the snapshot too.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from coordsvc.base.ids import Index, Millis, NodeId
from coordsvc.base.ports import Logger
from coordsvc.raft.node import RaftNode
from coordsvc.replica import messages
from coordsvc.replica.checkpoints import Checkpoints, Comparison
from coordsvc.replica.effects import Effects
from coordsvc.replica.ports import Stateful
from coordsvc.replica.snapshots import SnapshotTraffic

COMPARE_MS: Final = 2_000
WITNESS_PATIENCE_MS: Final = 5_000
"""So long a snapshot waits for a witness that tells no digest: a quorum may depend on it."""
UNVOUCHED: Final = "a snapshot is sent that nobody has vouched for"


class Comparing:
    """One comparison after another, while this member leads."""

    def __init__(
        self,
        host: Stateful,
        raft: RaftNode,
        checkpoints: Checkpoints,
        snapshots: SnapshotTraffic,
        *,
        outvoted: Callable[[Index, int, int, Millis], None],
        log: Logger,
    ) -> None:
        """Prepare; `outvoted` is told the index, our digest, that of the majority, and when."""
        self.disputed = False
        """Whether members differ and no majority says who is right."""
        self.linked: dict[NodeId, None] = {}
        self.look_at: Millis = 0
        """When `go_on` has something to do, unless a snapshot is read before."""
        self._host = host
        self._raft = raft
        self._checkpoints = checkpoints
        self._snapshots = snapshots
        self._outvoted = outvoted
        self._log = log
        self._comparison: Comparison | None = None
        self._candidate: Index = 0
        self._compared: Index = 0
        self._next_at: Millis = 0

    def forget(self) -> None:
        """Begin anew: leadership has changed, or the state that was compared."""
        self._comparison = None
        self._candidate = self.look_at = 0
        self.disputed = self._snapshots.held = False

    def go_on(self, now: Millis, effects: Effects) -> None:
        """Begin a comparison if one is due or a snapshot needs it; act on what is known."""
        comparison, needed = self._comparison, self._snapshots.unvouched_index
        if comparison is None or now >= self._next_at or comparison.index < needed:
            if comparison is not None:
                self._conclude(comparison, now)
            index = self._raft.commit if needed else self._next_index()
            comparison = self._begin(index, now, effects)
        self._judge(comparison, now, effects)
        self.look_at = now if needed or self._host.node not in comparison.digests else self._next_at

    def on_reply(
        self, peer: NodeId, message: messages.DigestReply, now: Millis, effects: Effects
    ) -> None:
        """Take the digest of another member."""
        comparison = self._comparison
        if comparison is not None and comparison.index == message.index and message.digest:
            comparison.digests[peer] = message.digest
            self._judge(comparison, now, effects)

    def _next_index(self) -> Index:
        """Return a checkpoint that a late member has reached too; else the commit index."""
        candidate, self._candidate = self._candidate, self._checkpoints.latest
        if candidate <= self._compared or not self._checkpoints.digest_at(candidate):
            return self._raft.commit
        self._compared = candidate
        return candidate

    def _begin(self, index: Index, now: Millis, effects: Effects) -> Comparison:
        self._next_at = now + COMPARE_MS
        self._comparison = Comparison(index)
        self._checkpoints.want(index, self._host.machine)
        effects.send += [(peer, messages.DigestQuery(index)) for peer in self._raft.peers()]
        return self._comparison

    def _judge(self, comparison: Comparison, now: Millis, effects: Effects) -> None:
        own = self._checkpoints.digest_at(comparison.index)
        if own:
            comparison.digests[self._host.node] = own
        agreed = comparison.agreed(self._raft.membership.voters)
        if own and agreed not in {0, own}:
            self._outvoted(comparison.index, own, agreed, now)
            return
        if agreed:
            self.disputed = False
            self._tell_who_differs(comparison, agreed, effects)
        self._snapshots.held = self.disputed or (comparison.contradictory and not agreed)
        if self._snapshots.unvouched_index and not self._snapshots.held:
            is_settled = own != 0 and (agreed != 0 or not self._awaits_witness(comparison, now))
            self._release(comparison, is_settled, now, effects)

    def _tell_who_differs(self, comparison: Comparison, agreed: int, effects: Effects) -> None:
        for node, digest in comparison.digests.items():
            if digest != agreed and node not in comparison.told:
                comparison.told[node] = None
                self._log.error(
                    "the state of a member differs",
                    member=node, index=comparison.index, digest=digest, majority=agreed,
                )  # fmt: skip
                effects.send.append((node, messages.Rebuild(comparison.index, agreed)))

    def _release(
        self, comparison: Comparison, is_settled: bool, now: Millis, effects: Effects
    ) -> None:
        read_by = now if is_settled else now - WITNESS_PATIENCE_MS
        digests = comparison.digests
        for peer in self._snapshots.release(read_by, now, effects):
            if len(digests) < 2 or self._host.node not in digests:
                self._log.warning(UNVOUCHED, member=peer)

    def _awaits_witness(self, comparison: Comparison, now: Millis) -> bool:
        heard_after = max(-1, now - COMPARE_MS)
        return any(
            self._raft.heard_ms(peer) > heard_after and not self._snapshots.is_owed_one(peer)
            for peer in self.linked
            if peer not in comparison.digests
        )

    def _conclude(self, comparison: Comparison, now: Millis) -> None:
        """Close a comparison. An answer that is only late ends no dispute."""
        if comparison.agreed(self._raft.membership.voters):
            return
        if comparison.contradictory:
            self.disputed = True
            digests = ", ".join(f"{node}: {each}" for node, each in comparison.digests.items())
            self._log.error(
                "the states of members differ, and no majority agrees",
                index=comparison.index, digests=digests,
            )  # fmt: skip
        elif self._host.node in comparison.digests and not self._awaits_witness(comparison, now):
            self.disputed = False
