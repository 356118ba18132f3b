"""How a leader hands over (thesis 3.10)."""

from __future__ import annotations

import pytest

from coordsvc.base import limits
from coordsvc.raft.messages import AppendReply, AppendRequest, HeartbeatReply, TimeoutNow
from coordsvc.raft.node import RaftNode, Refusal
from tests.scripts.raft_single import LATE, ack, sent
from tests.unit.raft.test_leader import leader


def test_a_handover_is_given_up_after_an_election_timeout() -> None:
    node = leader()
    assert node.transfer_to("n2", LATE)
    assert node.handing_over
    for now in range(LATE, LATE + 1_000, 100):
        node.step("n3", HeartbeatReply(1, 1), now)
        node.wake(now)
    assert node.propose([b"a"], 0, LATE + 999) is None
    assert node.deadline() == LATE + 1_000
    node.wake(LATE + 1_000)
    assert not node.handing_over
    assert node.propose([b"a"], 0, LATE + 1_000)


def test_a_successor_that_took_long_to_catch_up_has_its_time_to_be_elected() -> None:
    node = leader()
    node.propose([b"a"], 0, LATE)
    node.transfer_to("n2", LATE)
    for now in range(LATE, LATE + 1_800, 100):
        if now == LATE + 800:
            node.step("n2", AppendReply(1, True, 2), now)
        node.step("n3", HeartbeatReply(1, 1), now)
        node.wake(now)
        assert node.handing_over
    assert len(sent(node.ready(), TimeoutNow)) == 1 + 6, "then, and for half its time"
    node.wake(LATE + 1_800)
    assert node.propose([b"b"], 0, LATE + 1_800)


def test_a_handover_needs_a_voter_that_is_not_us_and_one_at_a_time() -> None:
    node = leader()
    assert not node.transfer_to("n1", LATE)
    assert not node.transfer_to("n9", LATE)
    assert node.transfer_to("n2", LATE)
    assert not node.transfer_to("n3", LATE)
    assert [to for to, m in node.ready().send_now if type(m) is TimeoutNow] == ["n2"]
    outcome = node.propose_membership(voters=("n1",), learners=(), stamp_ms=0, now=LATE)
    assert outcome is Refusal.HANDING_OVER


def test_a_successor_whose_log_is_not_full_is_not_asked_yet() -> None:
    node = leader()
    node.propose([b"a", b"b"], 0, LATE)
    node.transfer_to("n2", LATE)
    ack(node, "n2", index=2)
    assert not sent(node.ready(), TimeoutNow)


def removing(gone: str) -> RaftNode:
    """Return a leader of five that has appended the joint membership by which one goes."""
    everybody = ("n1", "n2", "n3", "n4", "n5")
    node = leader(voters=everybody)
    left = tuple(name for name in everybody if name != gone)
    node.propose_membership(voters=left, learners=(), stamp_ms=0, now=LATE)
    node.ready()
    return node


def asked_to_run(node: RaftNode) -> set[str]:
    return {to for to, message in node.ready().send_now if type(message) is TimeoutNow}


@pytest.mark.parametrize("gone", ["n5", "n1"])
def test_a_joint_membership_is_not_ended_while_a_successor_runs(gone: str) -> None:
    """It would lose against all who have that entry, and its term depose this leader."""
    node = removing(gone)
    joint = node.last_index
    assert node.transfer_to("n2", LATE)
    ack(node, "n2")
    assert asked_to_run(node) == {"n2"}, "it may be that only another leader can commit it"
    ack(node, "n3", "n4")
    assert node.commit == node.last_index == joint
    node.wake(LATE + 1_000)
    assert not node.membership.voters_old, "the handover is given up"


def test_nor_when_a_handover_is_given_up_before_it_is_committed() -> None:
    node = removing("n5")
    assert node.transfer_to("n2", LATE)
    node.wake(LATE + 1_000)
    assert not node.handing_over
    assert node.membership.voters_old


def test_a_leader_that_is_removed_sets_up_no_rival_to_its_successor() -> None:
    node = removing("n1")
    ack(node, "n2", "n3", "n4", index=node.last_index)
    assert node.transfer_to("n4", LATE)
    ack(node, "n4", "n3", "n2")
    assert node.leader is None
    assert asked_to_run(node) == {"n4"}


def test_an_heir_that_is_behind_is_sent_long_appends_since_writes_wait_for_it() -> None:
    node = leader(voters=("n1", "n2"))
    for _ in range(100):
        node.propose([b""] * 100, 0, LATE)
    assert node.transfer_to("n2", LATE)
    (request,) = sent(node.ready(), AppendRequest)
    assert len(request.entries) == limits.APPEND_ENTRIES_MAX
