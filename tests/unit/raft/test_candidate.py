from __future__ import annotations

import pytest

from coordsvc.raft.core import NEVER
from coordsvc.raft.messages import Heartbeat, Membership, TimeoutNow, VoteReply, VoteRequest
from coordsvc.raft.node import RaftNode, Role
from tests.scripts.raft_cluster import cluster_of
from tests.scripts.raft_single import FIVE, LATE, lead, node_of, sent, sync


def stand(node: RaftNode) -> None:
    """Let n1 win the pre-vote; its own vote is on disk at once."""
    node.wake(LATE)
    for peer, request in node.ready().send_now:
        node.step(peer, VoteReply(request.term, True, True), LATE)
    sync(node, node.ready())


def test_a_sole_voter_elects_itself_at_once() -> None:
    node = node_of(voters=("n1",))
    assert node.deadline() == 0
    node.wake(0)
    assert (node.role, node.term) == (Role.LEADER, 1)


def test_a_candidate_is_never_quiet_for_its_deadline_moves_with_what_it_hears() -> None:
    node = node_of()
    stand(node)
    due = node.deadline()
    node.step("n2", VoteReply(1, False, False), LATE)
    assert node.deadline() < due
    assert not node.ready()
    assert not node.is_quiet


def test_a_late_yes_to_a_pre_vote_is_no_vote() -> None:
    node = node_of()
    node.wake(LATE)
    node.step("n2", VoteReply(1, True, True), LATE)
    assert node.term == 1
    node.step("n3", VoteReply(1, True, True), LATE)
    assert node.role is Role.CANDIDATE


def test_an_answer_to_another_terms_pre_vote_does_not_count() -> None:
    node = node_of(term=4)
    node.wake(LATE)
    node.step("n2", VoteReply(4, True, True), LATE)
    node.step("n2", VoteReply(9, True, True), LATE)
    assert node.term == 4


def test_a_refused_pre_vote_brings_it_up_to_a_later_term() -> None:
    """Nobody votes in an earlier one, and its log may be the only one that can win."""
    node = node_of(1, 1, term=1)
    node.wake(LATE)
    node.ready()
    node.step("n2", VoteReply(8, True, False), LATE)
    assert (node.role, node.term) == (Role.FOLLOWER, 8)
    node.wake(node.deadline())
    assert sent(node.ready(), VoteRequest)[0] == VoteRequest(9, True, 2, 1)


def test_a_vote_cannot_be_taken_back() -> None:
    node = node_of()
    node.wake(LATE)
    node.step("n2", VoteReply(0, True, False), LATE)
    node.step("n2", VoteReply(1, True, True), LATE)
    assert (node.role, node.term) == (Role.CANDIDATE, 0)


def test_after_a_refused_vote_it_tries_again_soon() -> None:
    node = node_of()
    stand(node)
    assert node.deadline() == LATE + 1_000
    node.step("n2", VoteReply(1, False, False), LATE)
    assert node.deadline() == LATE + 100
    node.ready()
    node.wake(LATE + 100)
    assert sent(node.ready(), VoteRequest)[0] == VoteRequest(2, True, 0, 0)
    node.step("n2", VoteReply(2, True, True), LATE + 100)
    assert node.term == 2


def test_a_candidate_that_lost_waits_no_longer_than_one_that_is_tied() -> None:
    node = node_of()
    stand(node)
    node.step("n2", VoteReply(1, False, False), LATE)
    node.step("n3", VoteReply(1, False, False), LATE)
    assert (node.role, node.deadline()) == (Role.FOLLOWER, LATE + 100)


def test_who_campaigns_knows_no_leader_and_follows_whoever_wins() -> None:
    node = node_of(term=1)
    node.step("n2", Heartbeat(1, 0, 0), 10)
    node.wake(LATE)
    assert (node.role, node.leader) == (Role.CANDIDATE, None)
    node.step("n3", VoteReply(2, True, True), LATE)
    node.step("n3", Heartbeat(2, 0, 0), LATE)
    assert (node.role, node.leader) == (Role.FOLLOWER, "n3")


def test_a_candidate_is_not_hurried() -> None:
    node = node_of()
    node.wake(LATE)
    node.ready()
    node.wake(LATE + 1)
    assert not node.ready()


def test_an_election_that_was_asked_for_is_tried_once_then_by_pre_vote() -> None:
    node = node_of(term=1)
    node.step("n2", Heartbeat(1, 0, 0), 10)
    node.step("n2", TimeoutNow(1), 10)
    assert sent(node.ready(), VoteRequest)[0].transfer
    node.vote_persisted(2, 10)
    node.wake(node.deadline())
    assert sent(node.ready(), VoteRequest)[0] == VoteRequest(3, True, 0, 0)


def test_a_candidate_asks_voters_only() -> None:
    cluster = cluster_of("n1", "n2", learners=("n3",))
    cluster.members["n1"].node.wake(LATE)
    assert [to for to, _ in cluster.members["n1"].node.ready().send_now] == ["n2"]


def test_a_late_vote_does_not_move_a_leader() -> None:
    node = node_of()
    lead(node)
    node.step("n3", VoteReply(1, False, True), LATE)
    assert (node.role, node.membership) == (Role.LEADER, Membership(("n1", "n2", "n3")))


def test_patience_begins_when_the_request_has_left_and_grows_by_a_sync_of_the_voters() -> None:
    node = node_of()
    node.wake(LATE)
    node.step("n2", VoteReply(1, True, True), LATE)
    node.ready()
    assert node.deadline() == NEVER
    node.wake(LATE + 1_999)
    assert not node.ready()
    node.vote_persisted(1, LATE + 2_000)
    assert node.deadline() == LATE + 2_000 + 2_000 + 1_000


def test_a_vote_that_comes_during_the_next_pre_vote_still_elects() -> None:
    node = node_of()
    stand(node)
    node.wake(2 * LATE)
    assert sent(node.ready(), VoteRequest)[0].pre
    node.step("n2", VoteReply(1, False, True), 2 * LATE)
    assert (node.role, node.term) == (Role.LEADER, 1)


def test_refusals_that_come_during_the_next_pre_vote_do_not_end_it() -> None:
    node = node_of()
    stand(node)
    node.wake(2 * LATE)
    for peer in ("n2", "n3"):
        node.step(peer, VoteReply(1, False, False), 2 * LATE)
    node.step("n2", VoteReply(2, True, True), 2 * LATE)
    assert node.term == 2


def test_votes_are_void_once_another_has_led_their_term() -> None:
    """It may have changed the voters, and the votes would be counted among others."""
    node = node_of(voters=FIVE)
    stand(node)
    node.step("n2", VoteReply(1, False, True), LATE)
    node.step("n5", Heartbeat(1, 0, 0), LATE)
    node.wake(2 * LATE)
    for peer in ("n2", "n3", "n4"):
        node.step(peer, VoteReply(1, False, True), 2 * LATE)
    assert node.role is Role.CANDIDATE


@pytest.mark.parametrize(
    ("rival", "last_index", "term"),
    [("n2", 1, 1), ("n0", 1, 2), ("n2", 0, 2)],
    ids=["a later name", "an earlier name", "a shorter log"],
)
def test_of_two_equals_whose_pre_votes_cross_the_later_name_goes_first(rival, last_index, term):
    node = node_of(1, term=1, voters=("n0", "n1", "n2"))
    node.wake(LATE)
    node.step(rival, VoteRequest(2, True, last_index, 1), LATE)
    node.step(rival, VoteReply(2, True, True), LATE)
    assert node.term == term


def test_a_rival_is_asked_once_more_in_each_pre_vote_and_then_counts() -> None:
    node, request = node_of(voters=FIVE), VoteRequest(1, True, 0, 0)
    for now in (LATE, 2 * LATE):
        node.wake(now)
        for again in ([request], []):
            node.step("n2", request, now)
            node.ready()
            node.step("n2", VoteReply(1, True, True), now)
            assert sent(node.ready(), VoteRequest) == again
    node.step("n3", VoteReply(1, True, True), 2 * LATE)
    assert node.term == 1
