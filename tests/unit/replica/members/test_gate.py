"""Who may have a link."""

import pytest

from coordsvc.base.ports import SilentLogger
from coordsvc.raft.messages import MemberInfo, Membership
from coordsvc.replica.members.gate import Gate, Greeting
from coordsvc.replica.members.knowledge import Knowledge
from coordsvc.replica.messages import Dismissal
from coordsvc.replica.restoration import REVISION_BUMP

A, B = MemberInfo("a", 1), MemberInfo("b", 2)
THREE = Membership(("a", "b", "c"), infos=(A, B))


class Raft:
    def __init__(self, membership, index=10, committed=None):
        self.membership = membership
        self.committed_membership = committed or membership
        self.membership_index = index
        self.committed_membership_index = index
        self.passive = False
        self.leader = None
        self.sticky_ms = 0
        self.last_index = index
        self.last_term = 0

    def term_at(self, index):
        assert index == self.last_index
        return self.last_term


def gate_of(membership=THREE, index=10, committed=None):
    raft = Raft(membership, index, committed)
    return Gate(A, raft, SilentLogger()), raft


def is_wanted(gate, name, number, index=0):
    return gate.refusal_of(Greeting(MemberInfo(name, number), Knowledge(index))) is None


def test_a_member_with_its_own_folder_is_let_in():
    gate, _ = gate_of()
    assert is_wanted(gate, "b", 2)
    first = Greeting(MemberInfo("c", 99), Knowledge(0), ("a", "b", "c"))
    assert gate.refusal_of(first) is None  # its folder was never heard of


def test_who_waits_to_be_added_is_not_taken_for_a_voter_that_was_never_met():
    assert not is_wanted(gate_of()[0], "c", 99)
    afresh = Membership(("a", "b"), THREE.voters, ("c",), infos=(A, B))
    assert not is_wanted(gate_of(afresh)[0], "c", 99), "it counts among the old voters"
    assert is_wanted(gate_of(Membership(("a", "b"), (), ("c",), infos=(A, B)))[0], "c", 99)


def test_a_member_with_another_folder_is_not():
    gate, _ = gate_of()
    dismissal = gate.refusal_of(Greeting(MemberInfo("b", 3), Knowledge(10)))
    assert dismissal.index == 10
    assert "coordctl members replace b" in dismissal.text
    assert not is_wanted(gate, "b", 0)  # a program that does not know its number


def test_who_is_no_member_is_not():
    gate, _ = gate_of()
    assert "d is not a member" in gate.refusal_of(Greeting(MemberInfo("d", 4), Knowledge(10))).text


def test_who_knows_a_later_membership_is_let_in():
    gate, _ = gate_of()
    assert is_wanted(gate, "d", 4, index=11)
    assert is_wanted(gate, "b", 3, index=11)


@pytest.mark.parametrize("index", [5, 11])
def test_a_newcomer_with_the_folder_of_another_cluster_is_not_let_in_whatever_it_knows(index):
    gate, _ = gate_of(Membership(("a", "b"), (), ("d",), infos=(A, B)))

    def refusal(*folders):
        return gate.refusal_of(Greeting(MemberInfo("d", 4), Knowledge(index, folders=folders)))

    assert "data folder of another cluster" in refusal(4, 8, 9).text
    assert refusal(2, 4, 9) is None, "it was a member here before"
    assert refusal(8, 9) is None, "it is learning the beginning of our log"


@pytest.mark.parametrize(
    ("name", "peer", "is_stopped"), [("b", "", True), ("b", "far:1", False), ("x", "", False)]
)
def test_a_working_cluster_is_stopped_only_where_it_stands_in_the_place_of_ours(
    name, peer, is_stopped
):
    """Else it is our folder that was brought to it, on a machine that is to be added."""
    own = MemberInfo(name, 8, peer)
    raft = Raft(Membership((name,), infos=(own,)), 5)
    theirs = Gate(own, raft, SilentLogger())
    theirs.dismissed("a", gate_of()[0].refusal_of(theirs.greeting()))
    assert raft.passive == is_stopped


@pytest.mark.parametrize("voters", ["a", "ade"])
@pytest.mark.parametrize(
    ("restores", "theirs", "leader", "is_stopped"),
    [
        (1, 0, "a", True),
        (2, 1, "a", True),
        (1, 0, None, False),
        (0, 0, "a", False),
        (1, 1, "a", False),
    ],
)
def test_a_cluster_that_works_stops_only_one_that_it_may_have_been_restored_from(
    voters, restores, theirs, leader, is_stopped
):
    """Any other has come to call because one of us has the address of its dead member."""
    gate, ours = gate_of(Membership(tuple(voters), infos=(A,)), restores * REVISION_BUMP + 10)
    ours.leader = leader
    infos = MemberInfo("a", 7), MemberInfo("b", 8), MemberInfo("c", 9)
    raft = Raft(Membership(("a", "b", "c"), infos=infos), theirs * REVISION_BUMP + 5)
    old = Gate(infos[1], raft, SilentLogger())
    old.dismissed("a", gate.refusal_of(old.greeting()))
    assert raft.passive == is_stopped
    assert ("If that restore was a mistake" in old.standing) == is_stopped


def test_a_cluster_that_works_lets_no_foreign_folder_in_for_a_member_that_it_never_met():
    gate, raft = gate_of()
    raft.leader = "a"
    assert gate.refusal_of(Greeting(MemberInfo("c", 9, "c:1"), Knowledge(5, folders=(7, 8, 9))))


def test_empty_nodes_that_have_formed_a_cluster_with_us_in_it_are_stopped():
    own = MemberInfo("x", 8, "far:1")
    raft = Raft(Membership(("a", "x", "y"), infos=(own, MemberInfo("y", 9))), 5)
    theirs = Gate(own, raft, SilentLogger())
    theirs.dismissed("a", gate_of()[0].refusal_of(theirs.greeting()))
    assert raft.passive


def test_what_is_left_of_the_true_cluster_is_heard_by_nodes_that_were_emptied():
    for name in "cd":
        greeting = Greeting(MemberInfo(name, 4), Knowledge(11, folders=(4, 8, 9)))
        assert gate_of()[0].refusal_of(greeting) is None


def test_nothing_of_another_cluster_with_the_same_name_gets_to_one_that_decides_alone():
    """Empty nodes that name it among their members, and were started without --join."""
    alone = Membership(("a",), infos=(A,))
    gate, _ = gate_of(alone, 2)
    formed, _ = gate_of(Membership(("a", "b", "c"), infos=(B,)), 8)
    said = formed.greeting()
    assert said.unmet == ("a", "c")
    other = Greeting(B, said.knowledge, said.unmet)
    assert "start them with --join" in gate.refusal_of(other).text
    assert gate.refusal_of(Greeting(B, Knowledge(8), ("c",))) is None, (
        "who has met it goes on from here"
    )
    fresh, _ = gate_of(Membership(("a",)), 0)
    assert fresh.refusal_of(other) is None
    assert gate_of()[0].refusal_of(Greeting(B, Knowledge(11), ("a",))) is None, (
        "others may have gone on"
    )


def test_who_goes_is_let_in_until_that_is_decided():
    gate, raft = gate_of(Membership(("a", "c"), infos=(A,)), 12, committed=THREE)
    assert is_wanted(gate, "b", 2)
    assert not is_wanted(gate, "b", 3)
    raft.committed_membership = raft.membership
    assert not is_wanted(gate, "b", 2)


def test_who_waits_to_be_added_lets_everybody_in():
    gate, _ = gate_of(Membership(()), 0)
    assert is_wanted(gate, "z", 9)
    assert gate.greeting() == Greeting(A)
    assert "coordctl members add a=" in gate.standing


def test_who_is_turned_away_keeps_still_until_somebody_knows_better():
    gate, raft = gate_of()
    assert gate.standing == ""
    gate.dismissed("b", Dismissal(20, "you are not a member"))
    assert (raft.passive, gate.standing) == (True, "you are not a member")
    gate.met(Greeting(B, Knowledge(20)))
    assert raft.passive
    gate.met(Greeting(B, Knowledge(21)))
    assert (raft.passive, gate.standing) == (False, "")


def test_what_somebody_says_who_is_behind_does_not_count():
    gate, raft = gate_of(index=10)
    gate.dismissed("b", Dismissal(9, "you are not a member"))
    assert not raft.passive


def test_who_was_let_in_by_a_later_membership_is_not_sent_away_by_an_older_one():
    gate, raft = gate_of(Membership(()), 0)
    gate.met(Greeting(B, Knowledge(30)))
    gate.dismissed("c", Dismissal(29, "you are not a member"))
    assert not raft.passive
    gate.dismissed("b", Dismissal(30, "not any more"))
    gate.dismissed("c", Dismissal(29, "you are not a member"))
    assert gate.standing == "not any more"


@pytest.mark.parametrize("index", [10, 11])
def test_a_member_that_was_removed_says_so(index):
    gate, _ = gate_of(Membership(("b", "c")), index)
    assert gate.standing == "a was removed from the cluster"


def restarted():
    """Return a gate of which the last membership, at 10, is not known to be committed."""
    gate, raft = gate_of()
    raft.committed_membership_index, raft.last_term = 4, 1
    return gate, raft


def of_this_history(info, index, committed, last_term):
    return Greeting(info, Knowledge(index, committed, last_term, (A.identity,)))


def test_a_greeting_tells_what_is_committed_the_last_term_and_the_folders():
    assert restarted()[0].greeting().knowledge == Knowledge(10, 4, 1, (1, 2))


def test_a_later_term_lets_nobody_in_who_is_of_a_cluster_formed_by_empty_nodes():
    gate, _ = restarted()
    anew = MemberInfo("b", 9)
    assert gate.refusal_of(of_this_history(anew, 5, 5, 2)) is None
    assert gate.refusal_of(Greeting(anew, Knowledge(5, 5, 2, (8, 9))))


def test_a_later_term_at_the_same_index_neither_lets_in_nor_is_sent_away():
    gate, raft = restarted()
    assert gate.refusal_of(of_this_history(MemberInfo("b", 9), 10, 10, 2))
    raft.last_term = 2
    gate.met(of_this_history(B, 10, 4, 1))
    gate.dismissed("b", Dismissal(10, "you are not a member"))
    assert not raft.passive


def test_who_has_a_later_index_is_not_sent_away_by_a_later_term():
    """Its membership may yet be committed, and it may be needed for that."""
    gate, raft = restarted()
    gate.met(of_this_history(B, 4, 4, 2))
    gate.dismissed("b", Dismissal(4, "you are not a member"))
    assert not raft.passive


def test_who_greets_last_does_not_make_forgotten_who_knew_better():
    gate, raft = gate_of(Membership(()), 0)
    gate.met(of_this_history(B, 49, 49, 2))
    gate.met(of_this_history(MemberInfo("d", 4), 54, 30, 1))
    gate.dismissed("d", Dismissal(54, "another folder"))
    assert not raft.passive


def test_a_dismissal_on_a_link_that_stood_is_neither_as_old_as_the_link_nor_overruled():
    gate, raft = gate_of()
    gate.met(of_this_history(B, 10, 10, 1))
    raft.last_term = 2
    gate.dismissed("b", Dismissal(30, "removed"))
    gate.met(of_this_history(MemberInfo("c", 3), 20, 20, 2))
    gate.dismissed("c", Dismissal(20, "another folder"))
    assert gate.standing == "removed"
