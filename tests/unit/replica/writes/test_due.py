"""What the leader proposes when its time has come."""

import random

import pytest

from coordsvc.base import limits
from coordsvc.base.ports import SilentLogger
from coordsvc.base.vocabulary import ops
from coordsvc.replica import applying
from coordsvc.replica.replica import Replica
from coordsvc.replica.sessions.liveness import OWNED_AT_ONCE_MAX, Liveness
from coordsvc.replica.turning import HOUSEKEEPING_MS
from coordsvc.replica.writes.due import LATE_MS, DueWork
from coordsvc.state import expiry
from coordsvc.state.machine import StateMachine
from coordsvc.state.parsing import read_entry
from coordsvc.state.sessions import ZOOKEEPER_CLIENT, Session
from tests.unit.replica.conftest import Cluster, FakeClient
from tests.unit.replica.divergence import fill, watch_for


class Proposals:
    def __init__(self):
        self.queued = []

    def queue(self, commands):
        self.queued += commands


class Raft:
    last_index = 50
    commit = 0


class Machine(StateMachine):
    due = None

    def next_due_ms(self, until_ms):
        return self.due if self.due <= until_ms else None


def test_a_session_that_lapses_is_expired_once():
    liveness, proposals = Liveness(), Proposals()
    due = DueWork(Raft(), liveness, proposals, chance=random.Random(1), log=SilentLogger())
    liveness.opened(7, 1_000, 0)
    due.propose(StateMachine(), 999, 0)
    assert proposals.queued == []
    due.propose(StateMachine(), 1_000, 0)
    due.propose(StateMachine(), 2_000, 0)
    assert len(proposals.queued) == 1


def test_a_session_is_judged_as_of_a_time_that_the_state_has_reached():
    liveness, raft, machine = Liveness(), Raft(), StateMachine()
    due = DueWork(raft, liveness, Proposals(), chance=random.Random(1), log=SilentLogger())
    liveness.lead({7: 100, 8: 200, 9: 300}, 0)

    def lapsed(now, *, applied, commit):
        machine.revision, raft.commit = applied, commit
        due.propose(machine, now, 0)
        return list(liveness.lapsed)

    assert lapsed(150, applied=1, commit=10) == []
    assert lapsed(250, applied=9, commit=20) == []
    assert lapsed(350, applied=10, commit=30) == [7], "who never catches up still ends sessions"
    assert lapsed(351, applied=30, commit=30) == [7, 8, 9]


def test_a_new_leader_does_not_end_a_session_by_a_timeout_that_its_log_has_replaced(monkeypatch):
    cluster = Cluster(known=True)
    leader, password = cluster[cluster.leader], b"p" * 16
    first, second = FakeClient(leader), FakeClient(leader)
    leader.enter(first, ops.OPEN_ZOOKEEPER, password, 1_000, ZOOKEEPER_CLIENT, "x:1")
    silent = cluster.client(cluster.leader, timeout_ms=1_000).session
    fill(cluster, cluster.client(cluster.leader), 1_500)
    era = leader.machine.sessions.by_id[first.session].replies.era
    leader.enter(second, ops.ATTACH_SESSION, first.session, password, 40_000, "x:2", era)
    cluster.settle()
    assert second.of("welcomed") == [("welcomed", first.session, 40_000)]
    assert silent in leader.machine.sessions.by_id
    for name in "abc":
        cluster.stop(name)
    for name in "abc":
        cluster.start(name)
    monkeypatch.setattr(applying, "APPLIED_PER_TURN_MAX", 1)
    watch_for(cluster, lambda: cluster["a"].applied > leader.applied)
    cluster.advance(1_100)
    sessions = cluster["a"].machine.sessions.by_id
    assert (first.session in sessions, silent in sessions) == (True, False)


def test_ephemerals_and_claims_both_hold_back_the_next_expiry():
    liveness, proposals, machine = Liveness(), Proposals(), StateMachine()
    due = DueWork(Raft(), liveness, proposals, chance=random.Random(1), log=SilentLogger())
    owner = Session(7, password=b"", timeout_ms=1_000, client_name="", address="", opened_ms=0)
    machine.sessions.by_id[7] = owner
    for number in range(OWNED_AT_ONCE_MAX // 2):
        owner.own(f"/{number}")
        owner.claim(number, "/lock")
    liveness.lead({7: 500, 8: 501}, 0)
    due.propose(machine, 600, 0)
    assert [read_entry(data)[3][3] for data in proposals.queued] == [7]


def test_a_tick_is_asked_for_when_something_is_due_and_not_again_before_it_is_applied():
    proposals, machine = Proposals(), Machine()
    due = DueWork(Raft(), Liveness(), proposals, chance=random.Random(1), log=SilentLogger())
    machine.due = 500
    due.propose(machine, 0, 499)
    assert proposals.queued == []
    due.propose(machine, 0, 500)
    due.propose(machine, 0, 501)
    assert len(proposals.queued) == 1
    due.lead(machine, 0, 0)
    proposals.queued.clear()
    due.propose(machine, 0, 501)
    assert len(proposals.queued) == 1


@pytest.mark.parametrize(("late_ms", "ticks"), [(LATE_MS - 1, 1), (LATE_MS, 4)])
def test_when_late_as_many_ticks_are_asked_for_as_take_what_was_added_since(late_ms, ticks):
    proposals, machine = Proposals(), StateMachine()
    due = DueWork(Raft(), Liveness(), proposals, chance=random.Random(1), log=SilentLogger())
    machine.revision = Raft.last_index + 1

    def add(deadlines, name):
        for number in range(3 * limits.DUE_PER_TICK_MAX // 2):
            deadlines.set(f"/{name}{number}", 0)

    def asked():
        proposals.queued.clear()
        due.propose(machine, 0, late_ms)
        return len(proposals.queued)

    add(machine.expiry.ttls, "before")
    assert asked() == 1, "a burst is taken tick by tick"
    add(machine.expiry.ttls, "t")
    add(machine.expiry.containers, "c")
    assert [asked(), asked()] == [ticks, 1]
    add(machine.expiry.ttls, "in a snapshot")
    due.go_on_with(machine, 0)
    assert asked() == 1
    add(machine.expiry.ttls, "as a follower")
    due.lead(machine, 0, 0)
    assert asked() == 1


def test_a_session_that_is_ending_hides_nothing_that_is_late():
    machine = StateMachine()
    machine.time_ms = 5_000
    machine.sessions.ending[7] = None
    machine.expiry.ttls.set("/t", 1_000)
    assert machine.next_due_ms(5_000) == 1_000


def test_delays_are_to_begin_up_to_what_is_applied_not_to_the_end_of_the_log():
    proposals, machine = Proposals(), StateMachine()
    due = DueWork(Raft(), Liveness(), proposals, chance=random.Random(1), log=SilentLogger())
    machine.revision = 40
    machine.locks.pending_delays.set("/l", 30)
    due.propose(machine, 0, 0)
    due.propose(machine, 50, 50)
    ((op, _, _, revision),) = [read_entry(data)[3] for data in proposals.queued]
    assert (op, revision) == (ops.BEGIN_DELAYS, 40)


def test_expiry_goes_gently_at_first_and_does_not_fall_far_behind(cluster, monkeypatch):
    """Or nodes that are made faster than housekeeping takes them would pile up without a bound."""
    monkeypatch.setattr(limits, "DUE_PER_TICK_MAX", 1)
    client = cluster.client(cluster.leader, timeout_ms=3_600_000)
    tree = cluster[cluster.leader].machine.tree
    before = len(tree)
    for number in range(100):
        client.do(ops.CREATE, f"/{number}", b"", ops.TTL, False, False, 100, [])
    cluster.advance(LATE_MS)
    assert 80 <= len(tree) - before < 100
    cluster.advance(100 + 2 * HOUSEKEEPING_MS)
    assert len(tree) == before
    last = cluster[cluster.leader].raft.last_index
    cluster.advance(1_000)
    assert cluster[cluster.leader].raft.last_index == last


def test_a_late_tick_is_given_a_turn_at_once(cluster, monkeypatch):
    monkeypatch.setattr(limits, "DUE_PER_TICK_MAX", 1)
    original, wanted = Replica.catch_up, []

    def catch_up(replica, now):
        queued = len(replica._proposals._commands)
        again = original(replica, now)
        if len(replica._proposals._commands) > queued:
            wanted.append(again)
        return again

    client = cluster.client(cluster.leader, timeout_ms=3_600_000)
    for number in range(50):
        client.do(ops.CREATE, f"/{number}", b"", ops.TTL, False, False, 100, [])
    monkeypatch.setattr(Replica, "catch_up", catch_up)
    cluster.advance(2 * LATE_MS)
    assert set(wanted) == {True}


def test_many_delays_begin_without_a_pause_between_their_portions(cluster, monkeypatch):
    monkeypatch.setattr(limits, "DUE_PER_TICK_MAX", 2)
    holder = cluster.client(cluster.leader, timeout_ms=1_000)
    for number in range(100):
        holder.do(ops.ACQUIRE, f"/{number}", False, True, 60_000, "")
    cluster.advance(1_500)
    assert len(cluster[cluster.leader].machine.locks.delays.due_at) == 100


def test_every_member_keeps_up_with_deadlines_that_have_moved(cluster, monkeypatch):
    """Or a follower corrects all at once when it begins to lead: for seconds, with a million."""
    client = cluster.client(cluster.leader, timeout_ms=3_600_000)
    paths = [f"/{number}" for number in range(30)]
    for path in paths:
        client.do(ops.CREATE, path, b"", ops.TTL, False, False, 2_000, [])
    cluster.advance(1_000)
    for path in paths:
        client.put(path)
    cluster.advance(1_500)
    monkeypatch.setattr(expiry, "heapreplace", lambda *_: pytest.fail("left for later"))
    for member in cluster.up():
        assert member.replica.machine.next_due_ms() is not None


def test_a_member_that_starts_with_a_wrong_wall_clock_learns_the_time_before_it_leads(make_cluster):
    """Also where no entry is left to tell it: what is locked for half an hour stays locked."""
    cluster = make_cluster(entries=5)
    leader, (late, _) = cluster.leader, cluster.followers
    holder = cluster.client(leader, timeout_ms=1_000)
    holder.do(ops.ACQUIRE, "/l", False, True, 1_800_000, "")
    other = cluster.client(leader, timeout_ms=3_600_000)
    cluster.advance(1_500)
    other.do(ops.ACQUIRE, "/l", False, True, 0, "")
    cluster.settle()
    while cluster[late].raft.snapshot.index < cluster[late].applied:
        other.put("/x")
        cluster.settle()
        cluster.advance(200)
    cluster.stop(late)
    cluster.members[late].wall_skew_ms = 3_600_000
    cluster.start(late)
    cluster.advance(500)
    assert cluster[leader].hand_over(cluster.now, late)
    cluster.advance(3_000)
    assert cluster.leader == late
    assert not cluster[late].machine.locks.by_path["/l"].holders


def test_after_all_were_down_for_long_every_member_knows_the_time(make_cluster):
    cluster = make_cluster()
    cluster.client(cluster.leader, timeout_ms=3_600_000).put("/before")
    cluster.settle()
    for name in "abc":
        cluster.stop(name)
    cluster.now += 3_600_000
    for name in "abc":
        cluster.start(name)
    cluster.advance(3_000)
    other = cluster.followers[0]
    assert cluster[cluster.leader].hand_over(cluster.now, other)
    cluster.advance(500)
    assert cluster.leader == other
    cluster.client(other).put("/after")
    cluster.settle()
    nodes = cluster[other].machine.tree.nodes
    assert nodes["/after"].mtime - nodes["/before"].mtime >= 3_600_000
