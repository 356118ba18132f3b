from __future__ import annotations

import pytest

from coordsvc.raft import membership as rules
from coordsvc.raft.membership import Members, Origin
from coordsvc.raft.messages import (
    COMMAND,
    MEMBERSHIP,
    MEMBERSHIP_WITH_INFOS,
    MemberInfo,
    Membership,
)

ABC = Membership(("a", "b", "c"))


def test_everybody_is_sent_entries_once() -> None:
    joint = Membership(("c", "d"), ("a", "b", "c"), ("e", "a"))
    assert rules.members_of(joint) == ("a", "b", "c", "d", "e")


def test_both_groups_vote_and_learners_do_not() -> None:
    joint = Membership(("d",), ("a",), ("e",))
    assert [rules.is_voter(joint, name) for name in "ade"] == [True, True, False]


def test_a_sole_voter_needs_nobody_in_either_group() -> None:
    assert rules.is_sole_voter(Membership(("a",)), "a")
    assert not rules.is_sole_voter(Membership(("a",), ("a", "b")), "a")
    assert not rules.is_sole_voter(ABC, "a")
    assert not rules.is_sole_voter(Membership(("b",)), "a")


def test_a_change_of_voters_goes_through_a_joint_membership() -> None:
    step = rules.step_towards(ABC, ["d", "a"], ["c", "d"])
    assert step == Membership(("a", "d"), ("a", "b", "c"), ("c",))
    assert rules.leave(step) == Membership(("a", "d"), (), ("c",))


def test_a_change_of_learners_alone_is_one_step() -> None:
    assert rules.step_towards(ABC, ["c", "b", "a"], ["z", "d"]) == Membership(
        ABC.voters, (), ("d", "z")
    )


def test_a_membership_survives_the_log() -> None:
    joint = Membership(("a", "ö"), ("b",), ("c",))
    assert rules.decode(rules.encode(joint)) == joint
    infos = (MemberInfo("a", 7, "p:1", "c:2", "h:3"), MemberInfo("c", 0, "p", "", "", True, "b"))
    known = Membership(("a", "ö"), ("b",), ("c",), infos)
    assert rules.decode(rules.encode(known)) == known


def test_a_membership_of_names_is_written_as_it_always_was() -> None:
    names = Membership(("a", "b"), ("b",), ("c",))
    assert rules.encode(names) == b"\x93\x92\xa1a\xa1b\x91\xa1b\x91\xa1c"
    assert rules.entry_of(names, 3, 70) == (3, MEMBERSHIP, 70, rules.encode(names))
    known = Membership(("a",), infos=(MemberInfo("a", 7),))
    assert rules.entry_of(known, 3, 70)[1] == MEMBERSHIP_WITH_INFOS
    assert rules.is_membership(rules.entry_of(known, 3, 70))
    assert not rules.is_membership((3, COMMAND, 70, b""))


def test_what_is_known_of_members_stays_as_long_as_they_do() -> None:
    a, b, c = (MemberInfo(name, 1) for name in "abc")
    current = Membership(("a", "b"), infos=(a, b))
    joint = rules.step_towards(current, ["a", "c"], [], [c, b, a])
    assert joint == Membership(("a", "c"), ("a", "b"), (), (a, b, c))
    assert rules.leave(joint) == Membership(("a", "c"), (), (), (a, c))
    assert rules.step_towards(current, ["a", "b"], ["c"]).infos == (a, b)
    assert current.info_of("b") == b
    assert current.info_of("z") == MemberInfo("z")


@pytest.mark.parametrize(
    "data",
    [b"\x94\x90\x90\x90\x91\x01", b"\x01", b"\x90", b"\x93\x01\x02\x03", b"\x93\x91\x01\x90\x90"],
)
def test_other_bytes_are_no_membership(data: bytes) -> None:
    with pytest.raises(ValueError, match=r"^not "):
        rules.decode(data)


def test_the_newest_membership_counts_and_older_ones_can_be_asked_for() -> None:
    members = Members(0, ABC)
    two, three = Membership(("a", "b")), Membership(("a",))
    members.append(5, two)
    members.append(9, three)
    assert (members.current, members.index) == (three, 9)
    assert [members.at(i) for i in (0, 4, 5, 8, 9, 99)] == [ABC, ABC, two, two, three, three]


def test_all_but_the_newest_are_committed_whatever_is_known_of_the_commit_index() -> None:
    members = Members(0, ABC)
    assert members.committed(0) == (0, ABC)
    two, three = Membership(("a", "b")), Membership(("a",))
    members.append(5, two)
    members.append(9, three)
    assert [members.committed(i) for i in (0, 8, 9)] == [(5, two), (5, two), (9, three)]


def test_for_what_is_forgotten_the_nearest_is_the_oldest() -> None:
    members, two = Members(3, ABC), Membership(("a", "b"))
    members.append(5, two)
    assert [members.nearest(i) for i in (0, 4, 5)] == [(3, ABC), (3, ABC), (5, two)]


def test_a_truncation_brings_the_membership_before_back() -> None:
    members = Members(0, ABC)
    members.append(5, Membership(("a",)))
    members.truncate(6)
    assert members.index == 5
    members.truncate(5)
    assert (members.current, members.index) == (ABC, 0)
    assert members.quorum.reached({"a": 3, "b": 3}) == 3


def test_compaction_keeps_what_counted_at_the_base() -> None:
    members = Members(0, ABC)
    two = Membership(("a", "b"))
    members.append(5, two)
    members.append(9, Membership(("a",)))
    members.compact(4)
    assert members.at(4) == ABC
    members.compact(7)
    assert members.at(7) == two
    with pytest.raises(AssertionError):
        members.at(4)


def test_a_snapshot_replaces_all() -> None:
    members = Members(0, ABC)
    members.reset(50, Membership(("z",)))
    assert (members.index, members.current.voters) == (50, ("z",))


ALONE, AMONG, JOINED = Origin(7), Origin(7, decides_alone=False), Origin(7, True, False)


@pytest.mark.parametrize(
    ("voters", "noted", "meant"),
    [
        ("a", 7, [ALONE, AMONG, JOINED]),
        ("abc", 7, [ALONE, AMONG, JOINED]),
        ("a", 8, []),
        ("abc", 8, []),
        ("a", 0, [ALONE]),  # as in the snapshot with which a restored cluster begins
        ("abc", 0, [ALONE, AMONG]),
    ],
)
def test_a_vote_is_of_the_folder_that_is_noted_or_else_of_one_that_was_there_first(
    voters: str, noted: int, meant: list[Origin]
) -> None:
    membership = Membership(tuple(voters), infos=(MemberInfo("a", noted),))
    assert [each for each in (ALONE, AMONG, JOINED) if each.is_meant_by(membership, "a")] == meant


def test_what_is_known_of_who_goes_stays_for_as_long_as_it_votes() -> None:
    a, b = MemberInfo("a", 1), MemberInfo("b", 2)
    joint = rules.step_towards(Membership(("a", "b"), infos=(a, b)), ["a"], [], [a])
    assert (joint.infos, rules.leave(joint).infos) == ((a, b), (a,))


@pytest.mark.parametrize(
    ("noted", "founder", "joined"),
    [((0,), True, False), ((0, 1), False, False), ((1, 0), False, False), ((1, 2, 0), True, True)],
)
def test_a_folder_has_arrived_when_it_is_noted_and_a_founder_s_until_another_is(
    noted, founder, joined
):
    members = Members(0, Membership(("a",)))
    for index, folder in enumerate(noted, 1):
        members.append(index, Membership(("a",), infos=(MemberInfo("a", folder),)))
    assert Origin(2).has_arrived(members, "a") is founder
    assert Origin(2, joined=True).has_arrived(members, "a") is joined
