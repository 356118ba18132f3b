"""A cluster of which it is known which data folder holds which seat, whatever its nodes believe.

A seat is a voter's place in one membership. It is held by the first folder of a founder's name, or
by the one that the leader had heard when it gave the vote. No other may ever count for it.
"""

import random
from collections import deque
from dataclasses import dataclass
from itertools import combinations, product

from coordsvc.raft.messages import AppendReply, AppendRequest, HeartbeatReply, Membership, VoteReply
from coordsvc.raft.node import RaftSettings, Role
from coordsvc.replica.settings import ReplicaSettings
from coordsvc.replica.snapshots.compaction import CompactionSettings
from tests.unit.replica.conftest import Cluster, Member

TICK_MS = 100


class KnownLimit(Exception):
    """What docs/SAFETY.md says can happen has happened: nothing is promised from here on."""


@dataclass
class Seats:
    index: int
    of: Membership
    holders: dict  # name: folder, of who got its vote after the start
    noted: set  # the folders in this membership and in those before it
    committed: bool = False


class Folders(Cluster):
    """Links are made by greetings that both sides judge; entries travel one by one."""

    def __init__(self, seed):
        super().__init__("", known=True, start=False)
        self.chance = random.Random(seed)
        entries, kept = self.chance.choice([(1_000, 1_000)] * 4 + [(4, 0)])
        compaction = CompactionSettings(entries, 2**40, kept, entries_per_node=0)
        self.settings = ReplicaSettings(RaftSettings(TICK_MS, 4 * TICK_MS), compaction)
        self.greetings = {}  # (from, to): with what the link began
        self.first = {}  # name: the number of its first folder
        self.heard = {}  # (leader, name): the folder that last acknowledged something
        self.seats = {}  # (index, membership): Seats
        self.in_force = {}  # name: Seats
        self.lost = None  # the name of who has its second folder
        self.decided = {}  # index: entry
        self.story = []
        self.whole = False  # entries travel together, as they do where they are small
        self.apart = set()  # of pairs that do not dial one another

    def note(self, what, *names):
        self.story.append(" ".join([f"{self.now:6}", what, *map(self.told, names)]))

    def told(self, name):
        raft, now = self[name].raft, self[name].raft.membership
        groups = "/".join(map("".join, (now.voters, now.voters_old, now.learners)))
        return f"{name} ({raft.role.value} of {groups}, term {raft.term}, log {raft.last_index})"

    def begin(self, name, members=()):
        """Start a node with an empty folder; without `members` it waits to be added."""
        self.note(f"{name} starts empty with {members or '--join'}")
        self.stop(name)
        number = self.next_number()
        self.members[name] = Member(
            self, name, members, self.settings, self.chance.random(), number
        )
        self.first.setdefault(name, number)
        self.down.discard(name)
        self.look_at(name)

    def restart(self, name):
        self.note("restarts:", name)
        self.isolate(name)
        self.members[name].crash()
        self.members[name].boot()
        self.look_at(name)

    # Links. Who is `down` stands still, and goes on as it was.

    def leave_awake(self, names):
        self.down -= names
        for name in sorted(set(self.members) - names):
            self.stop(name)

    def cut(self, one, other):
        for a, b in ((one, other), (other, one)):
            self.queues.pop((a, b), None)
            if self.greetings.pop((a, b), None):
                self[b].link_lost(a, self.now)

    def keep_apart(self, some, others):
        for pair in product(some, others):
            self.apart.add(frozenset(pair))
            self.cut(*pair)

    def dial(self, one, other):
        pairs = ((one, other), (other, one))
        said = {name: self[name].members.gate.greeting() for name in (one, other)}
        for a, b in pairs:
            if not self[b].members.gate.refusal_of(said[a]):
                self.greetings[a, b] = said[a]
                self[b].link_made(a, self.now, said[a])
        for a, b in pairs:
            self.judge(a, b, said[a])

    def judge(self, peer, name, greeting):
        """Have `name` end its link to `peer`, if it does not want it."""
        if refusal := self[name].members.gate.refusal_of(greeting):
            said, knows = self.greetings.get((name, peer)), self[name].members.gate.greeting()
            if said and knows.knowledge.may_dismiss(said.knowledge):
                self[peer].receive(name, refusal, self.now)
            self.cut(peer, name)

    def send(self, sender, receiver, message, encoder):
        if (sender, receiver) in self.greetings:
            pieces = [message] if self.whole else pieces_of(message)
            self.queues.setdefault((sender, receiver), deque()).extend(pieces)

    # Time.

    def run(self, ticks):
        for _ in range(ticks):
            self.tick()

    def tick(self):
        self.now += TICK_MS
        names = [member.name for member in self.up()]
        for pair in combinations(names, 2):
            is_missed = pair not in self.greetings and frozenset(pair) not in self.apart
            if is_missed and self.chance.random() < 0.7:
                self.dial(*pair)
        for name in self.chance.sample(names, len(names)):
            if name not in self.down:
                self[name].wake(self.now)
                self.work(name)
            while self.chance.random() < 0.9 and self.deliver():
                pass
        while self.deliver():
            pass

    def deliver(self):
        """Deliver one message, on any link; tell whether there was one."""
        if not self.queues:
            return False
        sender, receiver = link = self.chance.choice(list(self.queues))
        message = self.queues[link].popleft()
        if not self.queues[link]:
            del self.queues[link]
        self.check_answer(sender, receiver, message)
        self[receiver].receive(sender, message, self.now)
        self.work(receiver)
        return True

    def work(self, name):
        replica, busy = self[name], True
        self.look_at(name)
        while busy and name not in self.down:
            is_due = not replica.is_quiet or replica.deadline() <= self.now
            busy = is_due and self.members[name].turn()
            self.look_at(name)

    # What must hold.

    def look_at(self, name):
        raft, seats = self[name].raft, self.in_force.get(name)
        if not seats or seats.index != raft.membership_index or seats.of != raft.membership:
            seats = self.take_up(name, seats)
        seats.committed |= seats.index <= raft.commit
        if raft.commit >= raft.first_index:
            (entry,) = raft.entries(raft.commit, raft.commit)
            assert self.decided.setdefault(raft.commit, entry) == entry, "the log has forked"
        # To ask whether one would be elected changes nothing, and a founder must.
        stands = name == self.lost and raft.role is not Role.FOLLOWER
        if stands and (raft.vote == name or self.origin(name).joined):
            self.check_seat(name, "candidacy")

    def take_up(self, name, before):
        """Go by the membership that `name` has now; if it is new, `name` has just made it."""
        key = index, membership = self[name].raft.membership_index, self[name].raft.membership
        if key not in self.seats:
            before = before if index else Seats(0, membership, {}, set())
            promoted = set(membership.voters) - set(before.of.voters)
            holders = before.holders | {each: self.heard[name, each] for each in promoted}
            noted = before.noted | {info.identity for info in membership.infos}
            self.seats[key] = Seats(index, membership, holders, noted)
        self.in_force[name] = self.seats[key]
        for (peer, here), greeting in list(self.greetings.items()):
            if here == name:
                self.judge(peer, name, greeting)
        return self.seats[key]

    def origin(self, name):
        return self.members[name].origin

    def check_answer(self, sender, receiver, message):
        raft, kind = self[receiver].raft, type(message)
        if kind is VoteReply and message.granted:  # who says that it would vote, will
            term = message.term - message.pre
            if sender == self.lost and (raft.role, raft.term) == (Role.CANDIDATE, term):
                self.check_seat(receiver, "vote")
        elif kind is HeartbeatReply or (kind is AppendReply and message.accepted):
            self.heard[receiver, sender] = self.origin(sender).identity
            if sender == self.lost and (raft.role, raft.term) == (Role.LEADER, message.term):
                self.check_seat(receiver, "acknowledgement")

    def means_lost(self, name):
        """Tell whether the lost folder holds a seat in the membership that `name` goes by.

        The old voters of a joint membership that is committed hold none: from then on a majority
        of the new ones is enough, as it is in the membership that must follow.
        """
        seats, lost = self.in_force[name], self.lost
        sits = lost in seats.of.voters or (lost in seats.of.voters_old and not seats.committed)
        return sits and seats.holders.get(lost, self.first[lost]) != self.origin(lost).identity

    def check_seat(self, counter, what):
        if not self.means_lost(counter):
            return
        lost = self.members[self.lost]
        # Without --join it is a founder's first start to a log that never noted the old folder. It
        # follows such a leader, and votes to begin a cluster, where the founders are even, or when
        # it has a beginning of the log that says nothing of the old folder either.
        if not lost.origin.joined and self.first[lost.name] not in self.in_force[counter].noted:
            is_even = not len(lost.membership.voters) % 2
            is_unaware = self.first[lost.name] not in self.in_force[lost.name].noted
            has_begun = is_unaware and self[lost.name].raft.last_index
            is_first = not self[counter].raft.last_index
            if what == "acknowledgement" or is_first or is_even or has_begun:
                raise KnownLimit
        raise AssertionError(f"at {counter} the {what} of {lost.name} counts for the lost folder")


def pieces_of(message):
    """Yield an append as one for each entry, as it is where they are large."""
    if type(message) is not AppendRequest or not message.entries:
        yield message
        return
    term = message.base_term
    for base, entry in enumerate(message.entries, message.base_index):
        yield AppendRequest(message.term, base, term, message.commit, [entry])
        term = entry[0]
