from __future__ import annotations

import pytest

from coordsvc.base.errors import CorruptData
from coordsvc.raft.core import NEVER
from coordsvc.raft.messages import (
    AppendReply,
    AppendRequest,
    Heartbeat,
    HeartbeatReply,
    Membership,
    SnapshotMeta,
    SnapshotOffer,
    TimeoutNow,
    VoteReply,
    VoteRequest,
)
from coordsvc.raft.node import RaftNode, RaftSettings, Role
from tests.scripts.raft_cluster import cluster_of
from tests.scripts.raft_single import LATE, THREE, entry, node_of, sent, terms_of


def meta(index: int, term: int, *, stamp_ms: int = 0) -> SnapshotMeta:
    return SnapshotMeta(index, term, Membership(THREE), stamp_ms)


def test_who_has_no_vote_never_campaigns() -> None:
    node = node_of(voters=("n2", "n3"))
    assert node.deadline() == NEVER
    node.wake(10**9)
    assert node.role is Role.FOLLOWER
    node.step("n2", Heartbeat(1, 0, 0), LATE)
    node.step("n2", TimeoutNow(1), LATE)
    assert node.role is Role.FOLLOWER


def test_who_has_no_vote_forgets_a_leader_that_is_silent() -> None:
    node = node_of(voters=("n2", "n3"))
    node.step("n2", Heartbeat(1, 0, 0), LATE)
    silent = node.deadline()
    assert LATE + 1_000 <= silent < LATE + 1_500
    node.wake(silent - 1)
    assert node.leader == "n2"
    node.wake(silent)
    assert (node.leader, node.role, node.deadline()) == (None, Role.FOLLOWER, NEVER)
    node.step("n2", Heartbeat(1, 0, 0), silent + 1)
    assert node.leader == "n2"


def test_only_the_leader_can_ask_it_to_campaign() -> None:
    node = node_of(term=1)
    node.step("n2", Heartbeat(1, 0, 0), LATE)
    node.step("n3", TimeoutNow(1), LATE)
    assert node.role is Role.FOLLOWER


def test_a_lease_outlives_a_restart_of_who_granted_it() -> None:
    """A new link may hasten an election only where nobody can be relying on our silence."""
    node = node_of(term=1, settings=RaftSettings(lease_reads=True))
    node.link_made("n3", 0)
    assert node.deadline() >= 1_000
    node.wake(999)
    assert node.role is Role.FOLLOWER


def test_a_restarted_sole_voter_keeps_its_promise_to_a_leader_that_was_removed() -> None:
    node = node_of(term=1, voters=("n1",), settings=RaftSettings(lease_reads=True))
    node.wake(999)
    roles = [node.role]
    node.wake(1_000)
    assert [*roles, node.role] == [Role.FOLLOWER, Role.LEADER]


def test_who_grants_a_pre_vote_lets_that_campaign_go_first() -> None:
    node = node_of(term=1)
    node.link_made("n3", 0)
    soon = node.deadline()
    node.step("n2", VoteRequest(2, True, 0, 0), soon - 1)
    assert node.deadline() == soon - 1 + 100
    refused = node_of(1, term=1)
    refused.link_made("n3", 0)
    soon = refused.deadline()
    refused.step("n2", VoteRequest(2, True, 0, 0), soon - 1)
    assert refused.deadline() == soon


def test_a_heartbeat_restarts_the_timer_and_is_answered_at_once() -> None:
    node = node_of(term=1)
    node.step("n2", Heartbeat(1, 0, 4), 700)
    assert node.deadline() == 1_700
    assert node.ready().send_now == [("n2", HeartbeatReply(1, 4))]


def test_a_heartbeat_of_round_0_wants_no_answer() -> None:
    node = node_of(1, term=1)
    node.step("n2", Heartbeat(1, 1, 0), 700)
    ready = node.ready()
    assert ready.commit == 1
    assert not ready.send_now


def test_a_heartbeat_that_commits_what_is_not_here_commits_nothing() -> None:
    node = node_of(1, term=1)
    node.step("n2", Heartbeat(1, 5, 0), LATE)
    assert node.commit == 0


def test_an_append_with_entries_of_a_later_term_than_its_own_is_ignored() -> None:
    node = node_of(1, term=1)
    node.step("n2", AppendRequest(1, 1, 1, 0, [entry(9)]), LATE)
    assert terms_of(node) == [1]
    assert not node.ready().send_after_sync


def test_a_second_leader_of_one_term_is_ignored() -> None:
    node = node_of(term=1)
    node.step("n2", Heartbeat(1, 0, 0), LATE)
    node.ready()
    for message in (
        Heartbeat(1, 0, 1),
        AppendRequest(1, 0, 0, 0, [entry(1)]),
        SnapshotOffer(1, meta(0, 0)),
    ):
        node.step("n3", message, LATE)
    assert (node.leader, node.last_index) == ("n2", 0)
    assert not node.ready()


def test_an_append_from_before_the_commit_is_acknowledged_from_there() -> None:
    node = node_of(1, 1, 1, term=1)
    node.step("n2", AppendRequest(1, 3, 1, 3, []), LATE)
    node.ready()
    node.step("n2", AppendRequest(1, 0, 0, 3, [entry(1)]), LATE)
    assert node.ready().send_after_sync == [("n2", AppendReply(1, True, 3))]
    node.step("n2", AppendRequest(1, 1, 1, 4, [entry(1), entry(1), entry(1)]), LATE)
    assert (node.last_index, node.commit) == (4, 4)


def test_one_acknowledgement_stands_for_several_appends() -> None:
    node = node_of(term=1)
    node.step("n2", AppendRequest(1, 0, 0, 0, [entry(1)]), LATE)
    node.step("n2", AppendRequest(1, 1, 1, 0, [entry(1)]), LATE)
    node.step("n2", AppendRequest(1, 0, 0, 0, []), LATE)
    assert node.ready().send_after_sync == [("n2", AppendReply(1, True, 2))]


def test_an_acknowledgement_does_not_stand_for_one_of_an_earlier_term() -> None:
    """n2 led, lost what it had sent to another leader, and leads again: all of it in one turn."""
    node = node_of(1, term=1)
    node.step("n2", AppendRequest(2, 1, 1, 0, [entry(2), entry(2), entry(2)]), LATE)
    node.step("n2", AppendRequest(4, 1, 1, 0, [entry(3)]), LATE)
    assert terms_of(node) == [1, 3]
    replies = sent(node.ready(), AppendReply)
    assert [reply.index for reply in replies if reply.term == 4] == [2]


def test_a_refusal_is_not_swallowed_by_an_acknowledgement() -> None:
    node = node_of(term=1)
    node.step("n2", AppendRequest(1, 7, 1, 0, []), LATE)
    node.step("n2", AppendRequest(1, 0, 0, 0, [entry(1)]), LATE)
    assert [r.accepted for r in sent(node.ready(), AppendReply)] == [False, True]


def test_an_old_leader_is_told_the_term_whatever_it_says() -> None:
    node = node_of(term=5)
    node.step("n2", Heartbeat(3, 0, 9), LATE)
    node.step("n2", AppendRequest(3, 0, 0, 0, []), LATE)
    node.step("n2", SnapshotOffer(3, meta(9, 1)), LATE)
    node.step("n2", TimeoutNow(3), LATE)
    ready = node.ready()
    assert ready.send_now == [("n2", HeartbeatReply(5, 0))]
    assert ready.send_after_sync == [("n2", AppendReply(5, False, 0))] * 2


def test_an_old_candidate_is_told_the_term_although_a_leader_lives() -> None:
    node = node_of(term=5)
    node.step("n2", Heartbeat(5, 0, 0), LATE)
    node.ready()
    node.step("n3", VoteRequest(3, False, 9, 9), LATE)
    assert node.ready().send_after_sync == [("n3", VoteReply(5, False, False))]


def test_a_lost_link_to_the_leader_shortens_patience_and_frees_the_vote() -> None:
    node = node_of(term=1)
    node.step("n2", Heartbeat(1, 0, 0), 100)
    node.link_lost("n3", 200)
    assert node.deadline() == 1_100
    node.link_lost("n2", 200)
    assert node.deadline() == 200
    node.step("n3", VoteRequest(2, True, 0, 0), 200)
    assert sent(node.ready(), VoteReply)[0].granted
    node.step("n2", Heartbeat(1, 0, 0), 201)
    node.step("n3", VoteRequest(2, True, 0, 0), 202)
    assert not sent(node.ready(), VoteReply)[0].granted


def test_the_longer_log_is_elected_soon_although_it_asked_too_early() -> None:
    cluster = cluster_of(*THREE)
    cluster.partition("n3")
    cluster.elect("n1")
    cluster.cut.clear()
    longer, shorter = cluster.members["n2"].node, cluster.members["n3"].node
    shorter.step("n1", Heartbeat(1, 0, 0), cluster.now)
    cluster.crash("n1")
    for node in (longer, shorter):  # refused: for the leader's sake, then for its log
        node.link_lost("n1", cluster.now)
        node.wake(cluster.now)
        cluster.settle()
    assert longer.role is shorter.role is Role.CANDIDATE
    cluster.now += RaftSettings().heartbeat_ms
    longer.wake(cluster.now)
    cluster.settle()
    assert longer.role is Role.LEADER


def test_a_shorter_log_hurries_nobody_who_has_a_leader_or_a_later_term() -> None:
    node = node_of(1, term=2)
    patience = node.deadline()
    node.step("n3", VoteRequest(2, True, 0, 0), 100)
    assert node.deadline() == patience
    node.step("n2", Heartbeat(2, 0, 0), 100)
    patience = node.deadline()
    node.step("n3", VoteRequest(3, True, 0, 0), 200)
    assert node.deadline() == patience


def test_an_offer_of_what_is_here_is_answered_at_once() -> None:
    node = node_of(1, 1, term=1)
    node.step("n2", AppendRequest(1, 2, 1, 2, []), LATE)
    node.ready()
    node.step("n2", SnapshotOffer(1, meta(2, 1)), LATE)
    assert node.ready().send_after_sync == [("n2", AppendReply(1, True, 2))]
    node.step("n2", SnapshotOffer(1, meta(9, 1)), LATE)
    assert not node.ready()


def test_a_snapshot_takes_the_place_of_a_log_that_lacks_its_entry() -> None:
    node = node_of(1, 1, term=3)
    node.step("n2", Heartbeat(3, 0, 0), LATE)
    node.ready()
    new = SnapshotMeta(9, 3, Membership(("n1", "n2")), 77)
    assert node.restored(new, LATE)
    assert (node.first_index, node.last_index, node.commit) == (10, 9, 9)
    assert (node.membership.voters, node.last_stamp_ms, node.snapshot) == (("n1", "n2"), 77, new)
    ready = node.ready()
    assert (ready.commit, ready.membership_changed) == (9, True)
    assert ready.send_after_sync == [("n2", AppendReply(3, True, 9))]


def test_a_snapshot_of_what_the_log_has_keeps_the_log() -> None:
    node = node_of(1, 1, 2, 2, term=3)
    assert not node.restored(meta(3, 2), LATE)
    assert (terms_of(node), node.commit, node.snapshot.index) == ([1, 1, 2, 2], 3, 3)
    assert not node.ready().send_after_sync, "nobody leads who could be told"


def test_a_snapshot_that_comes_late_moves_nothing_back() -> None:
    node = node_of(1, 1, term=1)
    node.step("n2", AppendRequest(1, 2, 1, 2, []), LATE)
    assert not node.restored(meta(1, 1), LATE)
    assert (node.commit, node.last_index, node.snapshot.index) == (2, 2, 0)


def test_a_leader_that_is_sending_something_large_is_not_silent_and_hears_of_it() -> None:
    node = node_of(term=1)
    node.step("n2", Heartbeat(1, 0, 4), 0)
    node.ready()
    signs = []
    for now in range(50, 3_000, 50):
        node.part_came("n2", now)
        node.wake(now)
        signs += sent(node.ready(), HeartbeatReply)
    assert (node.leader, node.role) == ("n2", Role.FOLLOWER)
    assert signs == [HeartbeatReply(1, 0)] * 30, "one for each heartbeat"


def test_what_somebody_else_is_sending_is_no_sign_of_the_leader() -> None:
    node = node_of(term=1)
    node.step("n2", Heartbeat(1, 0, 4), 0)
    due = node.deadline()
    node.part_came("n3", 500)
    assert node.deadline() == due
    node.passive = True
    node.part_came("n2", 500)
    assert node.deadline() == due


def prospects(node: RaftNode, now: int) -> list[VoteReply]:
    """Return what n3 hears when it asks for a pre-vote."""
    node.ready()
    node.step("n3", VoteRequest(node.term + 1, True, 0, 0), now)
    return sent(node.ready(), VoteReply)


@pytest.mark.parametrize(("sync_ms", "others_ms"), [(2_000, 2_000), (60_000, 3_000)])
def test_who_has_voted_helps_no_new_election_while_votes_wait_for_disks(sync_ms, others_ms):
    node = node_of()
    node.step("n2", VoteRequest(1, False, 0, 0), 0)
    assert node.deadline() == NEVER
    assert prospects(node, sync_ms - 1) == []
    node.vote_persisted(1, sync_ms)
    assert node.deadline() == sync_ms + others_ms + 1_000
    assert prospects(node, sync_ms + others_ms - 1) == []
    assert prospects(node, sync_ms + others_ms) == [VoteReply(2, True, True)]


@pytest.mark.parametrize("heard_at", [1_000, 2_000], ids=["before the sync", "after it"])
def test_no_votes_are_waited_for_once_a_leader_was_heard(heard_at):
    node = node_of()
    node.step("n2", VoteRequest(1, False, 0, 0), 0)
    if heard_at == 2_000:
        node.vote_persisted(1, 2_000)
    node.step("n2", Heartbeat(1, 0, 0), heard_at)
    node.vote_persisted(1, 2_000)
    node.link_lost("n2", 2_000)
    assert prospects(node, 2_000) == [VoteReply(2, True, True)]


def test_a_stalled_vote_keeps_nobody_waiting_whose_leader_has_come_and_gone() -> None:
    node = node_of()
    node.step("n2", VoteRequest(1, False, 0, 0), 0)
    node.step("n2", Heartbeat(1, 0, 0), 10)
    node.wake(LATE)
    assert node.role is Role.CANDIDATE
    node.vote_persisted(1, LATE)
    assert prospects(node, LATE) == [VoteReply(2, True, True)]


def test_a_request_that_is_repeated_during_a_stall_does_not_lengthen_the_wait() -> None:
    node = node_of()
    for now in (0, 58_000):
        node.step("n2", VoteRequest(1, False, 0, 0), now)
    node.vote_persisted(1, 60_000)
    assert node.deadline() == 60_000 + 3_000 + 1_000


def test_a_vote_of_an_earlier_term_is_neither_waited_for_nor_taken_for_this_terms() -> None:
    """The next term may take its place before it is written at all."""
    node = node_of()
    node.step("n2", VoteRequest(1, False, 0, 0), 0)
    node.step("n3", VoteReply(2, True, False), 0)
    assert node.deadline() == 1_000
    node.step("n3", VoteRequest(2, False, 0, 0), 0)
    node.vote_persisted(1, 10)
    assert node.deadline() == NEVER


def test_who_has_committed_what_its_leader_has_not_stops_and_acknowledges_nothing() -> None:
    """So it is among nodes that were restored from different backups."""
    node = node_of()
    node.step("n2", AppendRequest(1, 0, 0, 3, [entry(1)] * 3), LATE)
    node.step("n3", AppendRequest(2, 1, 1, 3, [entry(1), entry(1), entry(2)]), LATE)
    assert node.last_index == 4, "the same past, told again, is none of that"
    with pytest.raises(CorruptData, match="n2 has not all that is committed here, up to 3"):
        node.step("n2", AppendRequest(3, 2, 1, 2, [entry(3)]), LATE)


def test_it_knows_how_far_the_leader_has_decided_beyond_its_own_log() -> None:
    node = node_of(term=1)
    node.step("n2", AppendRequest(1, 0, 0, 20_000, [entry(1)]), LATE)
    assert (node.commit, node.commit_known) == (1, 20_000)
    node.step("n2", AppendRequest(1, 1, 1, 1, []), LATE)
    assert node.commit_known == node.commit
