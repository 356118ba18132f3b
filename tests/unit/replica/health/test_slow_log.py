"""When a slow disk costs a leader its office."""

import pytest

from coordsvc.raft.progress import UP_MS
from coordsvc.replica.effects import Effects
from coordsvc.replica.health.slow_log import (
    REST_MS,
    SLOW_MS,
    STUCK_MS,
    SlowLog,
    keeps_quorum_waiting,
)
from coordsvc.replica.snapshots.traffic import TRIM_EVERY
from coordsvc.replica.snapshots.transfer import PATIENCE_MS
from tests.unit.replica.conftest import FakeClient
from tests.unit.replica.test_replica_snapshots import lag_behind

STEP_MS = 50


def looks(slow, waits, *, since=0, logs=((5, 9, 9),)):
    """Look every STEP_MS; return when leadership was to be handed over.

    `logs` are what is durable here, committed, and proposed, at one look after the other; the last
    of them stays.
    """
    handed = []
    for number, waits_ms in enumerate(waits):
        now = since + (number + 1) * STEP_MS
        durable, commit, last = logs[min(number, len(logs) - 1)]
        if slow.look(now, waits_ms=waits_ms, durable=durable, commit=commit, last=last):
            handed.append(now)
    return handed


def test_a_log_that_hangs_is_given_a_second():
    assert looks(SlowLog(0), range(50, STUCK_MS, 50)) == [SLOW_MS]


def test_a_log_that_is_slow_most_of_the_time_counts_too():
    assert looks(SlowLog(0), [0, 50, 100, 150] * 20) == [1_950]


def test_some_hiccups_do_not():
    assert looks(SlowLog(0), [0, 0, 200, 50] * 100) == []


def test_where_nobody_has_more_on_disk_another_would_do_no_better():
    assert looks(SlowLog(0), [500] * 100, logs=[(9, 9, 9)]) == []


def test_where_a_quorum_goes_on_without_this_disk_it_counts():
    logs = [(5, 9 + number, 20 + number) for number in range(100)]
    assert looks(SlowLog(0), [500] * 30, logs=logs) == [SLOW_MS]


def test_where_the_others_were_ahead_and_stand_still_too_it_does_not():
    logs = [(5, 9, 20)]  # a quorum got further than this disk, and then no further
    assert looks(SlowLog(0), [500] * 100, logs=logs) == []


def test_it_does_not_go_round():
    slow = SlowLog(0)
    first = looks(slow, [500] * 100)
    assert len(first) == 1
    assert looks(slow, [500] * 1_000, since=5_000) == [first[0] + REST_MS]


def test_a_process_that_stood_still_says_nothing_of_its_disk():
    slow = SlowLog(0)
    assert not slow.look(60_000, waits_ms=60_000, durable=5, commit=9, last=9)


def test_there_is_no_rest_for_a_log_that_is_stuck():
    slow = SlowLog(0)
    assert looks(slow, [500] * 20) == [SLOW_MS]
    assert looks(slow, range(50, STUCK_MS + 500, 50), since=2_000) == [2_000 + STUCK_MS]


@pytest.mark.parametrize("trouble", [None, "it is gone", "it is full", "the other hangs too"])
def test_a_disk_that_hangs_gives_way_if_a_quorum_lacks_only_its_snapshot(make_cluster, trouble):
    cluster = make_cluster(entries=30)
    old, behind, other = cluster.leader, *cluster.followers
    cluster.isolate(behind)
    writer = lag_behind(cluster, behind)
    cluster.members[old].slow_disk = True
    cluster.members[other].slow_disk = trouble == "the other hangs too"
    cluster[old].snapshot_piece = lambda *_, **__: None  # the read never ends
    writer.put("/a")
    cluster.rejoin(behind)
    cluster.advance(STUCK_MS - 500)
    assert cluster.leader == old
    raft, now = cluster[old].raft, cluster.now
    both, is_ahead = {behind, other}, trouble != "the other hangs too"
    assert keeps_quorum_waiting(raft, both, {behind}, now) == is_ahead
    assert not keeps_quorum_waiting(raft, {other}, {behind}, now)
    assert not keeps_quorum_waiting(raft, both, {behind}, now + UP_MS)
    if trouble == "it is full":
        cluster[old].health.room.told(behind, full=True)
    elif trouble == "it is gone":
        cluster.isolate(behind)
    cluster.advance(SLOW_MS + 2_000)
    assert cluster.leader == (old if trouble else other)
    assert ("/a" in cluster[other].machine.tree.nodes) == (not trouble)


@pytest.mark.parametrize("is_restarted", [False, True])
def test_one_that_does_not_store_what_it_was_sent_could_not_vote_either(make_cluster, is_restarted):
    cluster = make_cluster(entries=30)
    old, behind, other = cluster.leader, *cluster.followers
    cluster.isolate(behind)
    writer = lag_behind(cluster, behind)
    cluster.members[behind].hold_chunks = True
    cluster.rejoin(behind)
    cluster.advance(500)
    cluster.members[old].slow_disk = True
    cluster[old].snapshot_piece = lambda *_, **__: None
    if is_restarted:
        cluster.stop(behind)
        cluster.members[behind].hold_chunks = False
        cluster.start(behind)
    writer.put("/a")
    cluster.advance(3 * PATIENCE_MS)
    assert cluster.leader == (other if is_restarted else old)


def test_a_quorum_that_is_ahead_and_gets_no_further_does_not_wait_for_this_disk(cluster):
    old = cluster.leader
    writer = cluster.client(old)
    cluster.members[old].slow_disk = True
    writer.put("/a")
    cluster.advance(100)
    assert cluster[old].raft.commit > cluster[old].raft.durable_index
    assert not keeps_quorum_waiting(cluster[old].raft, cluster.followers, (), cluster.now)


def hang(cluster, name):
    """Have its disk neither write nor read any more."""
    cluster.members[name].slow_disk = True
    cluster.members[name].take_snapshot = cluster[name].snapshot_piece = lambda *_, **__: None


def test_it_gives_way_also_if_that_snapshot_is_still_to_be_taken(make_cluster):
    """As a follower it has trimmed its log without one."""
    cluster = make_cluster(entries=100_000, kept=10)
    first, behind, old = cluster.leader, *cluster.followers
    cluster.isolate(behind)
    writer = cluster.client(first)
    for _ in range(2 * TRIM_EVERY):
        writer.put("/a")
    cluster.advance(UP_MS)
    assert cluster[first].hand_over(cluster.now, old)
    cluster.advance(500)
    hang(cluster, old)
    FakeClient(cluster[old]).open()
    cluster.rejoin(behind)
    cluster.advance(STUCK_MS - 500)
    assert (cluster.leader, cluster[old].snapshots.sent_to()) == (old, [])
    cluster.advance(SLOW_MS + 2_000)
    assert cluster.leader == first


@pytest.mark.parametrize(
    ("names", "is_empty", "stays"),
    [("abc", True, True), ("abc", False, False), ("abcd", True, False)],
)
def test_it_stays_if_who_awaits_the_snapshot_has_no_vote(make_cluster, names, is_empty, stays):
    cluster = make_cluster(names, entries=30, known=True, start=not is_empty)
    late = names[-1] if is_empty else cluster.followers[0]
    cluster.stop(late)
    cluster.elect()
    old, other = cluster.leader, cluster.followers[0]
    writer = lag_behind(cluster, late)
    hang(cluster, old)
    writer.put("/a")
    cluster.start(late)
    cluster.advance(STUCK_MS + SLOW_MS + 3_000)
    assert (cluster[other].raft.leader == old) == stays
    reader = FakeClient(cluster[other])
    reader.read("anything", now=cluster.now)
    cluster.settle()
    assert reader.of("served")


def test_who_came_empty_is_judged_anew_by_its_next_greeting(make_cluster):
    """It may have been filled meanwhile, and its answer lost with the link."""
    cluster = make_cluster(known=True, start=False)
    cluster.stop("c")
    cluster.elect()
    health = cluster[cluster.leader].health
    for is_empty in (True, False):
        health.link_made("c", Effects(), is_empty=is_empty)
        assert ("c" in health._without_a_vote()) == is_empty


@pytest.mark.parametrize("filled_by", ["this leader", "the one before"])
def test_one_that_came_empty_has_a_vote_once_it_was_filled(make_cluster, filled_by):
    cluster = make_cluster(entries=30, known=True, start=False)
    cluster.stop("c")
    cluster.elect()
    old, other = cluster.leader, cluster.followers[0]
    cluster.start("c")
    cluster.advance(500)
    if filled_by == "the one before":
        old, other = other, old
    cluster.hold(old, "c")
    if filled_by == "the one before":
        assert cluster[other].hand_over(cluster.now, old)
    cluster.advance(UP_MS)
    writer = lag_behind(cluster, "c")
    hang(cluster, old)
    writer.put("/a")
    cluster.queues.pop((old, "c"))  # lost, though the link stands
    cluster.release(old, "c")
    cluster.advance(STUCK_MS + SLOW_MS + 3_000)
    assert cluster.leader == other


def test_of_five_one_that_has_stopped_at_the_commit_is_not_counted_on(make_cluster):
    cluster = make_cluster("abcde", entries=30)
    old, behind, hung, *sound = cluster.leader, *cluster.followers
    cluster.isolate(behind)
    writer = lag_behind(cluster, behind)
    hang(cluster, old)
    writer.put("/1")
    cluster.advance(60)
    hang(cluster, hung)
    for path in ("/2", "/3"):  # so much is proposed without waiting for the log
        writer.put(path, bytes(600_000))
    cluster.advance(100)
    cluster.rejoin(behind)
    cluster.advance(STUCK_MS + SLOW_MS + 2_000)
    assert cluster.leader in sound
    assert "/3" in cluster[cluster.leader].machine.tree.nodes


def test_it_stays_where_a_quorum_was_ahead_of_it_and_is_there_no_more(make_cluster):
    cluster = make_cluster()
    old = cluster.leader
    writer = cluster.client(old)
    hang(cluster, old)
    writer.put("/a")
    cluster.advance(SLOW_MS // 2)
    cluster.stop(cluster.followers[0])
    cluster.advance(2 * STUCK_MS)
    assert cluster.leader == old
