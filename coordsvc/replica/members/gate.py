"""Who may have a link to this replica, and what it makes of being turned away itself.

A member is known by its name and by the number of its data folder. One that comes with another
folder has forgotten its votes and what it acknowledged: to take it for the old one could elect a
leader without what is committed. It is turned away and told so; as is whoever is not a member
any more. Whoever knows the membership better than this replica (`knowledge`) is let in: it may be
this replica that is behind.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Final

from coordsvc.base.ids import Index, Millis, NodeId, Term
from coordsvc.base.ports import Logger
from coordsvc.raft.membership import is_sole_voter, is_voter, members_of
from coordsvc.raft.messages import MemberInfo, Membership
from coordsvc.raft.node import RaftNode
from coordsvc.replica.members.knowledge import Knowledge
from coordsvc.replica.messages import Dismissal
from coordsvc.replica.restoration import REVISION_BUMP

_STRANGERS: Final = (
    "are of two clusters with the same name. If one was removed, or is to be added: stop it, move"
    " its folder away, and start it with --join"
)
_SUCCEEDED: Final = (
    "stands still: {node} is of a cluster with the same name that was restored from a backup, and"
    " only one may go on. If that restore was a mistake, stop its nodes and restart these"
)


@dataclass(frozen=True, slots=True)
class Greeting:
    """What a replica says of itself when a link begins."""

    info: MemberInfo
    knowledge: Knowledge = field(default_factory=Knowledge)
    unmet: tuple[NodeId, ...] = ()
    """Members in its latest membership whose data folder no leader has met yet."""
    sticky_ms: Millis = 0
    """For how long a leader's lease may count on it."""
    time_ms: Millis = -1
    """Its cluster time; -1 if it knows none."""
    applied: Index = 0
    """The revision of its state; 0 if that cannot be used."""

    @property
    def is_empty(self) -> bool:
        """Whether it has no entry at all. An older program tells no term, but its membership."""
        return bool(self.info.identity) and not (self.knowledge.index or self.knowledge.last_term)

    @property
    def waits_to_be_added(self) -> bool:
        """Whether it knows no members at all: one of the first would name itself as unmet."""
        return bool(self.info.identity) and not (self.knowledge.index or self.unmet)


class Gate:
    """Decides about links, by the membership in force."""

    __slots__ = (
        "_best", "_dismisser", "_linked", "_log", "_own", "_raft", "applied", "dismissal",
        "time_ms",
    )  # fmt: skip

    def __init__(self, own: MemberInfo, raft: RaftNode, log: Logger) -> None:
        self._own = own
        self._raft = raft
        self._log = log
        self._linked: dict[NodeId, Knowledge] = {}
        """What those knew, when they greeted, to whom a link stands."""
        self._best = Knowledge()
        """The best that anybody who greeted knew."""
        self._dismisser = Knowledge()
        """What the sender of `dismissal` knew."""
        self.dismissal: Dismissal | None = None
        """Why this replica was turned away, if it was."""
        self.time_ms: Callable[[], Millis] = lambda: -1
        """What it tells of the cluster time."""
        self.applied: Callable[[], Index] = lambda: 0
        """What it tells of its state."""

    def greeting(self) -> Greeting:
        """Return what this replica says of itself."""
        membership = self._raft.membership
        unmet = [name for name in members_of(membership) if not membership.info_of(name).identity]
        sticky_ms, knows = self._raft.sticky_ms, self._knowledge()
        return Greeting(self._own, knows, tuple(unmet), sticky_ms, self.time_ms(), self.applied())

    def _knowledge(self) -> Knowledge:
        raft = self._raft
        return Knowledge(
            raft.membership_index,
            raft.committed_membership_index,
            raft.term_at(raft.last_index),
            tuple(info.identity for info in raft.membership.infos if info.identity),
        )

    def refusal_of(self, greeting: Greeting) -> Dismissal | None:
        """Return why a link to this member is not wanted; None if it is."""
        index, info, theirs = self._raft.membership_index, greeting.info, greeting.knowledge
        known = self._membership_of(info.name)
        if theirs.index > index and self._is_of_another_history(greeting):
            return Dismissal(
                index,
                f"{info.name} is of another cluster with the same name. One of the two was formed"
                " by empty nodes: stop those, empty their folders, and start them with --join",
            )
        if self._brings_a_foreign_folder(greeting):
            return Dismissal(
                index,
                f"{info.name} was added with the data folder of another cluster of the same name,"
                " or of this one long ago: stop it, move that away, and start it with --join",
            )
        knows_better = theirs.index != index and theirs.supersedes(self._knowledge())
        if knows_better or not members_of(self._raft.membership):
            return None
        if self._is_member_elsewhere(greeting) and not self._takes_our_place(greeting, known):
            return self._dismissal_of_a_stranger(greeting)
        if known is None:
            return Dismissal(index, f"{info.name} is not a member of the cluster (any more)")
        identity = known.info_of(info.name).identity
        # Of a voter that was never met here, a later leader may have met another folder.
        is_later = not identity and is_voter(known, info.name) and greeting.waits_to_be_added
        if is_later or identity not in (0, info.identity):
            return Dismissal(
                index,
                f"{info.name} came with another data folder: what it voted for and acknowledged is"
                f" lost with the old one. If that is gone, `coordctl members replace {info.name}`"
                " at another member takes it in afresh; else start it with the old folder",
            )
        return None

    def _is_of_another_history(self, greeting: Greeting) -> bool:
        """Tell whether a later membership cannot have come of ours: nothing of it may get here.

        Without a sole voter no change is made, and once its folder is noted it stays so.
        """
        membership, own = self._raft.membership, self._own
        return (
            own.name in greeting.unmet
            and is_sole_voter(membership, own.name)
            and membership.info_of(own.name).identity == own.identity != 0
        )

    def _brings_a_foreign_folder(self, greeting: Greeting) -> bool:
        """Tell whether a newcomer is a member elsewhere: what it knows does not count here.

        Only of one that was added. Anybody else may be what is left of the true cluster, and we
        nodes that were emptied.
        """
        membership, name = self._raft.membership, greeting.info.name
        is_new = name in membership.learners and not membership.info_of(name).identity
        return is_new and self._is_member_elsewhere(greeting)

    def _is_member_elsewhere(self, greeting: Greeting) -> bool:
        """Tell whether each of us has a membership that notes it, and no folder is in both."""
        theirs, ours = greeting.knowledge.folders, self._knowledge().folders
        return (
            greeting.info.identity in theirs
            and self._own.identity in ours
            and not any(folder in ours for folder in theirs)
        )

    def _takes_our_place(self, greeting: Greeting, known: Membership | None) -> bool:
        """Tell whether another cluster counts on us, or is where a member of ours should be.

        Then it was formed by empty nodes that were meant for this one, and has to be stopped.
        """
        info = greeting.info
        is_there = known is not None and known.info_of(info.name).peer == info.peer
        return is_there or self._own.name in greeting.unmet

    def _dismissal_of_a_stranger(self, greeting: Greeting) -> Dismissal:
        """Stop another cluster only if ours works, and may have been restored from that one.

        Else the two have met by chance, or our folder is misplaced: by no index it is not heeded.
        """
        index, name, own = self._raft.membership_index, greeting.info.name, self._own.name
        is_restored = index // REVISION_BUMP > greeting.knowledge.index // REVISION_BUMP
        if is_restored and self._raft.leader is not None:
            return Dismissal(index, f"{name} {_SUCCEEDED.format(node=own)}")
        return Dismissal(0, f"{name} and {own} {_STRANGERS}")

    def _membership_of(self, name: NodeId) -> Membership | None:
        """Return the membership to judge by: one that is left out may be needed until it is so."""
        for membership in (self._raft.membership, self._raft.committed_membership):
            if name in members_of(membership):
                return membership
        return None

    def met(self, greeting: Greeting) -> None:
        """Take part again, if somebody who knows better has a link with us."""
        self._linked[greeting.info.name] = greeting.knowledge
        self._wanted_by(greeting.info.name, greeting.knowledge)

    def parted(self, peer: NodeId) -> None:
        """Forget what `peer` knew: the link is gone."""
        self._linked.pop(peer, None)

    def led_by(self, peer: NodeId, term: Term) -> None:
        """Take a heartbeat for a new greeting: `peer` may have been elected since the last."""
        if peer in self._linked:
            self._wanted_by(peer, replace(self._linked[peer], last_term=term))

    def _wanted_by(self, peer: NodeId, knowledge: Knowledge) -> None:
        if not self._best.supersedes(knowledge):
            self._best = knowledge
        if self.dismissal is not None and knowledge.supersedes(self._dismisser):
            self._log.info("taken in again", peer=peer, index=knowledge.index)
            self.dismissal = None
            self._raft.passive = False

    def dismissed(self, peer: NodeId, dismissal: Dismissal) -> None:
        """Keep still: `peer` knows that this replica is no member, or not the member it says."""
        dismisser = self._linked.get(peer)
        if dismisser is None or dismisser.index != dismissal.index:  # it has gone on since
            dismisser = Knowledge(dismissal.index)
        others = [self._knowledge(), self._best]
        if self.dismissal is not None:
            others.append(self._dismisser)
        is_behind = dismissal.index < self._raft.membership_index
        if is_behind or any(other.supersedes(dismisser) for other in others):
            return
        if self.dismissal is None or dismissal.index != self.dismissal.index:
            self._log.error("turned away", peer=peer, index=dismissal.index, reason=dismissal.text)
        self.dismissal, self._dismisser = dismissal, dismisser
        self._raft.passive = True

    @property
    def standing(self) -> str:
        """Why this replica takes no part; the empty string if it does."""
        if self.dismissal is not None:
            return self.dismissal.text
        membership, node = self._raft.committed_membership, self._own.name
        if not members_of(membership):
            return f"{node} waits to be added: `coordctl members add {node}=...` on a member"
        if self._membership_of(node) is None:
            return f"{node} was removed from the cluster"
        return ""
