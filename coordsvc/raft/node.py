"""RaftNode: one node's part in consensus, as its owner sees it.

The owner feeds it inputs (`step`, `propose`, `read`, `persisted`, `wake`, ...), each with the
time, and after a turn takes one `ready()`: everything that is to be written, sent and applied.
"""

from __future__ import annotations

from collections.abc import Sequence

from coordsvc.base.ids import Index, Millis, NodeId, Term
from coordsvc.base.ports import Chance, Logger
from coordsvc.raft import membership as rules
from coordsvc.raft.candidate import Candidate
from coordsvc.raft.core import FOLLOWER, LEADER, Core, RaftSettings, RecoveredRaft, Role
from coordsvc.raft.follower import Follower
from coordsvc.raft.leader import Leader
from coordsvc.raft.membership import Refusal
from coordsvc.raft.messages import (
    AppendReply,
    AppendRequest,
    Entry,
    Heartbeat,
    HeartbeatReply,
    MemberInfo,
    Membership,
    Message,
    SnapshotMeta,
    SnapshotOffer,
    VoteReply,
    VoteRequest,
)
from coordsvc.raft.progress import REPLICATE, UP_MS, PeerView
from coordsvc.raft.ready import Proposed, Ready

__all__ = ["PeerView", "RaftNode", "RaftSettings", "RecoveredRaft", "Refusal", "Role"]

_FROM_LEADER = (AppendRequest, Heartbeat, SnapshotOffer)


class RaftNode:
    """Raft without I/O: not thread-safe, not reentrant, deterministic for its inputs."""

    __slots__ = ("_candidate", "_core", "_fickle", "_follower", "_leader")

    def __init__(
        self,
        node: NodeId,
        settings: RaftSettings,
        recovered: RecoveredRaft,
        *,
        chance: Chance,
        log: Logger,
        now: Millis,
    ) -> None:
        assert 0 < settings.heartbeat_ms < settings.election_ms, settings
        core = Core(node, settings, recovered, chance=chance, log=log, now=now)
        self._core = core
        self._follower = Follower(core)
        self._leader = Leader(core)
        self._fickle: dict[NodeId, None] = {}
        """Who may vote for another sooner than a lease of ours would end."""
        candidate = self._candidate = Candidate(core, self._follower.from_leader)
        core.start({FOLLOWER: self._follower, Role.CANDIDATE: candidate, LEADER: self._leader})

    # What can be seen.

    @property
    def role(self) -> Role:
        """Follower (or learner), candidate or leader."""
        return self._core.role

    @property
    def term(self) -> Term:
        """The current term."""
        return self._core.term

    @property
    def vote(self) -> NodeId | None:
        """Whom this node voted for in this term."""
        return self._core.vote

    @property
    def leader(self) -> NodeId | None:
        """Who leads this term, as far as is known here."""
        return self._core.leader

    @property
    def regime(self) -> tuple[NodeId | None, Term]:
        """Leader and term, as far as is known here."""
        core = self._core
        return core.leader, core.term

    @property
    def membership(self) -> Membership:
        """The membership in force; it may not be committed yet."""
        return self._core.membership

    @property
    def membership_index(self) -> Index:
        """Where in the log the membership in force stands; committed if `commit` is there."""
        return self._core.members.index

    @property
    def committed_membership(self) -> Membership:
        """The latest membership that is known to be decided."""
        return self._core.members.committed(self._core.commit)[1]

    @property
    def committed_membership_index(self) -> Index:
        """Where in the log that one stands."""
        return self._core.members.committed(self._core.commit)[0]

    @property
    def commit(self) -> Index:
        """Everything up to here is decided."""
        return self._core.commit

    @property
    def commit_known(self) -> Index:
        """As `commit`, but also what a leader says is decided and has yet to come here."""
        return max(self._core.commit, self._core.commit_heard)

    @property
    def first_index(self) -> Index:
        """The first entry that `entries` can give."""
        return self._core.log.base_index + 1

    @property
    def durable_index(self) -> Index:
        """The last entry of the log that is on this node's disk."""
        return self._core.log.durable

    @property
    def last_index(self) -> Index:
        """The last entry of the log, committed or not."""
        return self._core.log.last_index

    @property
    def last_stamp_ms(self) -> Millis:
        """The stamp of the last entry."""
        return self._core.log.last_stamp_ms

    @property
    def snapshot(self) -> SnapshotMeta:
        """The newest snapshot this node told us of."""
        return self._core.snapshot

    @property
    def uncommitted_bytes(self) -> int:
        """Bytes of data proposed or received that are not committed."""
        return self._core.log.bytes_between(self._core.commit, self._core.log.last_index)

    def bytes_behind(self, index: Index) -> int:
        """Return the bytes of data behind an entry; of the whole log, if it begins later."""
        log = self._core.log
        return log.bytes_between(max(index, log.base_index), log.last_index)

    @property
    def handing_over(self) -> bool:
        """Whether this leader is handing over and takes no proposals."""
        return self._core.role is LEADER and self._leader.handover is not None

    @property
    def passive(self) -> bool:
        """Whether this node must not take part: it neither hears, campaigns nor leads."""
        return self._core.passive

    @passive.setter
    def passive(self, passive: bool) -> None:
        core = self._core
        core.passive = passive
        if passive and core.role is not FOLLOWER:  # a sole voter would miss nobody
            core.follow(core.term, None)

    def entries(self, first: Index, last: Index) -> list[Entry]:
        """Return the entries `first` .. `last`, which must be in `first_index` .. `last_index`."""
        return self._core.log.slice(first, last)

    def term_at(self, index: Index) -> Term:
        """Return the term at an index in `first_index - 1` .. `last_index`."""
        return self._core.log.term_at(index)

    def membership_at(self, index: Index) -> tuple[Index, Membership]:
        """Return the last membership up to `index`, or else the snapshot's, and where it stands."""
        return self._core.members.nearest(index)

    def snapshot_meta(self, index: Index) -> SnapshotMeta:
        """Describe a snapshot of the state after applying `index`, which is in the log."""
        core = self._core
        assert index <= core.commit, (index, core.commit)
        since, membership = core.members.standing(index)
        log = core.log
        return SnapshotMeta(index, log.term_at(index), membership, log.stamp_at(index), since)

    def peers(self) -> dict[NodeId, PeerView]:
        """Return what this leader knows of each follower; nothing if it does not lead."""
        return {peer: each.view(self._core.log) for peer, each in self._leader.followers.items()}

    def heard_ms(self, peer: NodeId) -> Millis:
        """Return when this leader last had an answer of a follower; -1 if it is none."""
        progress = self._leader.followers.get(peer)
        return -1 if progress is None else progress.heard_ms

    def is_taking(self, peer: NodeId, now: Millis) -> bool:
        """Tell whether a follower has just said that something large of ours is still arriving."""
        progress = self._leader.followers.get(peer)
        return progress is not None and progress.taking_ms > max(-1, now - UP_MS)

    def followers_at(self, *, heard_since: Millis) -> dict[NodeId, Index]:
        """Return behind which entry each follower needs the log, of those that have answered."""
        return {
            peer: each.match if each.flow is REPLICATE else each.next - 1
            for peer, each in self._leader.followers.items()
            if each.heard_ms >= heard_since
        }

    def leader_lease_until(self) -> Millis:
        """Return until when reads may be served at `commit` without a round: 0 if never."""
        core = self._core
        if self._fickle and any(rules.is_voter(core.membership, each) for each in self._fickle):
            return 0
        return self._leader.lease_until() if core.role is LEADER else 0

    @property
    def sticky_ms(self) -> Millis:
        """For how long this node keeps to a leader that it has heard: what a lease may count on."""
        return self._core.settings.sticky_ms

    def quorum_owes_from(self, now: Millis) -> Millis:
        """Return since when this leader may be one no longer: no quorum answers. -1: one does."""
        self._core.now = now
        return self._leader.owed_from() if self._core.role is LEADER else -1

    # Messages.

    def step(self, sender: NodeId, message: Message, now: Millis) -> None:
        """Take a message in. What is stale, unknown or impossible changes nothing."""
        core = self._core
        core.now = now
        if core.passive:
            return
        if type(message) is VoteRequest:
            self._follower.answer_vote(sender, message)
            self._candidate.meet_rival(sender, message)
            return
        if message.term != core.term and not self._settle_term(sender, message):
            return
        handler = core.actor.handlers.get(type(message))
        if handler is not None:
            handler(sender, message)

    def part_came(self, peer: NodeId, now: Millis) -> None:
        """Note that a part of a message of `peer` has come, and more of it is on its way.

        Large appends may take longer than an election timeout, and all else waits behind them.
        """
        core = self._core
        core.now = now
        if core.role is LEADER:
            self._leader.part_came(peer)
        elif peer == core.leader and not core.passive:
            self._follower.part_came(peer)

    def _settle_term(self, sender: NodeId, message: Message) -> bool:
        """Bring the terms of message and node together; False: the message is done with."""
        core = self._core
        if type(message) is VoteReply and message.pre and message.granted:
            return message.term == core.term + 1
        if message.term < core.term:
            if isinstance(message, _FROM_LEADER):
                self._answer_old_leader(sender, message)
            return False
        known = sender in rules.members_of(core.membership)
        if not known and not isinstance(message, _FROM_LEADER):
            return False  # A node that was removed must not end our leader's term.
        core.follow(message.term, sender if isinstance(message, _FROM_LEADER) else None)
        return True

    def _answer_old_leader(self, sender: NodeId, message: Message) -> None:
        """Tell a leader of an older term that it is over.

        Silence could keep us apart for ever, as votes are refused for the sake of that leader.
        """
        core = self._core
        if isinstance(message, Heartbeat):
            core.out.send_now.append((sender, HeartbeatReply(core.term, 0)))
        else:
            core.out.send_after_sync.append((sender, AppendReply(core.term, False, 0)))

    # What the owner wants.

    def propose(self, commands: Sequence[bytes], stamp_ms: Millis, now: Millis) -> Proposed | None:
        """Append a batch of commands, all stamped with the later of `stamp_ms` and the last stamp.

        None: this node does not lead, or is handing over; nothing was appended.
        """
        core = self._core
        core.now = now
        if core.role is not LEADER or not commands:
            return None
        return self._leader.propose(commands, stamp_ms)

    def propose_membership(
        self,
        *,
        voters: Sequence[NodeId],
        learners: Sequence[NodeId],
        infos: Sequence[MemberInfo] | None = None,
        stamp_ms: Millis,
        now: Millis,
    ) -> Proposed | Refusal:
        """Begin to change who votes and who learns, or say why not.

        A change of voters passes through a joint membership, which the leader leaves by itself
        when it is committed: watch `membership` until `voters_old` is empty. Without `infos`
        what is known of the members stays.
        """
        self._core.now = now
        if self._core.role is not LEADER:
            return Refusal.NOT_LEADER
        return self._leader.propose_membership(voters, learners, infos, stamp_ms)

    def read(self, token: int, now: Millis) -> None:
        """Ask for a linearizable read; it comes back in `Ready.reads` or `Ready.reads_failed`."""
        core = self._core
        core.now = now
        if core.role is LEADER:
            self._leader.read(token)
        else:
            core.out.reads_failed.append(token)

    def transfer_to(self, node: NodeId, now: Millis) -> bool:
        """Hand leadership to a voter; False: impossible.

        It has an election timeout to catch up, and another to be elected.
        """
        self._core.now = now
        return self._core.role is LEADER and self._leader.transfer_to(node)

    def hasten(self, peer: NodeId, now: Millis) -> None:
        """Tell this follower of commits at once, for a while: its clients wait for answers."""
        self._core.now = now
        self._leader.hasten(peer)

    # What happened.

    def persisted(self, index: Index, term: Term, now: Millis) -> None:
        """Note that the write that ended with (index, term), and all before it, are on disk."""
        core = self._core
        core.now = now
        core.log.persisted(index, term)
        if core.role is LEADER:
            self._leader.persisted()

    def vote_persisted(self, term: Term, now: Millis) -> None:
        """Note that the hard state with this node's vote in `term` is on disk."""
        self._core.now = now
        self._core.vote_persisted(term)

    def snapshot_sent(self, peer: NodeId, index: Index, ok: bool, now: Millis) -> None:
        """Note that a snapshot up to `index` was delivered to `peer`, or could not be."""
        self._core.now = now
        self._leader.snapshot_sent(peer, index, ok=ok)

    def restored(self, meta: SnapshotMeta, now: Millis) -> bool:
        """Note that a snapshot from the leader is on disk.

        True: it took the place of the whole log; the state must be taken from it, and the log
        on disk begins again behind it. False: the log has that entry already and was kept.
        """
        self._core.now = now
        return self._follower.restored(meta)

    def compact(self, meta: SnapshotMeta, through: Index | None = None) -> None:
        """Forget the entries up to `through`, as our own snapshot `meta` is on disk.

        By default all that it covers are forgotten.
        """
        core = self._core
        through = meta.index if through is None else through
        assert through <= meta.index <= core.commit, (through, meta.index, core.commit)
        if meta.index > core.snapshot.index:
            core.snapshot = meta
        for each in self._leader.followers.values():
            each.owed_stamp_ms = each.stamp_owed(core.log)
        core.log.compact(through)
        core.members.compact(core.log.base_index)

    def link_lost(self, peer: NodeId, now: Millis) -> None:
        """Note that the connection to `peer` closed."""
        core = self._core
        core.now = now
        if core.role is LEADER:
            self._leader.link_lost(peer)
        elif core.role is FOLLOWER:
            self._follower.link_lost(peer)

    def told_sticky(self, peer: NodeId, sticky_ms: Millis) -> None:
        """Note the `sticky_ms` of another: they differ while nodes get new settings in turn."""
        if sticky_ms < self.sticky_ms:
            self._fickle[peer] = None
        else:
            self._fickle.pop(peer, None)

    def link_made(self, peer: NodeId, now: Millis) -> None:
        """Note that a connection to `peer` is open."""
        core = self._core
        core.now = now
        if core.role is LEADER:
            self._leader.link_made(peer)
        else:
            self._follower.link_made()

    def trim(self, through: Index, *, entries: int, size: int) -> None:
        """Forget entries that nobody here needs: a restart reads them from disk.

        They are applied up to `through`, durable, and, if this node leads, everybody has them.
        So many of the latest are kept, for a follower that loses its memory or its leader. Who
        needs earlier ones gets a snapshot, and if the newest does not reach `first_index`, the
        owner has to take one first. To be called regularly: it also frees what was forgotten.
        """
        core = self._core
        core.log.free_some()
        through = min(through, core.log.durable)
        if core.role is LEADER:
            through = min([through, *(p.match for p in self._leader.followers.values())])
        if through > core.log.base_index:
            core.log.compact(core.log.base_to_keep(through, entries=entries, size=size))
            core.members.compact(core.log.base_index)

    # Time and results.

    def wake(self, now: Millis) -> None:
        """Do what is due. Harmless when nothing is."""
        self._core.now = now
        self._core.actor.wake()

    def stood_still(self, now: Millis) -> None:
        """Note that this process goes on after a pause."""
        self._core.now = now
        self._follower.stood_still()

    def deadline(self) -> Millis:
        """Return when `wake` is to be called next; changes with every other call."""
        return self._core.actor.deadline()

    def take_replies(self) -> list[tuple[NodeId, Message]]:
        """Return what may leave before the next Ready, which then is without it."""
        out = self._core.out
        replies = out.send_now
        if replies:
            out.send_now = []
        return replies

    @property
    def is_quiet(self) -> bool:
        """Whether `ready` has nothing to return, and the deadline is no earlier than before it.

        It costs less than to ask for a Ready. A candidate's deadline moves with what it hears.
        """
        core = self._core
        if core.role is LEADER:
            return core.is_quiet and self._leader.is_quiet
        return core.role is FOLLOWER and core.is_quiet

    def ready(self) -> Ready:
        """Return everything that came of the inputs since the last call."""
        if self._core.role is LEADER:
            self._leader.flush()
        return self._core.take_ready()
