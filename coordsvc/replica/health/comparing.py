"""The leader compares the members' digests: every two seconds, and before a snapshot leaves.

A copy of a wrong state would vote for it ever after, and could outvote the sound ones. So a
snapshot waits for its witnesses: the members that are in touch and need none themselves. A digest
sums all that was applied, so whoever agrees at a later index vouches for the snapshot too.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable
from typing import Final

from coordsvc.base.ids import Index, Millis, NodeId
from coordsvc.base.ports import Logger
from coordsvc.raft.node import RaftNode
from coordsvc.replica import messages
from coordsvc.replica.effects import Effects
from coordsvc.replica.health.checkpoints import Checkpoints, Comparison
from coordsvc.replica.health.dissent import Dissent
from coordsvc.replica.ports import Stateful
from coordsvc.replica.snapshots.traffic import SnapshotTraffic

COMPARE_MS: Final = 2_000
WITNESS_PATIENCE_MS: Final = 5_000
"""So long a snapshot waits for a witness that does not answer: a quorum may depend on it."""
GRACE_MS: Final = 500
"""And so long for one that knows no digest, or has not followed this leader yet."""
UNVOUCHED: Final = "a snapshot is sent that nobody has vouched for"


class Comparing:
    """Rounds of comparisons, while this member leads."""

    def __init__(
        self,
        host: Stateful,
        raft: RaftNode,
        checkpoints: Checkpoints,
        snapshots: SnapshotTraffic,
        *,
        linked: Container[NodeId],
        outvoted: Callable[[Index, int, int, Millis], None],
        log: Logger,
    ) -> None:
        """Prepare; `outvoted` is told the index, our digest, that of the majority, and when."""
        self.disputed = False
        """Whether members differ and no majority says who is right."""
        self.look_at: Millis = 0
        """When `go_on` has something to do, unless an answer or a snapshot comes before."""
        self._host = host
        self._raft = raft
        self._checkpoints = checkpoints
        self._snapshots = snapshots
        self._outvoted = outvoted
        self._log = log
        self._linked = linked
        self._dissent = Dissent()
        self._round: list[Comparison] = []
        """The last is at the commit index. One before it is at a checkpoint, which also a member
        knows that is late, or has an older program."""
        self._is_early = False
        """Whether it began before this term's first commit: others may have been further."""
        self._candidate: Index = 0
        self._compared: Index = 0
        self._began_at: Millis = 0
        self._next_at: Millis = 0

    def break_off(self) -> None:
        """End the round: leadership has changed. Who has contradicted is remembered."""
        self._round = []
        self._candidate = self.look_at = 0
        self.disputed = self._snapshots.held = False

    def forget(self) -> None:
        """Forget all that was said of a state that is no more."""
        self.break_off()
        self._dissent = Dissent()

    def link_made(self, peer: NodeId, effects: Effects) -> None:
        """Ask a member that may have missed the question."""
        if self._raft.heard_ms(peer) >= 0:
            self._ask([peer], effects)

    def on_reply(self, peer: NodeId, message: messages.DigestReply) -> None:
        """Note the digest of another member; `go_on` acts on it."""
        for comparison in self._round:
            if comparison.index == message.index:
                comparison.answered[peer] = None
                if message.digest:
                    comparison.digests[peer] = message.digest

    def go_on(self, now: Millis, effects: Effects) -> None:
        """Begin a round if one is due or a snapshot needs it; act on what is known."""
        needed = self._snapshots.unvouched_index
        if self._is_over(needed, now):
            self._conclude(now)
            self._begin(needed, now)
        if now >= self._next_at:
            self._next_at = now + COMPARE_MS
            self._ask(self._raft.peers(), effects)
        for comparison in self._round:
            if not self._judge(comparison, now, effects):
                return
        self._snapshots.held = bool(self._dissent.by)
        self.disputed &= self._snapshots.held
        latest = self._round[-1]
        if needed and not self._snapshots.held:
            self._release(latest, now, effects)
        self.look_at = now if needed or self._host.node not in latest.digests else self._next_at

    # Rounds.

    def _is_over(self, needed: Index, now: Millis) -> bool:
        if not self._round:
            return True
        latest = self._round[-1]
        if needed:
            if latest.index < (self._raft.commit if self._is_early else needed):
                return True
            if any(peer not in latest.answered for peer in self._witnesses(now)):
                return now >= self._began_at + WITNESS_PATIENCE_MS
        return now >= self._next_at

    def _begin(self, needed: Index, now: Millis) -> None:
        raft, checkpoints = self._raft, self._checkpoints
        self._began_at = self._next_at = now
        self._is_early = raft.term_at(raft.commit) != raft.term
        self._round = [Comparison(raft.commit)]
        checkpoints.want(raft.commit, self._host.machine)
        # Late members too have reached that of a round ago; a snapshot wants the newest.
        checkpoint = checkpoints.latest if needed else self._candidate
        self._candidate = checkpoints.latest
        is_news = needed or self._dissent.by or checkpoint > self._compared
        if is_news and 0 < checkpoint < raft.commit:
            self._compared = checkpoint
            self._round.insert(0, Comparison(checkpoint))

    def _ask(self, peers: Iterable[NodeId], effects: Effects) -> None:
        queries = [messages.DigestQuery(each.index) for each in self._round]
        effects.send += [(peer, query) for peer in peers for query in queries]

    def _conclude(self, now: Millis) -> None:
        if self._dissent.by:
            self._dissent.expire(self._raft.peers(), now)
        if self._dissent.by and self._round:
            self.disputed = True
            latest = self._round[-1]
            digests = ", ".join(f"{node}: {each}" for node, each in latest.digests.items())
            self._log.error(
                "the states of members differ, and no majority agrees",
                contradicted_by=", ".join(self._dissent.by), index=latest.index, digests=digests,
            )  # fmt: skip

    # Verdicts.

    def _judge(self, comparison: Comparison, now: Millis, effects: Effects) -> bool:
        """Act on the digests so far; False if they show that this member's state is wrong."""
        own = self._checkpoints.digest_at(comparison.index)
        if not own:
            return True
        comparison.digests[self._host.node] = own
        agreed = self._agreed(comparison)
        if agreed == own:
            self._tell_who_differs(comparison, agreed, effects)
        elif agreed:
            self._outvoted(comparison.index, own, agreed, now)
            return False
        self._dissent.take(comparison, own, now, upheld=agreed == own)
        return True

    def _agreed(self, comparison: Comparison) -> int:
        members = self._raft.membership
        agreed = comparison.agreed(members.voters)
        return (
            0 if members.voters_old and comparison.agreed(members.voters_old) != agreed else agreed
        )

    def _tell_who_differs(self, comparison: Comparison, agreed: int, effects: Effects) -> None:
        for node, digest in comparison.digests.items():
            if digest != agreed and node not in comparison.told:
                comparison.told[node] = None
                self._log.error(
                    "the state of a member differs",
                    member=node, index=comparison.index, digest=digest, majority=agreed,
                )  # fmt: skip
                effects.send.append((node, messages.Rebuild(comparison.index, agreed)))

    # Snapshots.

    def _release(self, comparison: Comparison, now: Millis, effects: Effects) -> None:
        digests = comparison.digests
        read_by = now - self._patience_ms(comparison, now)
        for peer in self._snapshots.release(read_by, now, effects):
            if len(digests) < 2 or self._host.node not in digests:
                self._log.warning(UNVOUCHED, member=peer)

    def _patience_ms(self, comparison: Comparison, now: Millis) -> Millis:
        """Return how long a snapshot that nobody contradicts is to wait, as things stand."""
        if self._host.node not in comparison.digests:
            return WITNESS_PATIENCE_MS
        missing = [peer for peer in self._witnesses(now) if peer not in comparison.digests]
        if not missing or self._agreed(comparison):
            return 0
        return (
            GRACE_MS
            if all(peer in comparison.answered for peer in missing)
            else WITNESS_PATIENCE_MS
        )

    def _witnesses(self, now: Millis) -> list[NodeId]:
        return [
            peer
            for peer, view in self._raft.peers().items()
            if peer in self._linked
            and now - view.heard_ms < (COMPARE_MS if view.match else GRACE_MS)
            and not self._snapshots.is_owed_one(peer)
        ]
