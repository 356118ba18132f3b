"""A membership that was never committed stands far on in one log, and outranks nobody."""

import pytest

from coordsvc.raft.membership import members_of
from coordsvc.raft.messages import Heartbeat, MemberInfo
from coordsvc.replica.members.changes import MembersChange, replacement_of
from tests.unit.replica.conftest import FakeClient
from tests.unit.replica.folders import Folders

FAR = 100
"""More entries than the others make in any of these stories."""


class Story(Folders):
    """Three founders that have met one another."""

    def __init__(self, seed):
        super().__init__(seed)
        for name in "abc":
            self.begin(name, tuple("abc"))
        self.run(30)

    def order(self, change):
        outcomes = []
        self[self.leader].change_members(change, outcomes.append)
        self.run(15)
        assert [outcome.fault for outcome in outcomes] == [None]

    def grow(self, name):
        self.begin(name)
        self.order(MembersChange(add=(MemberInfo(name, joins=True),)))
        assert name in self[self.leader].raft.membership.voters

    def replace(self, name):
        self.order(replacement_of(self[self.leader].raft.membership, name, None))

    def lose_membership(self, learners, seen_by=()):
        """Let the leader go far on, propose a membership, and stand still; return its name."""
        leader, awake = self[self.leader], {self.leader, *seen_by}
        self.leave_awake(awake)
        for _ in range(FAR):
            FakeClient(leader).open()
        self.work(leader.node)
        voters = leader.raft.membership.voters
        leader.raft.propose_membership(voters=voters, learners=learners, stamp_ms=0, now=self.now)
        self.run(3)
        assert all(self[name].raft.membership_index > FAR > leader.raft.commit for name in awake)
        self.leave_awake(set(self.members) - awake)
        self.run(30)
        return leader.node

    def is_whole(self):
        leader = self[self.leader].raft
        assert leader.membership_index < FAR
        return not leader.membership.learners and all(
            self[name].raft.commit == leader.commit and not self[name].members.gate.standing
            for name in members_of(leader.membership)
        )


@pytest.fixture(params=[1, 2, 3])
def story(request):
    return Story(request.param)


@pytest.mark.parametrize("meets_first", ["the stray", "the members"])
def test_who_is_replaced_takes_part_although_a_stray_node_turns_it_away(story, meets_first):
    story.begin("d")
    lost = story.lose_membership(("d",), seen_by="d")
    story.begin(lost)
    if meets_first == "the stray":
        story.leave_awake({lost, "d"})
    story.run(10)
    assert "another data folder" in story[lost].members.gate.standing
    story.down.clear()
    story.run(20)
    assert "another data folder" in story[lost].members.gate.standing
    story.replace(lost)
    story.run(20)
    assert story.is_whole()


def test_who_is_added_takes_part_although_a_stray_node_ended_their_link_by_it(story):
    story.whole = True
    story.begin("d")
    story.begin("e")
    story.run(5)
    old = story[story.leader]
    story.keep_apart((old.node, "d"), set("abc") - {old.node})
    for _ in range(FAR):
        FakeClient(old).open()
    story.work(old.node)
    old.change_members(MembersChange(add=(MemberInfo("d", joins=True),)), lambda _: None)
    while not story["d"].raft.last_index:
        story.tick()
    assert story["d"].raft.membership_index > FAR
    story.keep_apart((old.node, "d"), "e")
    story.run(20)
    story.apart.clear()
    story.run(20)
    story.order(MembersChange(add=(MemberInfo("e", joins=True),)))
    story.run(20)
    assert story.is_whole()


def test_who_holds_it_follows_a_leader_that_was_added_meanwhile(story):
    away = story.lose_membership(("z",))
    story.grow("d")
    assert story[story.leader].hand_over(story.now, "d")
    story.run(5)
    term = story["d"].raft.term
    story.down.discard(away)
    story.run(20)
    assert (story.leader, story["d"].raft.term) == ("d", term)
    assert story.is_whole()


def test_a_folder_that_was_replaced_is_not_let_in_for_holding_it(story):
    lost = story.lose_membership(("z",))
    of_the_old_folder = story[lost].members.gate.greeting()
    story.begin(lost)
    story.replace(lost)
    assert story.is_whole()
    for name in set("abc") - {lost}:
        assert "another data folder" in story[name].members.gate.refusal_of(of_the_old_folder).text


def test_who_is_left_out_by_it_is_let_in_also_after_a_restart(story):
    story.begin("d")
    story.order(MembersChange(add=(MemberInfo("d"),)))
    before = story["d"].members.gate.greeting()
    away = story.lose_membership(())
    story.restart(away)
    assert "d" not in members_of(story[away].raft.membership)
    assert story[away].members.gate.refusal_of(before) is None


def test_who_is_turned_away_takes_part_when_a_linked_member_leads_a_later_term(story):
    """What the dismisser's term had dropped, a still later one may commit (thesis, figure 3.7)."""
    holder = story[story.lose_membership(("d",))]
    later = story[story.leader]
    story.begin("d")
    added = story["d"]
    for peer in (holder, later):
        added.link_made(peer.node, story.now, peer.members.gate.greeting())
    dismissal = later.members.gate.refusal_of(added.members.gate.greeting())
    added.receive(later.node, dismissal, story.now)
    added.receive(holder.node, Heartbeat(holder.raft.term, 0, 0), story.now)
    assert added.raft.passive
    elected = Heartbeat(later.raft.term + 1, 0, 0)
    added.link_lost(holder.node, story.now)
    added.receive(holder.node, elected, story.now)
    assert added.raft.passive, "only while the link stands is it wanted there"
    added.link_made(holder.node, story.now, holder.members.gate.greeting())
    added.receive(holder.node, elected, story.now)
    assert not added.raft.passive
    added.receive(later.node, dismissal, story.now)
    assert not added.raft.passive
