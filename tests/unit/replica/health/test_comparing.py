"""The witnesses of a snapshot."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from coordsvc.raft.messages import Membership
from coordsvc.replica import messages
from coordsvc.replica.effects import Effects
from coordsvc.replica.health.checkpoints import CHECKPOINT_EVERY, Checkpoints
from coordsvc.replica.health.comparing import COMPARE_MS, GRACE_MS, WITNESS_PATIENCE_MS, Comparing
from coordsvc.replica.health.dissent import DISSENT_MS
from tests.unit.replica.divergence import (
    chunks,
    compared,
    corrupt,
    differing,
    fill,
    watch_for,
)


def leave_behind(cluster, *, wrong=None, writes=100):
    """Have the first follower need a snapshot that no comparison has covered; return its name."""
    late, client = cluster.followers[0], cluster.client(cluster.leader)
    cluster.isolate(late)
    cluster.sent.clear()
    watch_for(cluster, lambda: any(isinstance(m, messages.DigestReply) for *_, m in cluster.sent))
    cluster.settle()
    if wrong:
        corrupt(cluster, wrong)
    fill(cluster, client, writes)
    assert cluster[cluster.leader].raft.first_index > cluster[late].raft.last_index + 1
    cluster.sent.clear()
    return late


def silence(cluster, name, monkeypatch):
    """Have a member believe that it differs, and do nothing about it: it tells no digest."""
    monkeypatch.setattr(cluster[name].health, "differs", True)
    monkeypatch.setattr(cluster[name].health, "_mend_at", 2**60)


def delay_answers(cluster, name, monkeypatch):
    """Keep back the digests that a member tells; return the list in which they gather."""
    kept, send = [], cluster.send

    def send_the_rest(sender, receiver, message, encoder):
        if sender == name and isinstance(message, messages.DigestReply):
            kept.append(message)
        else:
            send(sender, receiver, message, encoder)

    monkeypatch.setattr(cluster, "send", send_the_rest)
    return kept


def test_a_snapshot_that_a_witness_contradicts_does_not_leave(make_cluster, monkeypatch):
    cluster = make_cluster(entries=50)
    witness = cluster.followers[1]
    cluster.rejoin(leave_behind(cluster, wrong=cluster.leader))
    cluster.advance(3 * WITNESS_PATIENCE_MS)
    assert not chunks(cluster)
    silence(cluster, witness, monkeypatch)
    cluster.advance(3 * WITNESS_PATIENCE_MS)
    assert not chunks(cluster), "who is there and says nothing has taken nothing back"


@pytest.mark.parametrize("leader_is_wrong", [True, False])
def test_among_five_the_late_one_gets_the_state_of_the_majority(make_cluster, leader_is_wrong):
    cluster = make_cluster("abcde", entries=50)
    wrong, sound = cluster.leader if leader_is_wrong else cluster.followers[1], cluster.followers[2]
    late = leave_behind(cluster, wrong=wrong)
    cluster.rejoin(late)
    watch_for(cluster, lambda: cluster[late].applied == cluster[sound].applied)
    assert cluster[late].machine.digest == cluster[sound].machine.digest


@pytest.mark.parametrize("witness_is_gone", [False, True])
def test_a_snapshot_waits_neither_for_a_timer_nor_for_who_is_gone(make_cluster, witness_is_gone):
    cluster = make_cluster(entries=50)
    witness = cluster.followers[1]
    cluster.rejoin(leave_behind(cluster))
    if witness_is_gone:
        cluster.isolate(witness)
    cluster.settle()
    assert chunks(cluster)


def test_a_witness_that_hangs_is_soon_done_without(make_cluster):
    cluster = make_cluster(entries=50)
    leader, witness = cluster.leader, cluster.followers[1]
    cluster.rejoin(leave_behind(cluster))
    cluster.hold(witness, leader)
    watch_for(cluster, lambda: chunks(cluster), patience_ms=COMPARE_MS + 200)


@pytest.mark.parametrize(("answers", "wait_ms"), [(True, GRACE_MS), (False, WITNESS_PATIENCE_MS)])
def test_a_witness_without_a_digest_is_not_waited_for_for_ever(
    make_cluster, monkeypatch, answers, wait_ms
):
    cluster = make_cluster(entries=50)
    witness = cluster.followers[1]
    cluster.rejoin(leave_behind(cluster))
    if answers:
        silence(cluster, witness, monkeypatch)
    else:
        delay_answers(cluster, witness, monkeypatch)
    cluster.advance(wait_ms - 200)
    assert not chunks(cluster)
    cluster.advance(400)
    assert chunks(cluster)


def test_a_witness_is_heard_that_takes_longer_than_a_round(make_cluster, monkeypatch):
    cluster = make_cluster(entries=50)
    leader, witness = cluster.leader, cluster.followers[1]
    cluster.rejoin(leave_behind(cluster, wrong=leader))
    answers = delay_answers(cluster, witness, monkeypatch)
    cluster.advance(200)
    cluster.client(leader).put("/further")
    cluster.advance(COMPARE_MS + 500)
    cluster[leader].receive(witness, answers[0], cluster.now)
    cluster.advance(WITNESS_PATIENCE_MS)
    assert not chunks(cluster)


def test_a_witness_that_knows_only_checkpoints_is_heard(make_cluster, monkeypatch):
    cluster = make_cluster(entries=50)
    leader, witness = cluster.leader, cluster.followers[1]
    cluster.rejoin(leave_behind(cluster, wrong=leader, writes=CHECKPOINT_EVERY))
    answers = delay_answers(cluster, witness, monkeypatch)
    cluster.advance(200)
    for each in list(answers):
        digest = each.digest if each.index == CHECKPOINT_EVERY else 0
        cluster[leader].receive(witness, messages.DigestReply(each.index, digest), cluster.now)
    cluster.advance(2 * WITNESS_PATIENCE_MS)
    assert not chunks(cluster)


def test_a_contradiction_outlasts_absence_and_an_election_but_not_for_ever(make_cluster):
    cluster = make_cluster(entries=50)
    leader, witness = cluster.leader, cluster.followers[1]
    late = leave_behind(cluster, wrong=leader)
    compared(cluster)
    cluster.stop(witness)
    watch_for(cluster, lambda: not cluster[leader].leading)
    cluster.rejoin(late)
    cluster.advance(DISSENT_MS - 20_000)
    assert cluster[leader].health.comparing.disputed
    assert not chunks(cluster)
    cluster.advance(40_000)
    assert chunks(cluster)


def test_the_leader_that_hangs_holds_up_its_heir_only_briefly(make_cluster):
    cluster = make_cluster(entries=50)
    old, heir = cluster.leader, cluster.followers[1]
    late = leave_behind(cluster)
    cluster.rejoin(late)
    for other in (late, heir):
        cluster.hold(old, other)
    watch_for(cluster, lambda: cluster[heir].leading)
    watch_for(cluster, lambda: cluster[late].applied > 100, patience_ms=GRACE_MS + 200)


def test_a_leader_that_is_rebuilt_sends_the_snapshot_that_it_had_to_refuse(
    make_cluster, monkeypatch
):
    cluster = make_cluster(entries=50)
    leader = cluster.leader
    cluster.rejoin(leave_behind(cluster))
    silence(cluster, leader, monkeypatch)
    cluster.advance(500)
    assert not chunks(cluster)
    cluster[leader].health.rebuilt(cluster[leader].applied)
    cluster.advance(500)
    assert chunks(cluster)


def test_a_leader_that_is_outvoted_gives_up_what_it_is_sending(make_cluster):
    cluster = make_cluster("abcde", entries=50)
    leader = cluster[cluster.leader]
    cluster.rejoin(leave_behind(cluster, wrong=cluster.leader))
    watch_for(cluster, leader.snapshots.sent_to)
    watch_for(cluster, lambda: leader.health.differs)
    assert leader.leading
    assert leader.snapshots.sent_to() == []


def test_who_comes_back_is_compared_at_once(cluster):
    victim = cluster.followers[0]
    compared(cluster)
    cluster.isolate(victim)
    corrupt(cluster, victim)
    cluster.rejoin(victim)
    watch_for(cluster, lambda: differing(cluster) == [victim], patience_ms=100)


@pytest.fixture
def stand():
    """The leader a, at index 5 of the term before its own, with a snapshot that waits."""
    raft = Mock(commit=5, term=2, membership=Membership(("a", "b", "c")))
    raft.peers.return_value = {"b": None}
    raft.term_at = lambda index: 1 if index <= 5 else 2
    host = SimpleNamespace(node="a", machine=SimpleNamespace(revision=5, digest=7))
    snapshots = Mock(unvouched_index=5, release=Mock(return_value=[]))
    comparing = Comparing(
        host, raft, Checkpoints(), snapshots, linked=(), outvoted=Mock(), log=Mock()
    )
    return raft, snapshots, comparing


def test_a_new_leader_asks_again_once_it_knows_how_far_the_others_can_be(stand):
    raft, _, comparing = stand
    effects = Effects()
    for commit in (5, 8, 9):
        raft.commit = commit
        comparing.go_on(0, effects)
    assert [query.index for _, query in effects.send] == [5, 8]


def test_while_the_voters_change_it_takes_both_majorities(stand):
    raft, snapshots, comparing = stand
    raft.membership = Membership(("a",), ("a", "b", "c"))
    comparing.go_on(0, Effects())
    comparing.on_reply("b", messages.DigestReply(5, 8))
    comparing.go_on(0, Effects())
    assert snapshots.held
