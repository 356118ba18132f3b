"""Snapshots between whole replicas: who is sent one, and what its clients hear of it."""

import sys

import pytest

from coordsvc.base import limits
from coordsvc.base.vocabulary import codes, ops
from coordsvc.replica import messages
from coordsvc.replica.effects import Effects
from coordsvc.replica.health.health import MEND_MS
from coordsvc.replica.snapshots.compaction import BYTES_PER_NODE
from coordsvc.replica.snapshots.transfer import PATIENCE_MS
from tests.unit.replica.conftest import FakeClient


def lag_behind(cluster, follower):
    """Write so much while `follower` is away that only a snapshot brings it up to date."""
    writer = cluster.client(cluster.leader)
    for round_ in range(3):
        for number in range(20):
            writer.put(f"/{round_}-{number}", bytes(500))
        cluster.settle()
        cluster.advance(50)
    return writer


def test_a_follower_that_lags_too_far_is_sent_a_snapshot(make_cluster):
    cluster = make_cluster(entries=30)
    follower = cluster.followers[0]
    cluster.isolate(follower)
    lag_behind(cluster, follower)
    before = cluster[follower].applied
    cluster.rejoin(follower)
    cluster.advance(500)
    assert any(type(m) is messages.SnapshotChunk for _, _, m in cluster.sent)
    assert cluster[follower].applied > before + 30
    assert len({cluster[name].machine.digest for name in "abc"}) == 1


def test_a_client_whose_write_is_hidden_in_a_snapshot_gets_its_answer(make_cluster):
    cluster = make_cluster(entries=30)
    follower = cluster.followers[0]
    client = cluster.client(follower)
    client.put("/mine")
    cluster.members[follower].turn()
    cluster.members[cluster.leader]
    cluster.deliver()
    cluster.isolate(follower)
    lag_behind(cluster, follower)
    cluster.rejoin(follower)
    cluster.advance(500)
    assert not client.pending or client.closed, "it would wait for ever"


def test_a_snapshot_is_told_to_clients_that_may_have_missed_something(make_cluster):
    cluster = make_cluster(entries=30)
    follower = cluster.followers[0]
    client = cluster.client(follower)
    cluster[follower].watches.add(client, 7, "/", ops.WATCH_SUBTREE)
    cluster.isolate(follower)
    lag_behind(cluster, follower)
    cluster.rejoin(follower)
    cluster.advance(500)
    assert client.of("watch_lost") or client.closed


def test_the_bytes_of_a_log_count_through_restarts(make_cluster):
    """Or a node that is started anew each night would never get rid of it."""
    cluster = make_cluster("a", size=25_000)
    for start in range(3):
        assert cluster["a"].snapshots.compaction.last == 0
        writer = cluster.client("a")
        for number in range(10):
            writer.put(f"/{start}-{number}", bytes(1_000))
        cluster.settle()
        cluster.stop("a")
        cluster.start("a")
        cluster.advance(3_000)
    assert cluster["a"].snapshots.compaction.last > 0


def test_beside_a_few_large_values_snapshots_are_rarer(make_cluster):
    cluster = make_cluster("a", entries=30, per_node=2)
    writer, taken_at = cluster.client("a"), set()
    writer.put("/large", bytes(40 * BYTES_PER_NODE))
    for _ in range(100):
        writer.put("/small", b"")
        cluster.settle()
        taken_at.add(cluster["a"].snapshots.compaction.last)
    assert taken_at == {0, 30}


def test_where_room_is_short_a_large_tree_is_no_reason_to_keep_a_long_log(make_cluster):
    cluster = make_cluster(entries=30, per_node=2)
    lag_behind(cluster, cluster.followers[0])
    full, other = cluster[cluster.leader], cluster[cluster.followers[0]]
    assert full.snapshots.compaction.last == other.snapshots.compaction.last < 60
    full.measured(0)
    cluster.advance(500)
    assert full.snapshots.compaction.last >= 60 > other.snapshots.compaction.last


def test_an_interrupted_snapshot_goes_on_where_it_stood(make_cluster, monkeypatch):
    monkeypatch.setattr(limits, "SNAPSHOT_CHUNK_BYTES", 1_000)
    cluster = make_cluster(entries=30)
    leader, follower = cluster.leader, cluster.followers[0]
    cluster.isolate(follower)
    lag_behind(cluster, follower)
    cluster.rejoin(follower)
    cluster.members[follower].hold_chunks = True
    cluster.settle()
    for _ in range(4):
        cluster.members[follower].store_chunks()
        cluster.settle()
    cluster.cut(leader, follower)
    cluster.members[follower].hold_chunks = False
    cluster.settle()
    cluster.sent.clear()
    cluster.heal(leader, follower)
    cluster.advance(12_000)
    offsets = [m.offset for _, _, m in cluster.sent if type(m) is messages.SnapshotChunk]
    assert offsets[0] == 0
    assert offsets[1] >= 4_000, "what is there need not be sent again"
    assert cluster[follower].applied == cluster[leader].applied


@pytest.fixture
def halfway(make_cluster, monkeypatch):
    """A member that has a part of a snapshot, while the leader has taken newer ones."""
    monkeypatch.setattr(limits, "SNAPSHOT_CHUNK_BYTES", 1_000)
    cluster = make_cluster(entries=30)
    member = cluster.members[cluster.followers[0]]
    cluster.isolate(member.name)
    lag_behind(cluster, member.name)
    member.hold_chunks = True
    cluster.rejoin(member.name)
    cluster.advance(200)
    for _ in range(4):
        member.store_chunks()
        cluster.settle()
    member.index = member.chunks[0].meta.index
    cluster.isolate(member.name)
    member.hold_chunks = False
    lag_behind(cluster, member.name)
    assert cluster[cluster.leader].snapshots.compaction.last > member.index
    cluster.sent.clear()
    return member


def chunks_sent(cluster):
    return [m for _, _, m in cluster.sent if type(m) is messages.SnapshotChunk]


@pytest.mark.parametrize("restarts", [False, True])
def test_an_interrupted_snapshot_goes_on_although_there_are_newer_ones(halfway, restarts):
    cluster = halfway.cluster
    if restarts:
        cluster.stop(halfway.name)
        cluster.start(halfway.name)
    cluster.rejoin(halfway.name)
    cluster.advance(500)
    chunks = chunks_sent(cluster)
    assert {each.meta.index for each in chunks} == {halfway.index}
    assert [each.offset for each in chunks[:2]] == [0, 1_000 if restarts else 5_000]
    assert halfway.replica.applied == cluster[cluster.leader].applied


def test_a_new_leader_need_not_repeat_a_snapshot_that_came_while_the_disk_was_busy(halfway):
    cluster = halfway.cluster
    halfway.hold_chunks = True
    cluster.rejoin(halfway.name)
    cluster.advance(200)
    heir = next(name for name in cluster.followers if name != halfway.name)
    assert cluster[cluster.leader].hand_over(cluster.now, heir)
    cluster.advance(500)
    assert cluster[heir].snapshots.sent_to() == [halfway.name]
    assert [each.meta.index for each in halfway.chunks] == [halfway.index]
    halfway.hold_chunks = False
    cluster.advance(500)
    assert halfway.replica.applied == cluster[heir].applied
    assert halfway.replica.machine.digest == cluster[heir].machine.digest


def test_who_comes_back_late_is_sent_the_latest(halfway):
    cluster = halfway.cluster
    cluster.advance(PATIENCE_MS + 100)
    assert cluster[cluster.leader].snapshots.sent_to() == []
    cluster.rejoin(halfway.name)
    cluster.advance(500)
    assert chunks_sent(cluster)[0].meta.index > halfway.index
    assert halfway.replica.applied == cluster[cluster.leader].applied


@pytest.mark.parametrize("ahead", [0, 1])
def test_a_state_is_not_rebuilt_from_an_interrupted_snapshot_that_it_is_ahead_of(halfway, ahead):
    cluster = halfway.cluster
    leader, request = cluster[cluster.leader], messages.RebuildRequest(halfway.index + ahead)
    effects = Effects()
    leader.health.receive(halfway.name, request, cluster.now, effects)
    assert [read.index for read in effects.read_snapshot] == [0 if ahead else halfway.index]


def test_a_crash_between_a_snapshot_and_the_reset_of_the_log_costs_nothing(make_cluster):
    cluster = make_cluster(entries=30)
    follower = cluster.followers[0]
    cluster.isolate(follower)
    lag_behind(cluster, follower)
    cluster.rejoin(follower)
    member = cluster.members[follower]
    member.hold_chunks = True
    cluster.settle()
    member.hold_chunks, member.slow_disk = False, True
    cluster.settle()
    while member.hold_chunks is False and not member.jobs:
        member.store_chunks()
        cluster.settle()
    cluster.stop(follower)  # the snapshot is durable, the log is not reset
    member.crash()
    member.slow_disk = False
    cluster.start(follower)
    writer = cluster.client(cluster.leader)
    writer.put("/after")
    cluster.advance(300)
    assert cluster[follower].machine.tree.nodes["/after"]
    applied = cluster[follower].applied
    cluster.stop(follower)
    member.crash()
    member.boot()
    assert member.replica.raft.last_index >= applied, "acknowledged entries were lost"


def test_a_start_drops_the_log_that_the_last_process_has_left_behind_its_snapshot(
    make_cluster, monkeypatch
):
    cluster = make_cluster("a", entries=20)
    member = cluster.members["a"]
    monkeypatch.setattr(member.wal, "remove_dropped", lambda: None)
    client = cluster.client("a")
    for _ in range(21):
        client.put("/a", bytes(20_000))
        cluster.advance(50)
    assert member.wal.segments > 5
    cluster.stop("a")
    cluster.start("a")
    cluster.settle()
    assert member.wal.segments <= 3


@pytest.fixture
def receiving(make_cluster):
    """A member to which a snapshot has come, and which has not stored it yet."""
    cluster = make_cluster(entries=30)
    member = cluster.members[cluster.followers[0]]
    member.guest = cluster.client(member.name)
    member.guest.put("/old", b"old data")
    cluster.advance(100)
    cluster.isolate(member.name)
    lag_behind(cluster, member.name)
    assert not member.guest.closed
    member.hold_chunks = member.hold_load = True
    cluster.rejoin(member.name)
    cluster.advance(200)
    assert member.chunks
    return member


def serves(replica):
    client = FakeClient(replica)
    client.read("it", now=replica.now, consistency=ops.STALE)
    return bool(client.of("served"))


def load_and_agree(member):
    cluster = member.cluster
    member.hold_chunks = member.hold_load = False
    cluster.advance(2 * PATIENCE_MS)
    assert serves(member.replica)
    assert len({cluster[name].machine.digest for name in "abc"}) == 1
    assert member.replica.machine.tree.nodes["/old"].data == b"old data"


def test_clients_go_elsewhere_when_a_snapshot_begins_to_come(receiving):
    assert receiving.guest.of("rejected") == [("rejected", codes.BEHIND)]
    assert not serves(receiving.replica)
    load_and_agree(receiving)


def test_the_old_state_may_be_read_again_if_no_more_comes(receiving):
    receiving.cluster.isolate(receiving.name)
    receiving.cluster.advance(PATIENCE_MS)
    assert serves(receiving.replica)


def test_who_catches_up_by_the_log_after_all_serves_again(cluster):
    writer, follower = cluster.client(cluster.leader), cluster[cluster.followers[0]]
    follower.health.await_snapshot(follower.applied, cluster.now)
    assert serves(follower), "it has all of that one"
    follower.health.await_snapshot(cluster[cluster.leader].applied + 1, cluster.now)
    assert not serves(follower)
    writer.put("/a")
    cluster.advance(300)
    assert serves(follower)
    assert not follower.make_way(follower.applied)


def test_the_old_tree_goes_before_the_new_one_is_loaded_and_nobody_reads_meanwhile(receiving):
    replica = receiving.replica
    nodes, before = replica.machine.tree.nodes, (replica.applied, replica.machine.digest)
    replica.snapshots.compaction.started()
    receiving.store_chunks()
    references = sys.getrefcount(nodes)
    assert references <= 2, "only this test has it"
    assert replica.snapshots.compaction.overtaken
    assert (replica.applied, replica.machine.digest) == before
    assert not replica.machine.is_untouched
    receiving.cluster.isolate(receiving.name)
    receiving.cluster.advance(2 * PATIENCE_MS)
    assert not serves(replica)
    receiving.cluster.rejoin(receiving.name)
    load_and_agree(receiving)


def test_entries_that_come_while_a_snapshot_is_loaded_wait_for_it(cluster):
    writer, follower = cluster.client(cluster.leader), cluster[cluster.followers[0]]
    before = follower.applied
    assert follower.make_way(before + 1)
    assert not serves(follower)
    writer.put("/a")
    cluster.advance(300)
    assert follower.decided > follower.applied == before


def test_who_is_elected_while_it_loads_hands_over_and_asks_for_nothing(cluster):
    name = cluster.followers[0]
    assert cluster[name].make_way(cluster[name].applied + 1)
    cluster.advance(100)
    assert cluster[cluster.leader].hand_over(cluster.now, name)
    cluster.advance(100)
    assert cluster[name].leading
    cluster.advance(MEND_MS)
    assert cluster.leader != name
    assert not any(type(m) is messages.RebuildRequest for _, _, m in cluster.sent)


def test_after_a_snapshot_that_cannot_be_loaded_another_is_asked_for(receiving):
    receiving.store_chunks()
    (chunk, _), receiving.loading = receiving.loading, None
    receiving.replica.chunk_failed(chunk)
    receiving.cluster.advance(100)
    assert not serves(receiving.replica)
    assert any(type(m) is messages.RebuildRequest for _, _, m in receiving.cluster.sent)
    load_and_agree(receiving)
