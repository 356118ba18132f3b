"""A candidate: asks whether it would be elected, and if so, for votes (thesis 3.4, 9.6)."""

from __future__ import annotations

from coordsvc.base.ids import Millis, NodeId
from coordsvc.raft import membership as rules
from coordsvc.raft.core import NEVER, Core, Handlers, Role, handles
from coordsvc.raft.messages import VoteReply, VoteRequest
from coordsvc.raft.quorum import Verdict


class Candidate:
    """Campaigns: first a pre-vote that changes nothing, then the vote in a new term."""

    def __init__(self, core: Core, from_leader: Handlers) -> None:
        self._core = core
        self._pre_votes: dict[NodeId, bool] = {}
        """For the next term; empty while votes are asked for."""
        self._votes: dict[NodeId, bool] = {}
        """Of this term; empty unless this campaign began it. Late ones count until the next."""
        self._ask_again: dict[NodeId, bool] = {}
        """The rivals of this pre-vote; True: the next yes was given before ours was heard."""
        self.handlers: Handlers = {**from_leader, **handles(VoteReply, self.receive_reply)}

    def enter(self) -> None:
        """Begin a campaign. One that the leader asked for needs no pre-vote."""
        core = self._core
        core.leader = None
        if core.transferring:
            self._ask_for_votes()
        else:
            self._ask_for_pre_votes()

    def depart(self) -> None:
        """Forget the votes, and that the campaign was asked for."""
        self._core.transferring = False
        self._pre_votes, self._votes = {}, {}

    def deadline(self) -> Millis:
        """Return when to try again; chance keeps split votes from repeating."""
        core = self._core
        return NEVER if core.vote_unsynced else core.election_deadline

    def wake(self) -> None:
        """Try again, if nobody has won; or stop, if the right to vote is gone."""
        core = self._core
        if core.now < self.deadline():
            return
        if core.may_campaign():
            core.transferring = False
            self._ask_for_pre_votes()
        else:
            core.become(Role.FOLLOWER)

    def receive_reply(self, sender: NodeId, reply: VoteReply) -> None:
        """Count a vote of this campaign."""
        core = self._core
        votes = self._pre_votes if reply.pre else self._votes
        if not votes or reply.term != core.term + (1 if reply.pre and reply.granted else 0):
            return
        if reply.pre and reply.granted and self._ask_again.get(sender):
            self._ask_again[sender] = False
            core.out.send_now.append((sender, self._pre_vote()))
            return
        votes.setdefault(sender, reply.granted)
        if reply.pre:
            self._count_pre_votes()
        elif reply.granted or not self._pre_votes:  # a late refusal says nothing of the next term
            self._count_votes()
            if not reply.granted:
                core.retry_soon()

    def meet_rival(self, sender: NodeId, request: VoteRequest) -> None:
        """Of two whose pre-votes cross, let one go first: both would win them, and split the vote.

        The other asks it once more, for it may be unable to reach a majority.
        """
        if sender > self._core.me and request == self._pre_vote():
            self._ask_again.setdefault(sender, True)

    def _pre_vote(self) -> VoteRequest:
        core = self._core
        return VoteRequest(core.term + 1, True, core.log.last_index, core.log.last_term)

    def _ask_for_pre_votes(self) -> None:
        self._pre_votes, self._ask_again = {self._core.me: True}, {}
        self._ask(self._pre_vote())
        self._count_pre_votes()

    def _ask_for_votes(self) -> None:
        core, log = self._core, self._core.log
        core.enter_term(core.term + 1)
        core.vote_for(core.me)
        self._pre_votes, self._votes = {}, {core.me: True}
        self._ask(VoteRequest(core.term, False, log.last_index, log.last_term, core.transferring))
        self._count_votes()

    def _ask(self, request: VoteRequest) -> None:
        """Ask the other voters; for a real vote when ours is on disk, as that is a promise too."""
        core = self._core
        core.reset_election_timer()
        lane = core.out.send_now if request.pre else core.out.send_after_sync
        for peer in rules.members_of(core.membership):
            if peer != core.me and rules.is_voter(core.membership, peer):
                lane.append((peer, request))

    def _count_pre_votes(self) -> None:
        verdict = self._core.members.quorum.verdict(self._pre_votes)
        if verdict is Verdict.WON:
            self._ask_for_votes()
        elif verdict is Verdict.LOST:
            self._core.become(Role.FOLLOWER)

    def _count_votes(self) -> None:
        verdict = self._core.members.quorum.verdict(self._votes)
        if verdict is not Verdict.OPEN:
            self._core.become(Role.LEADER if verdict is Verdict.WON else Role.FOLLOWER)
