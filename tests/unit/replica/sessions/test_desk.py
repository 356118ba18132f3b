"""Who is attached, whose commands are pending."""

from types import SimpleNamespace

import pytest

from coordsvc.base import limits
from coordsvc.base.vocabulary import codes, ops
from coordsvc.replica.sessions.desk import Desk
from coordsvc.state.results import Applied
from tests.unit.replica.conftest import Cluster


class Caller:
    def __init__(self, session=0):
        self.session = session
        self.pending = {}
        self.told = []

    def rejected(self, code, text):
        self.told.append(code)

    def decided(self, applied):
        self.told.append(applied.serial)


@pytest.fixture
def desk():
    return Desk()


@pytest.fixture
def caller(desk):
    caller = Caller(7)
    desk.attach(caller, 7)
    return caller


def outcome(session, serial):
    return Applied(session, serial, codes.OK, 1, None)


def test_a_command_is_sent_on_once_and_stays_pending_until_it_is_seen(desk, caller):
    assert desk.submit(caller, 1, b"one")
    assert desk.take_outgoing() == [b"one"]
    assert desk.take_outgoing() == []
    assert desk.pending_count() == 1
    assert desk.decided(outcome(7, 1)) is None
    assert caller.told == [1]
    assert desk.pending_count() == 0


def test_a_second_copy_in_the_log_is_not_answered(desk, caller):
    desk.submit(caller, 1, b"one")
    desk.decided(outcome(7, 1))
    desk.decided(outcome(7, 1))
    assert caller.told == [1]


def test_everything_pending_is_sent_again_in_the_order_given(desk, caller):
    desk.open(caller, 99, b"open")
    desk.administer(98, b"admin", lambda applied: None)
    for serial in (1, 2, 3):
        desk.submit(caller, serial, b"%d" % serial)
    assert desk.take_outgoing() == [b"open", b"admin", b"1", b"2", b"3"]
    desk.take_touched()
    desk.submit(caller, 4, b"4")
    desk.resubmit()
    assert desk.take_outgoing() == [b"open", b"admin", b"1", b"2", b"3", b"4"]
    assert desk.take_touched() == [7], "the command may prove a lease"
    assert desk.take_touched() == [], "or who is gone would live for ever"


def test_what_must_not_be_done_twice_is_sent_once(desk):
    answers = []
    desk.administer(5, b"x", answers.append, once=True)
    desk.resubmit()
    assert desk.take_outgoing() == [b"x"], "it had not left"
    desk.resubmit()
    assert desk.take_outgoing() == []
    assert [(each.serial, each.code) for each in answers] == [(5, codes.OUTCOME_UNKNOWN)]
    desk.decided(outcome(0, 5))
    assert len(answers) == 1


def test_what_waits_for_its_answer_is_bounded(desk, caller, monkeypatch):
    monkeypatch.setattr(limits, "PROPOSALS_BYTES_MAX", 10)
    monkeypatch.setattr(limits, "PASSED_ON_BYTES_MAX", 5)
    desk.attach(caller, 7)
    assert desk.submit(caller, 1, bytes(10))
    desk.take_outgoing()
    assert not desk.submit(caller, 2, b"x"), "it still waits for the first one's answer"
    assert list(caller.pending) == [1]
    desk.decided(outcome(7, 1))
    assert desk.submit(caller, 2, b"x")
    desk.leave(caller)
    assert desk.pending_bytes == 0


def test_large_commands_leave_room_for_small_ones(desk, caller):
    large = bytes(limits.PROPOSALS_BYTES_MAX // 8)
    taken = [desk.submit(caller, serial, large) for serial in range(1, 9)]
    assert taken == [True] * 7 + [False]
    other = Caller(8)
    desk.attach(other, 8)
    desk.take_outgoing()
    assert desk.submit(other, 1, b"small")
    assert desk.take_outgoing() == [b"small"], "nor does it wait"


def test_what_a_session_left_pending_makes_room_when_it_ends(desk, caller):
    desk.attach(caller, 7)
    desk.submit(caller, 1, b"abc")
    desk.ended(7)
    assert (desk.pending_bytes, caller.pending) == (0, {})


def test_the_answer_to_an_opening_goes_to_who_asked_for_it(desk):
    one, two = Caller(), Caller()
    desk.open(one, 101, b"a")
    desk.open(two, 102, b"b")
    assert desk.decided(outcome(0, 102)) is two
    assert desk.decided(outcome(0, 102)) is None
    desk.leave(one)
    assert desk.decided(outcome(0, 101)) is None


def test_an_operator_is_answered(desk):
    answers = []
    desk.administer(5, b"x", answers.append)
    assert desk.decided(outcome(0, 5)) is None
    assert [each.serial for each in answers] == [5]


def test_a_session_that_moves_takes_the_answers_along(desk, caller):
    desk.submit(caller, 1, b"1")
    newer = Caller(7)
    desk.attach(newer, 7)
    assert caller.told == [codes.SESSION_MOVED]
    assert not caller.pending
    desk.leave(caller)
    assert desk.attached == {7: newer}
    desk.submit(newer, 1, b"1")
    desk.decided(outcome(7, 1))
    assert newer.told == [1]


def test_attaching_twice_changes_nothing(desk, caller):
    desk.attach(caller, 7)
    assert caller.told == []


def test_an_ended_session_is_turned_away(desk, caller):
    desk.submit(caller, 1, b"1")
    desk.ended(7)
    desk.ended(7)
    assert caller.told == [codes.SESSION_EXPIRED]
    assert not caller.pending
    assert desk.attached == {}


def test_leaving_forgets_the_client_but_not_what_it_sent(desk, caller):
    desk.connected[caller] = None
    desk.submit(caller, 1, b"1")
    desk.leave(caller)
    assert desk.attached == {}
    assert desk.connected == {}
    assert desk.take_outgoing() == [b"1"]


def test_large_commands_wait_here_while_much_is_on_its_way(desk, caller, monkeypatch):
    monkeypatch.setattr(limits, "PASSED_ON_BYTES_MAX", 4)
    other = Caller(8)
    desk.attach(other, 8)
    for serial, command in enumerate((b"one", b"two", b"three", b"four"), 1):
        assert desk.submit(caller, serial, command)
    desk.submit(other, 1, b"of another")
    assert desk.take_outgoing() == [b"one", b"two"]
    desk.decided(outcome(7, 1))
    assert desk.take_outgoing() == [b"three"]
    desk.resubmit()
    assert desk.take_outgoing() == [b"two", b"of another"], "to the next leader no more either"
    desk.leave(other)
    assert desk.take_outgoing() == [b"three"], "who is gone takes no room"
    desk.leave(caller)
    assert desk.take_outgoing() == [], "and nothing of it is sent on"
    assert desk.pending_bytes == 0
    desk.attach(caller, 7)
    desk.submit(caller, 5, b"larger than the bound")
    assert desk.take_outgoing() == [b"larger than the bound"]


def test_no_more_than_so_many_are_on_their_way_however_small(desk, caller, monkeypatch):
    monkeypatch.setattr(limits, "PASSED_ON_COMMANDS_MAX", 2)
    other = Caller(8)
    desk.attach(other, 8)
    for serial in range(1, 8):
        desk.submit(caller, serial, b"%d" % serial)
    assert desk.take_outgoing() == [b"1", b"2", b"3", b"4"], "as many again go ahead"
    for serial, command in enumerate((b"a", b"b", b"c"), 1):
        desk.submit(other, serial, command)
    for serial in (1, 2, 3):
        desk.decided(outcome(7, serial))
    assert desk.take_outgoing() == [b"5"]
    desk.resubmit()
    assert desk.take_outgoing() == [b"4", b"a"]
    desk.leave(caller)
    assert (desk.take_outgoing(), desk.pending_count()) == ([b"b"], 3)


def test_a_leader_that_was_only_doubted_is_not_sent_everything_again(desk, caller):
    desk.serve("a", 1)
    desk.submit(caller, 1, b"one")
    desk.take_outgoing()
    desk.serve(None, 1)
    desk.submit(caller, 2, b"two")
    desk.serve("a", 1)
    assert desk.take_outgoing() == [b"two"]
    desk.serve("a", 3)
    assert desk.take_outgoing() == [b"one", b"two"]


def test_who_believes_in_a_session_that_the_leader_may_have_ended_is_sent_away(desk, caller):
    patient = Caller(8)
    desk.attach(patient, 8)
    timeouts = {7: 9_000, 8: 30_000}
    sessions = {session: SimpleNamespace(timeout_ms=ms) for session, ms in timeouts.items()}
    machine = SimpleNamespace(sessions=SimpleNamespace(by_id=sessions))
    desk.send_away_unheard(3_000, machine)
    assert caller.told == []
    desk.send_away_unheard(3_001, machine)
    assert (caller.told, patient.told) == ([codes.NO_QUORUM], [])


def test_an_order_that_may_be_in_a_snapshot_is_not_denied_by_its_copy():
    cluster = Cluster(known=True, entries=10)
    leader, (behind, _) = cluster.leader, cluster.followers
    holder, answers = cluster.client(leader), []
    serial = holder.do(ops.ACQUIRE, "/l", False, True, 0, "")
    cluster.advance(100)
    token = holder.answers[serial].value[2]
    cluster.hold(leader, behind)
    cluster[behind].administer(ops.BREAK_TOKEN, ["/l", token, ""], answers.append)
    cluster.settle()
    assert not cluster[leader].machine.locks.is_valid("/l", token)
    cluster.cut(leader, behind)
    cluster.release(leader, behind)
    for _ in range(40):
        holder.put("/a")
        cluster.advance(10)
    cluster.heal(leader, behind)
    cluster.advance(1_000)
    assert [answer.code for answer in answers] == [codes.OUTCOME_UNKNOWN]


def test_while_the_log_is_stuck_only_what_was_not_sent_on_makes_room(desk, caller, monkeypatch):
    monkeypatch.setattr(limits, "PASSED_ON_BYTES_MAX", 4)
    large, other = bytes(20_000), Caller(8)
    desk.attach(other, 8)
    desk.submit(caller, 1, large)
    desk.submit(caller, 2, large)
    desk.submit(other, 1, b"next" + large)
    assert desk.take_outgoing() == [large]
    desk.note_log(is_stuck=True)
    desk.leave(caller)
    assert (desk.take_outgoing(), desk.pending_bytes) == ([], 40_004)
    desk.note_log(is_stuck=False)
    assert (desk.take_outgoing(), desk.pending_bytes) == ([b"next" + large], 20_004)


@pytest.mark.parametrize("at_the_leader", [True, False])
def test_who_comes_and_goes_does_not_fill_a_log_that_is_stuck(monkeypatch, at_the_leader):
    monkeypatch.setattr(limits, "PASSED_ON_BYTES_MAX", 50_000)
    cluster = Cluster()
    leader = cluster[cluster.leader]
    place = cluster.leader if at_the_leader else cluster.followers[0]
    clients = [cluster.client(place) for _ in range(20)]
    for name in cluster.followers:
        cluster.members[name].slow_disk = True
    for client in clients:
        client.put("/a", bytes(20_000))
        cluster.advance(150)
        cluster[place].disconnect(client)
    assert leader.raft.last_index - leader.applied == 3
    for name in cluster.followers:
        cluster.members[name].slow_disk = False
        cluster.members[name].sync()
    cluster.advance(200)
    assert (cluster[place].desk.pending_bytes, cluster[place].desk.is_log_stuck) == (0, False)


def test_a_log_that_moves_on_is_not_stuck_however_far_behind():
    cluster = Cluster()
    client, desk = cluster.client(cluster.leader), cluster[cluster.leader].desk
    members = [cluster.members[name] for name in cluster.followers]
    for member in members:
        member.slow_disk = True
    for _ in range(20):
        for member in members:
            member.sync()
        client.put("/a")
        cluster.advance(20)
        assert desk.pending_bytes
        assert not desk.is_log_stuck


def test_what_has_not_come_into_the_log_holds_nobody_up_when_its_client_is_gone():
    cluster = Cluster()
    follower = cluster.followers[0]
    client = cluster.client(follower)
    cluster.hold(follower, cluster.leader)
    client.put("/a")
    cluster.advance(200)
    cluster[follower].disconnect(client)
    assert cluster[follower].desk.pending_bytes == 0
