"""A member that has lost its folder catches up through memberships that meant the lost one."""

import pytest

from coordsvc.raft.messages import AppendRequest, MemberInfo, VoteRequest
from coordsvc.replica.members.changes import MembersChange, replacement_of
from tests.unit.replica.conftest import Cluster, FakeClient


def ordered(cluster, change):
    outcomes = []
    cluster[cluster.leader].change_members(change, outcomes.append)
    cluster.advance(500)
    assert [outcome.fault for outcome in outcomes] == [None]


def grown(founders, later):
    """Return a cluster that began with `founders`, and is led by the last that came later."""
    cluster = Cluster(founders, known=True, kept=1_000)
    for name in later:
        ordered(cluster, MembersChange(add=(MemberInfo(name, joins=True),)))
        cluster.join(name)
        cluster.advance(1_000)
    assert cluster[cluster.leader].hand_over(cluster.now, later[-1])
    cluster.advance(500)
    return cluster


def replace(cluster, name):
    ordered(cluster, replacement_of(cluster[cluster.leader].raft.membership, name, None))


@pytest.mark.parametrize("restarts", [False, True], ids=["the leader is gone", "it restarts"])
@pytest.mark.parametrize("members", ["", "abc"], ids=["joins", "names the others"])
def test_a_founder_does_not_lead_by_the_past_however_far_it_has_come(members, restarts):
    cluster = grown("a", "bc")
    cluster.stop("a")
    replace(cluster, "a")
    raft, was_alone = cluster["c"].raft, False
    for last in range(1, raft.last_index + 1):
        cluster.wipe("a", members)
        cluster.isolate("a")
        past = AppendRequest(raft.term, 0, 0, last, raft.entries(1, last))
        cluster["a"].receive("c", past, cluster.now)
        cluster.settle()
        if restarts:
            cluster.members["a"].boot()
        cluster.advance(2_000)
        assert cluster["a"].raft.last_index == last
        assert not cluster["a"].leading
        was_alone |= cluster["a"].raft.membership.voters == ("a",)
    assert was_alone
    cluster.rejoin("a")
    cluster.advance(3_000)
    assert cluster["c"].hand_over(cluster.now, "a")
    cluster.advance(500)
    assert cluster.leader == "a"


@pytest.fixture
def begun_anew():
    """Return a cluster of which the founder has begun alone once more, unseen by the others."""
    cluster = grown("a", "bc")
    cluster.down |= {"b", "c"}
    cluster.wipe("a", "a")
    cluster.down.clear()
    cluster.advance(500)
    assert cluster["a"].leading
    return cluster


def test_a_founder_that_has_begun_anew_leads_no_longer_when_it_meets_the_others(begun_anew):
    begun_anew.rejoin("a")
    begun_anew.advance(2_000)
    assert not begun_anew["a"].leading
    assert "another data folder" in begun_anew["a"].members.gate.standing


def test_nor_does_a_later_term_of_its_own_keep_it_from_hearing_that():
    cluster = Cluster(known=True, start=False)
    cluster.stop("c")
    cluster.elect()
    cluster.start("c")
    cluster.advance(500)
    for name in "bc":
        cluster.stop(name)
    cluster.wipe("a", "a")
    FakeClient(cluster["a"]).open()
    for _ in range(3):
        cluster.advance(500)
        cluster.members["a"].boot()
    cluster.advance(500)
    cluster.members["b"].boot()
    alone, real = (cluster[name].members.gate for name in "ab")
    ours, theirs = real.greeting().knowledge, alone.greeting().knowledge
    assert ours.committed <= theirs.index < ours.index
    assert ours.last_term < theirs.last_term
    assert alone.refusal_of(real.greeting()) is None
    assert "another data folder" in real.refusal_of(alone.greeting()).text


def test_nor_is_what_it_has_made_meanwhile_taken_for_the_beginning_of_theirs(begun_anew):
    founder, leader = begun_anew["a"], begun_anew["c"]
    leader.change_members(replacement_of(leader.raft.membership, "a", None), lambda _: None)
    begun_anew.advance(500)
    assert leader.raft.membership.learners == ("a",)
    assert "--join" in founder.members.gate.refusal_of(leader.members.gate.greeting()).text


@pytest.mark.parametrize("restarts", [False, True], ids=["goes on", "restarts"])
@pytest.mark.parametrize("lacks", ["the joint entry", "the last entry"])
@pytest.mark.parametrize("afresh", [False, True], ids=["removed", "replaced"])
def test_who_came_later_and_goes_can_finish_that_although_no_folder_is_noted(
    afresh, lacks, restarts
):
    cluster = grown("a", "b")
    leaver, send = cluster["b"], cluster.send
    change = replacement_of(leaver.raft.membership, "b", None)

    def send_until_then(sender, receiver, message, encoder):
        now = leaver.raft.membership
        if "b" in now.voters or (now.voters_old and lacks == "the last entry"):
            send(sender, receiver, message, encoder)

    cluster.send = send_until_then
    leaver.change_members(change if afresh else MembersChange(remove=("b",)), lambda _: None)
    cluster.advance(3_000)
    assert leaver.raft.last_index > cluster["a"].raft.last_index
    cluster.send = send
    if restarts:
        cluster.stop("b")
        cluster.start("b")
    cluster.advance(10_000)
    assert any(member.replica.leading for member in cluster.up())
    assert cluster["a"].raft.membership_index <= cluster["a"].raft.commit


def test_who_waits_to_be_added_does_not_vote_for_a_founder_that_has_never_run():
    cluster = Cluster(known=True, start=False)
    cluster.stop("c")
    cluster.elect()
    cluster.stop("b")
    cluster.wipe("a", "")
    cluster.start("c")
    cluster.advance(10_000)
    assert not cluster["c"].leading


def test_nor_for_one_that_has_let_it_in():
    cluster = Cluster(known=True, start=False)
    cluster.join("a")
    cluster["a"].raft.passive = False
    cluster["a"].receive("c", VoteRequest(1, False, 0, 0), cluster.now)
    assert (cluster["a"].raft.term, cluster["a"].raft.vote) == (1, None)


def test_a_lost_folder_that_one_member_never_heard_of_does_not_make_that_one_leader():
    cluster = Cluster(known=True, start=False)
    cluster.stop("c")
    cluster.elect()
    leader, unaware = cluster.leader, next(name for name in "ab" if name != cluster.leader)
    cluster.stop(unaware)
    cluster.start("c")
    cluster.advance(300)
    assert cluster.client(leader).session, "which only the leader and c have"
    cluster.stop(leader)
    cluster.wipe("c")
    cluster.start(unaware)
    cluster.advance(10_000)
    assert not any(member.replica.leading for member in cluster.up())


def test_two_founders_go_on_if_only_one_of_them_has_the_first_entry():
    cluster = Cluster("ab", known=True, start=False)
    send = cluster.send
    cluster.send = lambda *what: isinstance(what[2], AppendRequest) or send(*what)
    cluster.advance(5_000)
    assert {bool(cluster[name].raft.last_index) for name in "ab"} == {False, True}
    cluster.send = send
    for name in "ab":
        cluster.stop(name)
        cluster.start(name)
    cluster.elect()


def test_a_leader_that_stood_still_from_the_start_finds_no_majority_in_who_waits_to_be_added():
    cluster = Cluster(known=True, start=False)
    while not any(member.replica.leading for member in cluster.up()):
        cluster.advance(1)
    old, (_, lost) = cluster.leader, cluster.followers
    assert not cluster[old].raft.membership.info_of(lost).identity
    cluster.join(lost)
    assert cluster[old].members.gate.refusal_of(cluster[lost].members.gate.greeting())


@pytest.mark.parametrize("members", ["", "abc"], ids=["joins", "names the others"])
def test_who_is_taken_in_afresh_is_let_in_only_when_its_old_vote_counts_no_longer(members):
    cluster = Cluster(known=True)
    cluster.advance(500)
    leader, lost = cluster[cluster.leader], cluster.followers[0]
    cluster.stop(lost)
    send = cluster.send
    cluster.send = lambda *what: leader.raft.membership.voters_old or send(*what)
    leader.change_members(replacement_of(leader.raft.membership, lost, None), lambda _: None)
    cluster.advance(200)
    assert lost in leader.raft.membership.voters_old
    cluster.wipe(lost, members)
    assert leader.members.gate.refusal_of(cluster[lost].members.gate.greeting())
    cluster.send = send
    cluster.advance(1_000)
    cluster.rejoin(lost)
    cluster.advance(3_000)
    assert cluster[lost].raft.membership.voters == ("a", "b", "c")
    assert not cluster[lost].members.gate.standing


def test_who_has_only_the_beginning_of_the_log_does_not_vote_for_one_that_is_as_far_behind():
    cluster = Cluster(known=True, start=False, kept=1_000)
    cluster.stop("c")
    cluster.elect()
    raft, (stale,) = cluster[cluster.leader].raft, cluster.followers
    cluster.stop(stale)
    cluster.start("c")
    cluster.advance(500)
    ordered(cluster, MembersChange(add=tuple(MemberInfo(name, joins=True) for name in "de")))
    for name in "de":
        cluster.join(name)
    cluster.advance(3_000)
    cluster.stop("c")
    replace(cluster, "c")
    leader, last = cluster.leader, cluster[stale].raft.last_index
    cluster.join("c")
    cluster.isolate("c")
    cluster["c"].receive(leader, AppendRequest(raft.term, 0, 0, last, raft.entries(1, last)), 0)
    cluster.down.discard(stale)
    cluster.heal(stale, "c")
    cluster.advance(5_000)
    assert cluster["c"].raft.last_index == last
    assert not cluster[stale].leading


def test_a_founder_that_came_late_is_left_to_decide_alone_only_when_its_folder_is_noted():
    cluster = Cluster(known=True, start=False, kept=1_000)
    cluster.stop("c")
    cluster.elect()
    leader = cluster[cluster.leader]
    for change in (MembersChange(add=(MemberInfo("d"),)), MembersChange(remove=("a", "b"))):
        leader.change_members(change, lambda _: None)
    while not leader.raft.membership.learners:
        cluster.advance(1)
    cluster.advance(1)
    cluster.start("c")
    cluster.advance(5_000)
    assert cluster["c"].leading


def test_nobody_is_promoted_who_lacks_the_entry_that_notes_its_folder():
    """It would give no vote, and of two voters that would leave no leader for ever."""
    cluster = Cluster("a", known=True)
    ordered(cluster, MembersChange(add=(MemberInfo("b"),)))
    leader, send, outcomes = cluster["a"], cluster.send, []

    def send_until_then(sender, receiver, message, encoder):
        if type(message) is not AppendRequest or not leader.raft.membership.info_of("b").identity:
            send(sender, receiver, message, encoder)

    cluster.send = send_until_then
    leader.change_members(MembersChange(promote=("b",)), outcomes.append)
    cluster.advance(100)  # b has caught up when it has what was committed by now
    cluster.join("b")
    cluster.advance(500)
    assert 0 < cluster["b"].raft.last_index < leader.raft.membership_index
    cluster.advance(2_000)
    assert "not noted yet" in outcomes[0].text


def test_to_note_a_folder_does_not_outdate_the_revision_of_the_change_that_waits_for_it():
    cluster = Cluster(known=True)
    ordered(cluster, MembersChange(add=(MemberInfo("d"),)))
    leader, outcomes = cluster[cluster.leader], []
    change = MembersChange(promote=("d",), expected=leader.raft.membership_index)
    leader.change_members(change, outcomes.append)
    cluster.join("d")
    cluster.advance(2_000)
    assert [outcome.fault for outcome in outcomes] == [None]


def test_nobody_begins_afresh_and_votes_in_one_step():
    cluster = Cluster(known=True)
    name, outcomes = cluster.followers[0], []
    change = MembersChange(add=(MemberInfo(name),), promote=(name,), remove=(name,))
    cluster[cluster.leader].change_members(change, outcomes.append)
    cluster.advance(2_000)
    assert "not noted yet" in outcomes[0].text


def test_nobody_is_promoted_whose_folder_is_not_noted():
    cluster = Cluster(known=True)
    leader, outcomes = cluster[cluster.leader], []
    for change in (MembersChange(add=(MemberInfo("d"),)), MembersChange(promote=("d",))):
        leader.change_members(change, outcomes.append)
    while not leader.raft.membership.learners:
        cluster.advance(1)
    cluster.join("d")
    while len(outcomes) < 2:
        cluster.advance(1)
    assert [outcome.fault for outcome in outcomes] == [None, None]
    assert leader.raft.membership.info_of("d").identity
