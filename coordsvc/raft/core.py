"""The state that all roles share: term, vote, log, members, outbox; how roles change."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from enum import Enum
from typing import Final, Protocol, TypeAlias, TypeVar, cast

from coordsvc.base.ids import Index, Millis, NodeId, Term
from coordsvc.base.ports import Chance, Logger
from coordsvc.raft import membership as rules
from coordsvc.raft.log import RaftLog
from coordsvc.raft.membership import Members, Origin
from coordsvc.raft.messages import COMMAND, Entry, HardState, Membership, Message, SnapshotMeta
from coordsvc.raft.ready import NOTHING, Ready

NEVER: Final[Millis] = 2**61  # from 2**62 on, compiled code would make an object of it
LINK_LOST_DELAY_MS_MAX: Final = 150  # spread, so that not all followers campaign at once
SLOW_VOTE_ELECTIONS_MAX: Final = 3
"""For so many election timeouts at most are others' disks waited for: ours may have stalled."""

M = TypeVar("M")
Handler: TypeAlias = Callable[[NodeId, Message], None]
Handlers: TypeAlias = dict[type[Message], Handler]


def handles(kind: type[M], method: Callable[[NodeId, M], None]) -> Handlers:
    """Return the row of a dispatch table that sends messages of `kind` to `method`."""
    return {cast("type[Message]", kind): cast("Handler", method)}


class Role(Enum):
    """What a node is in its term. A learner is a follower that never campaigns."""

    FOLLOWER = "follower"
    CANDIDATE = "candidate"
    LEADER = "leader"


# For what is asked in each turn: Python 3.11 takes five times as long to find them in their class.
FOLLOWER: Final = Role.FOLLOWER
LEADER: Final = Role.LEADER


@dataclass(frozen=True, slots=True)
class RaftSettings:
    """How patient a node is. The same on all nodes of a cluster, but while that is changed."""

    heartbeat_ms: Millis = 100
    election_ms: Millis = 1_000
    """A follower waits for a sign of its leader for one to one and a half of these."""
    commit_news_ms: Millis = 0
    """A commit that no append carries to a follower is told so much later. Under load the next
    append comes first, which saves a message to each follower for every batch."""
    lease_reads: bool = False
    """Trust clocks to drift no more than `lease_drift_percent` apart. Followers then keep to a
    leader for `election_ms` even when its link breaks or they restart, or a lease would lie."""
    lease_drift_percent: int = 10

    @property
    def sticky_ms(self) -> Millis:
        """For how long after a sign of its leader a node votes for no other, come what may."""
        return self.election_ms if self.lease_reads else 0


@dataclass(frozen=True, slots=True)
class RecoveredRaft:
    """What was found on disk: the newest snapshot and the entries after it.

    On a fresh node the snapshot has index 0 and the membership of the bootstrap (an empty one
    on a node that is to be added to a running cluster).
    """

    hard_state: HardState
    snapshot: SnapshotMeta
    entries: list[Entry]
    origin: Origin = field(default_factory=Origin)


class Actor(Protocol):
    """One role's behaviour. There is one object per role; it is used again and again."""

    handlers: Handlers
    """What it does with each message of its own term. Others are ignored."""

    def enter(self) -> None:
        """Take the role up."""

    def depart(self) -> None:
        """Lay the role down."""

    def wake(self) -> None:
        """Do what is due at `core.now`."""

    def deadline(self) -> Millis:
        """Return when to wake it next."""


class Core:
    """One node's Raft state. Roles change it; RaftNode is its face.

    Invariants: base <= commit <= last of the log; term never falls; vote changes only from None
    within a term; commit never falls.
    """

    __slots__ = (
        "_actors",
        "_patience_ms",
        "_shown_leadership",
        "_shown_membership",
        "_voted_at",
        "_votes_due",
        "actor",
        "chance",
        "commit",
        "commit_heard",
        "election_deadline",
        "leader",
        "log",
        "logger",
        "me",
        "members",
        "now",
        "origin",
        "out",
        "passive",
        "role",
        "settings",
        "snapshot",
        "sticky_until",
        "term",
        "transferring",
        "vote",
        "vote_unsynced",
    )

    def __init__(
        self,
        me: NodeId,
        settings: RaftSettings,
        recovered: RecoveredRaft,
        *,
        chance: Chance,
        log: Logger,
        now: Millis,
    ) -> None:
        snapshot = recovered.snapshot
        self.me = me
        self.origin = recovered.origin
        self.settings = settings
        self.chance = chance
        self.logger = log
        self.now = now
        """The time of the latest input."""
        self.term: Term = recovered.hard_state.term
        self.vote: NodeId | None = recovered.hard_state.vote
        self.leader: NodeId | None = None
        self.snapshot = snapshot
        """The newest snapshot on this disk."""
        self.log = RaftLog(snapshot.index, snapshot.term, snapshot.stamp_ms, recovered.entries)
        self.commit: Index = snapshot.index
        self.commit_heard: Index = 0
        """That of the leader by its last append, which may lie behind the end of this log."""
        self.members = Members(snapshot.members_since, snapshot.membership)
        self._note_memberships(snapshot.index + 1, recovered.entries)
        self.out = Ready()
        self.role = Role.FOLLOWER
        self._shown_leadership: tuple[NodeId | None, Term, Role] = (None, self.term, self.role)
        self._shown_membership = self.members.current
        self.passive = False
        """The owner knows that this node must not take part: it neither hears nor campaigns."""
        self.transferring = False
        """The leader asked us to campaign; it must not be a reason against us."""
        # Also in term 0: a heartbeat may have been answered before its term was on disk.
        self.sticky_until: Millis = now + settings.sticky_ms
        """Until then votes are refused, because a leader lives (thesis 4.2.3)."""
        self.election_deadline: Millis = NEVER
        self._patience_ms: Millis = settings.election_ms
        """How long this follower waits for a sign of its leader: until the next election."""
        self.vote_unsynced = False
        """Our vote in an election that is open is not on disk. Meanwhile no campaign begins."""
        self._voted_at: Millis = 0
        self._votes_due: Millis = 0
        """When the others' votes will be on their disks, if these are as slow as ours."""

    @property
    def membership(self) -> Membership:
        """The membership in force."""
        return self.members.current

    def start(self, actors: dict[Role, Actor]) -> None:
        """Begin as a follower. A sole voter waits only for the lease of a leader that has left."""
        self._actors = actors
        self.actor = actors[Role.FOLLOWER]
        self.actor.enter()
        if rules.is_sole_voter(self.membership, self.me):
            self.election_deadline = self.sticky_until

    # Time.

    def reset_election_timer(self) -> None:
        """Be patient again, for a time that differs from the others' (thesis 3.4).

        By up to a half: a vote takes milliseconds, and whoever asks second holds back.
        """
        patience = self.settings.election_ms
        self._patience_ms = self.chance.randrange(patience, patience + patience // 2)
        self.election_deadline = self.now + self._patience_ms

    def vote_persisted(self, term: Term) -> None:
        """Begin to wait for what comes of a vote: only now do the others hear of it."""
        if term != self.term or not self.vote_unsynced:
            return
        self.vote_unsynced = False
        slowest_ms = SLOW_VOTE_ELECTIONS_MAX * self.settings.election_ms
        self._votes_due = self.now + min(self.now - self._voted_at, slowest_ms)
        patience_ms = min(self.election_deadline - self._voted_at, self._patience_ms)
        self.election_deadline = self._votes_due + patience_ms

    def awaits_votes(self) -> bool:
        """Tell whether votes of this term wait for disks: a new election would void them."""
        return self.vote_unsynced or self.now < self._votes_due

    def retry_soon(self) -> None:
        """Be less patient after a vote was refused.

        Either somebody else wins, and we hear of it at once, or the vote is split, and waiting
        long only keeps the cluster without a leader.
        """
        patience = self.settings.election_ms
        soon = self.now + self.chance.randrange(patience // 10, patience // 2)
        self.election_deadline = min(self.election_deadline, soon)

    def hold_back(self) -> None:
        """Let another campaign that is about to ask for votes go first: two at once split them."""
        pause = self.settings.heartbeat_ms
        self.election_deadline = max(self.election_deadline, self.now + pause)

    def leader_spoke(self) -> None:
        """Note a sign of the leader's life. The dice are thrown anew when it matters."""
        self.sticky_until = self.now + self.settings.election_ms
        self.election_deadline = self.now + self._patience_ms

    def leader_lives(self) -> bool:
        """Tell whether to refuse votes for the sake of a leader (thesis 4.2.3, 9.6)."""
        return self.role is Role.LEADER or self.now < self.sticky_until

    # Roles and terms.

    def may_campaign(self) -> bool:
        """Tell whether this node may stand for election.

        So may one that the newest membership leaves out, until that is known to be committed:
        its log may be the only one that can finish the change (thesis 4.2.2). Whose folder it has
        does not matter then: it needs a majority of the new voters, and is none of them.
        """
        members, me = self.members, self.me
        if self.passive:
            return False
        if me in members.current.voters:
            return self.origin.is_meant_by(members.current, me)
        return me in members.current.voters_old or (
            members.index > self.commit and rules.is_voter(members.at(members.index - 1), me)
        )

    def follow(self, term: Term, leader: NodeId | None) -> None:
        """Be a follower in `term`, which is this or a later one."""
        self.enter_term(term)
        self.leader = leader
        self.vote_unsynced, self._votes_due = False, 0  # the election is over
        if self.role is not Role.FOLLOWER:
            self.become(Role.FOLLOWER)

    def enter_term(self, term: Term) -> None:
        """Go on to `term`, if it is later than ours."""
        assert term >= self.term, (term, self.term)
        if term > self.term:
            self.term = term
            self.vote = None
            self._promise()

    def vote_for(self, candidate: NodeId) -> None:
        """Give this term's one vote."""
        assert self.vote in {None, candidate}, (self.vote, candidate)
        if self.vote is None:
            self.vote_unsynced, self._voted_at = True, self.now
        self.vote = candidate
        self._promise()

    def become(self, role: Role) -> None:
        """Change the role."""
        self.actor.depart()
        self.role = role
        self.actor = self._actors[role]
        self.actor.enter()
        self.logger.debug("raft.role", role=role.value, term=self.term, leader=self.leader)

    def _promise(self) -> None:
        self.out.hard_state = HardState(self.term, self.vote)

    # Log, commit and membership.

    def append(self, entry: Entry) -> Index:
        """Append one entry as the leader; return its index."""
        self.log.append([entry])
        self._note_memberships(self.log.last_index, [entry])
        return self.log.last_index

    def accept(self, base: Index, entries: list[Entry]) -> None:
        """Append what the leader sent behind `base`, which matches.

        A suffix of ours that contradicts it goes; nothing else does (thesis 3.5).
        """
        log = self.log
        known = log.first_conflict(base, entries) if base < log.last_index else 0
        if known == len(entries):
            return
        first = base + known + 1
        if first <= log.last_index:
            assert first > self.commit, f"{first} is committed: {self.commit}"
            log.truncate(first)
            self.members.truncate(first)
        fresh = entries[known:] if known else entries
        log.append(fresh)
        self._note_memberships(first, fresh)

    def _note_memberships(self, first: Index, entries: list[Entry]) -> None:
        for offset, entry in enumerate(entries):
            if entry[1] != COMMAND and rules.is_membership(entry):
                self.members.append(first + offset, rules.decode(entry[3]))

    def commit_to(self, index: Index) -> None:
        """Commit up to `index`, if that is news."""
        if index > self.commit:
            assert index <= self.log.last_index, (index, self.log.last_index)
            if self.commit < self.members.index <= index:
                self.out.membership_changed = True
            self.commit = index
            self.out.commit = index

    # Outbox.

    @property
    def is_quiet(self) -> bool:
        """Whether there is nothing to take."""
        out = self.out
        return (
            not (out.commit or out.send_now or out.send_after_sync or out.reads)
            and not (out.hard_state or out.reads_failed or out.snapshot_to)
            and not out.membership_changed
            and self.log.handed == self.log.last_index
            and self.members.current is self._shown_membership
            and (self.leader, self.term, self.role) == self._shown_leadership
        )

    def take_ready(self) -> Ready:
        """Return what is to be done, and begin anew."""
        out, log = self.out, self.log
        if log.handed < log.last_index:
            out.first_index, out.entries = log.hand_over()
        leadership = (self.leader, self.term, self.role)
        if leadership != self._shown_leadership:
            self._shown_leadership = leadership
            out.leadership_changed = True
        if self.members.current is not self._shown_membership:
            self._shown_membership = self.members.current
            out.membership_changed = True
        if not (out.commit or out.entries or out):  # nearly always one of these, without a call
            return NOTHING
        self.out = Ready()
        return out
