"""A follower: accepts entries and snapshots, gives its vote, campaigns when its leader is gone."""

from __future__ import annotations

from coordsvc.base.errors import CorruptData
from coordsvc.base.ids import Index, Millis, NodeId
from coordsvc.raft.core import LINK_LOST_DELAY_MS_MAX, NEVER, Core, Handlers, Role, handles
from coordsvc.raft.messages import (
    AppendReply,
    AppendRequest,
    Entry,
    Heartbeat,
    HeartbeatReply,
    SnapshotMeta,
    SnapshotOffer,
    TimeoutNow,
    VoteReply,
    VoteRequest,
)


class Follower:
    """The passive role, and what every role does when another node leads or wants to."""

    def __init__(self, core: Core) -> None:
        self._core = core
        self._sign_at: Millis = 0
        """When to give the leader the next sign of life while it is sending something large."""
        self._has_warned = False
        self._stale_until: Millis = 0
        """What is read until then has waited through a pause of this process."""
        self._held_until: Millis = 0
        self.from_leader: Handlers = {
            **handles(AppendRequest, self.receive_append),
            **handles(Heartbeat, self.receive_heartbeat),
            **handles(SnapshotOffer, self.receive_offer),
        }
        """What only the leader of a term says; a candidate that hears it gives up."""
        self.handlers: Handlers = {
            **self.from_leader,
            **handles(TimeoutNow, self.receive_timeout_now),
        }

    def enter(self) -> None:
        """Wait for a leader."""
        self._core.reset_election_timer()

    def depart(self) -> None:
        """Nothing to lay down."""

    def deadline(self) -> Millis:
        """Return when patience ends; never for one that has neither a leader nor a vote."""
        core = self._core
        waits = core.leader is not None or (not core.vote_unsynced and core.may_campaign())
        return core.election_deadline if waits else NEVER

    def wake(self) -> None:
        """Campaign if the leader was silent for too long; without a vote only forget it.

        Else a learner that is cut off, or who was removed, would keep its clients for ever.
        """
        core = self._core
        if core.now < self.deadline():
            return
        if core.may_campaign():
            core.become(Role.CANDIDATE)
        else:
            core.leader = None

    def stood_still(self) -> None:
        """Give the leader the time of a heartbeat to speak, once: it may have stood still too."""
        core = self._core
        self._stale_until = core.now + core.settings.heartbeat_ms
        if core.election_deadline != self._held_until:
            core.hold_back()
            self._held_until = core.election_deadline

    def link_lost(self, peer: NodeId) -> None:
        """Doubt a leader whose link closed: ask soon whether the others lost it too."""
        core = self._core
        if peer == core.leader and not core.settings.lease_reads:
            core.sticky_until = core.now
            delay = core.chance.randrange(0, LINK_LOST_DELAY_MS_MAX + 1)
            core.election_deadline = min(core.election_deadline, core.now + delay)

    def link_made(self) -> None:
        """Have an election soon where nobody leads: after a start, or when a partition heals.

        A leader that lives makes itself known over its new link before that.
        """
        if self._core.leader is None:
            self._campaign_soon()

    def _campaign_soon(self) -> None:
        core = self._core
        pause = core.settings.heartbeat_ms
        soon = core.now + core.chance.randrange(pause // 10, pause)
        if core.settings.lease_reads:
            soon = max(soon, core.sticky_until)  # our own vote is one that a lease counts on
        core.election_deadline = min(core.election_deadline, soon)

    # Votes.

    def answer_vote(self, sender: NodeId, request: VoteRequest) -> None:
        """Answer a request for a vote, or for the prospect of one, in any role.

        Also from a node that is not in the membership known here: that may be out of date
        (thesis 4.1). A live leader is stood by, unless it asked for the election itself.
        """
        core = self._core
        if core.leader_lives() and not request.transfer and request.term >= core.term:
            if request.pre:
                core.out.send_now.append((sender, VoteReply(core.term, True, False)))
            return
        if request.pre:
            if core.awaits_votes():
                return  # Not a refusal: who asks may be the one that these votes elect.
            granted = self._would_vote(sender, request)
            if granted:
                core.hold_back()
            elif request.term > core.term:
                # Only its log is short. It has no leader either, and would vote for us, also if
                # it has refused a moment ago, before it knew.
                self._campaign_soon()
            term = request.term if granted else core.term
            core.out.send_now.append((sender, VoteReply(term, True, granted)))
            return
        if request.term > core.term:
            core.follow(request.term, None)
        granted = self._would_vote(sender, request)
        if granted:
            core.vote_for(sender)
            core.reset_election_timer()
        core.out.send_after_sync.append((sender, VoteReply(core.term, False, granted)))

    def _would_vote(self, sender: NodeId, request: VoteRequest) -> bool:
        core = self._core
        if request.term < core.term:
            return False
        if not core.log.last_index and not self._may_vote_while_empty(request):
            self._withhold(sender, "this node is empty")
            return False
        if not core.origin.has_arrived(core.members, core.me):
            self._withhold(sender, "the log of this node ends before it was taken in")
            return False
        if request.term == core.term and (core.leader or core.vote or sender) != sender:
            return False
        return (request.last_term, request.last_index) >= (core.log.last_term, core.log.last_index)

    def _may_vote_while_empty(self, request: VoteRequest) -> bool:
        """Tell whether a node without any entry may vote: it may be one that has lost its folder.

        The others find that out by its number, unless they have not heard of the old one. So it
        only helps to begin a cluster. Of an even number of voters two majorities share more than
        one, and there a half that is still empty could not do without the other.
        """
        core = self._core
        if not core.origin.identity:
            return True
        is_odd = len(core.membership.voters) % 2
        return not (is_odd and request.last_index)

    def _withhold(self, sender: NodeId, reason: str) -> None:
        """Say once why there is no vote from here."""
        if not self._has_warned:
            self._has_warned = True
            text = f"{reason}: it votes once a leader has been elected without it"
            self._core.logger.warning(text, candidate=sender)

    # What a leader says.

    def receive_append(self, sender: NodeId, request: AppendRequest) -> None:
        """Append if the base matches; say so when it is on disk."""
        core = self._core
        if not self._recognise(sender):
            return
        base, entries = request.base_index, request.entries
        if entries and entries[-1][0] > request.term:
            core.logger.error("raft.append_from_the_future", sender=sender, term=request.term)
            return
        core.commit_heard = request.commit
        last = base + len(entries)
        if base < core.commit:  # What is committed is the same everywhere.
            self._require_same_past(sender, entries[: core.commit - base])
            entries = entries[core.commit - base :]
            base = core.commit
            last = max(last, base)
        elif not core.log.has(base, request.base_term):
            self._reject(sender, base, request)
            return
        core.accept(base, entries)
        self._acknowledge(sender, last)
        core.commit_to(min(request.commit, last))

    def _require_same_past(self, sender: NodeId, known: list[Entry]) -> None:
        """Stop if a leader has later entries where this node has committed ones (thesis 3.6).

        To acknowledge them would count this node as having what it has not.
        """
        core = self._core
        if known and known[-1][0] > core.log.term_at(core.commit):
            raise CorruptData(
                f"the leader {sender} has not all that is committed here, up to {core.commit}. If"
                " the nodes were restored from different backups, restore all from one. If the"
                " log of another was cut by a repair, this node gives up the same at its next start"
            )

    def _reject(self, sender: NodeId, base: Index, request: AppendRequest) -> None:
        core = self._core
        hint_index, hint_term = core.log.latest_agreement(base, request.base_term)
        reply = AppendReply(core.term, False, base, hint_index, hint_term)
        core.out.send_after_sync.append((sender, reply))

    def _acknowledge(self, sender: NodeId, last: Index) -> None:
        """Acknowledge up to `last`; one acknowledgement stands for all those before it.

        But not for those of an earlier term: what they spoke of may be gone since.
        """
        core, pending = self._core, self._core.out.send_after_sync
        if pending:
            receiver, before = pending[-1]
            same = receiver == sender and before.term == core.term
            if same and type(before) is AppendReply and before.accepted:
                last = max(last, before.index)
                pending.pop()
        pending.append((sender, AppendReply(core.term, True, last)))

    def part_came(self, leader: NodeId) -> None:
        """Stay patient while the leader is sending, and have it so too: its answer is far off."""
        core = self._core
        core.leader_spoke()
        if core.now >= self._sign_at:
            self._sign_at = core.now + core.settings.heartbeat_ms
            core.out.send_now.append((leader, HeartbeatReply(core.term, 0)))

    def receive_heartbeat(self, sender: NodeId, heartbeat: Heartbeat) -> None:
        """Stay patient. A heartbeat never names a commit that is not known to be here."""
        core = self._core
        if not self._recognise(sender):
            return
        if heartbeat.commit <= core.log.last_index:
            core.commit_to(heartbeat.commit)
        if heartbeat.round:
            core.out.send_now.append((sender, HeartbeatReply(core.term, heartbeat.round)))

    def receive_offer(self, sender: NodeId, offer: SnapshotOffer) -> None:
        """Stay patient: a snapshot is to follow. Say so if it would bring nothing new."""
        core = self._core
        if self._recognise(sender) and offer.meta.index <= core.commit:
            self._acknowledge(sender, core.commit)

    def receive_timeout_now(self, sender: NodeId, _: TimeoutNow) -> None:
        """Campaign at once, because the leader hands over (thesis 3.10).

        Not after a pause: it has given that up, and would only be deposed.
        """
        core = self._core
        if sender == core.leader and core.may_campaign() and core.now >= self._stale_until:
            core.transferring = True
            core.become(Role.CANDIDATE)

    def restored(self, meta: SnapshotMeta) -> bool:
        """Take over a snapshot that is on disk; tell whether it took the log's place."""
        core = self._core
        replaced = False
        if meta.index > core.commit:
            replaced = not core.log.has(meta.index, meta.term)
            if replaced:
                core.log.reset(meta.index, meta.term, meta.stamp_ms)
                core.members.reset(meta.members_since, meta.membership)
            core.snapshot = meta
            core.commit_to(meta.index)
        if core.leader is not None and core.leader != core.me:
            self._acknowledge(core.leader, core.commit)
        return replaced

    def _recognise(self, sender: NodeId) -> bool:
        """Take `sender` for the leader of this term; False if there is another."""
        core = self._core
        if core.leader not in {None, sender}:
            core.logger.error("raft.two_leaders", term=core.term, one=core.leader, two=sender)
            return False
        if core.leader is None:
            core.follow(core.term, sender)
        core.leader_spoke()
        return True
