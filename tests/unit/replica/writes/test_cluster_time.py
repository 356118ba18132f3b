"""Cluster time goes on as true time does, whatever the wall clock is set to."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from coordsvc.base.vocabulary import ops
from coordsvc.replica.writes.cluster_time import DRAWN_PER_MILLE, ClusterTime
from coordsvc.state.parsing import read_entry
from tests.unit.replica.conftest import WALL, Cluster

HOUR = 3_600_000


def test_it_begins_with_the_wall_clock_or_where_the_log_ends():
    assert ClusterTime(now=0).read(10, 1_000, 0, leads=False) == 1_000
    assert ClusterTime(now=0).read(10, 1_000, 90_000, leads=False) == 90_000


def test_what_comes_of_the_wall_clock_alone_is_not_told_to_others():
    time = ClusterTime(now=0)
    time.read(10, 1_000, 0, leads=False)
    assert time.known_ms() == -1


def test_it_follows_a_wall_clock_that_goes_on_evenly():
    time = ClusterTime(now=0)
    assert [time.read(at, 1_000 + at, 0, leads=True) for at in (0, 7, 40)] == [1_000, 1_007, 1_040]


def test_it_does_not_leap_forward_with_a_wall_clock():
    time = ClusterTime(now=0)
    time.read(0, 1_000, 0, leads=True)
    assert time.read(100, HOUR, 0, leads=True) == 1_105


def test_ahead_of_a_clock_that_was_set_back_it_goes_on_until_that_has_caught_up():
    time = ClusterTime(now=0)
    time.read(0, 1_000_000, 0, leads=True)
    assert time.read(1_000, 1_000_000, 0, leads=True) == 1_000_950
    assert time.read(20_000, 1_019_000, 0, leads=True) == 1_019_000


def test_the_stamps_of_another_leader_tell_it_the_time():
    time = ClusterTime(now=0)
    time.read(10, HOUR, 0, leads=False)
    assert time.read(20, HOUR + 10, 90_000, leads=False) == 90_000
    assert time.read(50, 90_030, 90_000, leads=False) == 90_030
    assert time.read(60, 90_040, 90_033, leads=True) == 90_040, "its own do not hold it up"


def test_who_leads_before_it_has_applied_a_stamp_goes_on_from_those_it_has_taken():
    time = ClusterTime(now=0, logged_ms=80_000)
    time.read(10, HOUR, 0, leads=False)
    time.lead(20, 90_000)
    assert time.read(20, HOUR + 10, 0, leads=True) == 90_000


def test_stamps_of_its_life_before_and_its_own_do_not_set_a_leader_back():
    time = ClusterTime(now=0, logged_ms=80_000)
    time.lead(0, 80_000)
    assert time.read(0, HOUR, 0, leads=True) == HOUR
    time.lead(5_000, HOUR)
    assert time.read(5_000, HOUR + 5_000, 0, leads=True) == HOUR + 5_000


def test_nor_do_the_last_ones_of_a_leader_that_had_told_it_the_time():
    time = ClusterTime(now=0)
    time.read(0, HOUR, 0, leads=False)
    time.read(10, 90_000, 90_000, leads=False)
    time.lead(1_010, 90_005)
    assert time.read(1_010, 91_000, 90_000, leads=True) == 91_000


@pytest.mark.parametrize("skew_ms", [HOUR, 0])
def test_a_member_that_is_handed_the_lead_as_it_starts_does_not_bring_its_calendar(skew_ms):
    cluster = Cluster()
    leader, heir = cluster[cluster.leader], cluster.followers[0]
    cluster.stop(heir)
    cluster.advance(5_000)
    cluster.members[heir].wall_skew_ms = skew_ms
    cluster.start(heir)
    cluster.settle()
    assert leader.raft.transfer_to(heir, cluster.now)
    cluster.settle()
    cluster.client(heir)
    assert cluster.leader == heir
    assert abs(cluster[heir].raft.last_stamp_ms - WALL - cluster.now) < 100


def test_nor_does_a_leader_that_is_restarted_and_elected_again():
    cluster = Cluster(known=True)
    leader, (witness, third) = cluster.leader, cluster.followers
    cluster.advance(1_000)
    cluster.stop(third)
    cluster.hold(leader, witness)
    cluster[leader].administer(ops.TICK, [], lambda _: None)  # so that only it can be elected
    cluster.settle()
    cluster.queues[leader, witness].clear()
    cluster.stop(leader)
    cluster.release(leader, witness)
    cluster.advance(5_000)
    cluster.members[leader].wall_skew_ms = HOUR
    cluster.start(leader)
    cluster.elect()
    assert cluster.leader == leader
    cluster.client(leader)
    assert abs(cluster[leader].raft.last_stamp_ms - WALL - cluster.now) < 200


def test_what_another_tells_is_taken_only_for_want_of_better_and_outlasts_old_stamps():
    time = ClusterTime(now=0, logged_ms=80_000)
    time.told(0, -1, 70_000)
    assert time.known_ms() == -1
    time.told(10, 90_000, 70_000)
    time.told(10, HOUR, 70_000)
    assert time.read(20, 90_010, 70_000, leads=False) == time.known_ms() == 90_010


def test_after_all_were_down_the_time_is_that_of_the_calendar():
    cluster = Cluster(known=True)
    for name in "abc":
        cluster.stop(name)
    cluster.now += HOUR
    for name in "abc":
        cluster.start(name)
    cluster.elect()
    cluster.client(cluster.leader)
    assert abs(cluster[cluster.leader].raft.last_stamp_ms - WALL - cluster.now) < 100


def test_only_what_has_passed_since_the_last_stamp_was_applied_is_proven():
    time = ClusterTime(now=0)
    time.read(0, 0, 0, leads=False)
    time.read(10, 90_000, 90_000, leads=False)
    time.read(1_010, 91_000, 90_000, leads=False)
    assert time.unproven_ms(90_000) == 0
    assert time.unproven_ms(90_400) == 600, "that one may have been made just now"
    assert time.unproven_ms(95_000) == 0
    time.read(2_010, HOUR, 90_000, leads=False)
    assert time.unproven_ms(90_000) == 50, "it was drawn"
    assert time.unproven_ms(0) == 0, "nothing was ever stamped"


def test_nothing_that_another_tells_is_proven():
    time = ClusterTime(now=0, logged_ms=80_000)
    time.told(500, 90_000, 80_000)
    time.read(600, 90_100, 80_000, leads=True)
    assert time.unproven_ms(80_000) == 10_000


@pytest.mark.parametrize(("names", "is_restarted"), [("abc", True), ("a", True), ("abc", False)])
def test_a_lock_delay_lasts_as_long_as_was_asked_for_whoever_leads(names, is_restarted):
    cluster = Cluster(names, known=True)
    holder = cluster.client(cluster.leader, timeout_ms=1_000)
    holder.do(ops.ACQUIRE, "/l", False, True, 10_000, "")
    cluster.advance(1_100)
    began = cluster.now - 100
    for name in names if is_restarted else [cluster.leader]:
        cluster.stop(name)
    for name in names if is_restarted else "":
        cluster.members[name].wall_skew_ms = HOUR
        cluster.start(name)
    cluster.advance(3_000)
    while "/l" in cluster[cluster.leader].machine.locks.by_path:
        cluster.advance(50)
        assert cluster.now - began < 20_000
    assert 9_900 <= cluster.now - began <= (13_000 if is_restarted else 10_300)


@pytest.mark.parametrize("leader_changes", [False, True])
def test_a_lock_delay_is_not_used_up_while_the_end_waits_for_its_commit(leader_changes):
    cluster = Cluster(known=True)
    cluster.advance(1_000)
    holder = cluster.client(cluster.leader, timeout_ms=60_000)
    other = cluster.client(cluster.leader, timeout_ms=60_000)
    holder.do(ops.ACQUIRE, "/l", False, True, 3_000, "")
    cluster.settle()
    for name in cluster.followers:
        cluster.members[name].slow_disk = True
    cluster[cluster.leader].administer(ops.END_SESSION, [holder.session, ""], lambda _: None)
    cluster.advance(3_500)
    other.do(ops.ACQUIRE, "/l", False, True, 0, "")
    cluster.advance(100)
    assert holder.session in cluster[cluster.leader].machine.sessions.by_id, "it may act"
    for member in cluster.members.values():
        member.slow_disk = False
    cluster.settle()
    began = cluster.now
    assert holder.session not in cluster[cluster.leader].machine.sessions.by_id
    if leader_changes:
        cluster.stop(cluster.leader)
        cluster.elect()
    while not cluster[cluster.leader].machine.locks.by_path["/l"].holders:
        cluster.advance(50)
        assert cluster.now - began < 6_000
    assert cluster.now - began >= 3_000


def test_a_leader_that_is_behind_its_log_does_not_use_the_last_stamp_again():
    """To who has long had that stamp, a delay that begins with it would seem long over."""
    cluster = Cluster(known=True)
    old, (_, heir) = cluster.leader, cluster.followers
    cluster.advance(5_000)
    cluster.client(old).put("/a")
    time = cluster[heir].cluster_time
    logged_ms = cluster[heir].raft.last_stamp_ms
    cluster.advance(200)
    assert cluster[old].hand_over(cluster.now, heir)
    time._ms = logged_ms - 5_000  # as when it learns of older stamps after a standstill
    cluster.settle()
    assert cluster.leader == heir
    cluster[heir].administer(ops.TICK, [], lambda _: None)
    cluster.settle()
    assert cluster[heir].raft.last_stamp_ms == logged_ms + 1


def test_the_entry_that_makes_up_for_a_leap_does_not_gather_with_others():
    cluster = Cluster("a", known=True)
    cluster.stop("a")
    cluster.members["a"].boot()
    replica = cluster.members["a"].replica
    for _ in range(3):
        replica.administer(ops.TICK, [], lambda _: None)
    replica.wake(cluster.now)
    replica.take_effects(cluster.now, WALL + HOUR, True)
    (last,) = replica.raft.entries(replica.raft.last_index, replica.raft.last_index)
    assert read_entry(last[3])[3][0] == ops.PROLONG_DELAYS


@given(
    st.lists(st.tuples(st.integers(0, 60_000), st.integers(-HOUR, HOUR)), min_size=1, max_size=40),
    st.booleans(),
)
def test_no_jump_of_the_wall_clock_makes_it_jump_or_stand(steps, leads):
    time = ClusterTime(now=0)
    now, skew = 0, 0
    before = time.read(now, 10 * HOUR, 0, leads=leads)
    for passed, jump in steps:
        now += passed
        skew += jump
        shown = time.read(now, 10 * HOUR + now + skew, 0, leads=leads)
        most = passed * DRAWN_PER_MILLE // 1_000
        rounded = int(passed * DRAWN_PER_MILLE % 1_000 > 0)
        assert abs(shown - before - passed) <= most + rounded
        assert abs(shown - 10 * HOUR - now) <= now * DRAWN_PER_MILLE // 1_000
        before = shown


@pytest.mark.parametrize("every_ms", [1, 5, 50, 1_000])
@pytest.mark.parametrize("sign", [1, -1])
def test_it_is_drawn_as_fast_however_often_it_is_read(every_ms, sign):
    time = ClusterTime(now=0)
    shown = [time.read(0, 2 * HOUR, 0, leads=True)]
    for now in range(every_ms, 2_001, every_ms):
        shown.append(time.read(now, (2 + sign) * HOUR + now, 0, leads=True))
    assert shown[-1] == 2 * HOUR + 2_000 + sign * 100
    assert shown == sorted(shown)


def test_it_comes_back_to_a_wall_clock_that_was_set():
    time = ClusterTime(now=0)
    time.read(0, HOUR, 0, leads=True)
    for now in range(0, 21 * HOUR, HOUR // 10):
        shown = time.read(now, 2 * HOUR + now, 0, leads=True)
    assert shown == 2 * HOUR + now
