"""The server's side of a native connection, with a real replica behind it."""

import tracemalloc

import msgpack
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from coordsvc.base import limits
from coordsvc.protocols.native.reads import SHORT_DATA_BYTES
from coordsvc.replica.codec import command_prefix
from coordsvc.replica.messages import Dismissal
from coordsvc.replica.restoration import REVISION_BUMP
from coordsvc.replica.turning import HOUSEKEEPING_MS
from coordsvc.state import versions
from coordsvc_client.wire import codes, ops
from coordsvc_client.wire.framing import encode_frame, frame_of
from tests.unit.protocols.native.conftest import SERVERS, House


def test_a_greeting_opens_a_session(house):
    (welcome,) = house.guest().hello(timeout_ms=1)
    kind, session, password, timeout_ms, revision, node, leader, address, *more = welcome
    cluster, formerly, servers, own, cluster_id = more
    assert cluster_id == house.replica.machine.cluster_id > 0
    assert (formerly, servers, own) == ([], SERVERS, "a.example:1")
    assert (kind, password, node, leader, cluster) == (ops.WELCOME, b"password", "a", "a", "one")
    assert session == revision
    assert timeout_ms == 1_000, "within the server's bounds"
    assert address == "a.example:1"


def test_requests_behind_the_greeting_are_carried_out_after_it(house):
    guest = house.guest()
    told = guest.hello(behind=[[ops.PUT, 1, 1, "/a", b"x", True, []], [ops.STATUS, 2, 0, 0]])
    assert sorted(each[0] for each in told) == [ops.WELCOME, 1, 2]
    assert told[0][0] == ops.WELCOME


def test_garbage_behind_the_greeting_costs_only_that_connection(house):
    guest, other = house.guest(), house.guest()
    greeting = encode_frame([ops.HELLO, ops.MAGIC, [1], 0, b"password", 1_000, 0, "me"])
    guest.talk.receive_data(greeting + b"\x00\x00\x00\x01\xc1", house.now)
    assert [each[0] for each in guest.hear()] == [ops.WELCOME, ops.GOODBYE]
    assert guest.talk.closed
    assert other.hello()[0][0] == ops.WELCOME


def test_what_may_wait_for_the_session_is_bounded():
    house = House(("a", "b"))  # nobody is elected, no session is opened
    guest = house.guest()
    guest.hello()
    guest.send(*([1] * (limits.REQUESTS_IN_FLIGHT_MAX + 1)))
    assert guest.talk.clogged, "nothing more is read"
    guest.send(*([1] * limits.REQUESTS_IN_FLIGHT_MAX))
    assert guest.hear()[-1][:2] == [ops.GOODBYE, codes.OVERLOADED]


def test_a_client_comes_back_however_much_it_has_under_way(house, guest):
    """It sends all of it behind its greeting, and would do so again and again."""
    session = guest.talk.session
    again = house.guest()
    again.send([ops.HELLO, ops.MAGIC, [1], session, b"password", 10_000, 0, "me"])
    assert not again.talk.clogged
    for number in range(1, 6):
        again.send([ops.PUT, number, 1, f"/{number}", bytes(1_000_000), True, []])
    assert again.talk.clogged
    told = again.hear()
    assert told[0][0] == ops.WELCOME
    assert [each[:2] for each in told[1:]] == [[number, codes.OK] for number in range(1, 6)]
    assert not again.talk.clogged


def test_a_connection_without_a_session_only_reads(house):
    guest = house.guest()
    assert guest.hello(session=ops.NO_SESSION, password=b"")[0][:2] == [ops.WELCOME, 0]
    guest.put("/a")
    guest.read(ops.STAT, "/")
    told = guest.hear()
    assert [each[:2] for each in told] == [[1, codes.SESSION_EXPIRED], [2, codes.OK]]


def test_a_session_is_taken_up_again(house, guest):
    session = guest.talk.session
    thief, owner, late = house.guest(), house.guest(), house.guest()
    assert thief.hello(session, b"guessed!")[0][:2] == [ops.GOODBYE, codes.BAD_PASSWORD]
    assert owner.hello(session)[0][:2] == [ops.WELCOME, session]
    assert guest.hear()[-1][:2] == [ops.GOODBYE, codes.SESSION_MOVED]
    assert late.hello(999)[0][:2] == [ops.GOODBYE, codes.SESSION_EXPIRED]


@pytest.mark.parametrize(
    ("data", "code"),
    [
        (encode_frame([1, 2, 3]), codes.BAD_FRAME),
        (encode_frame({"a": 1}), codes.BAD_FRAME),
        (b"GET / HTTP/1.1\r\n\r\n", codes.BAD_FRAME),
        (b"\x00\x00\x00\x00", codes.BAD_FRAME),
        (encode_frame([ops.HELLO, ops.MAGIC, [9], 0, b"password", 1, 0, ""]), codes.UNSUPPORTED),
    ],
)
def test_a_stranger_is_told_why_and_closed(house, data, code):
    guest = house.guest()
    guest.talk.receive_data(data, house.now)
    assert [each[:2] for each in guest.hear()] == [[ops.GOODBYE, code]]
    assert guest.talk.closed
    guest.talk.receive_data(data, house.now)
    assert guest.hear() == []


@pytest.mark.parametrize(
    "request_", [5, [], [1, 2], ["get", 1, 1], [32, "1", 0], [32, 0, 0], [32, -5, 0], [True, 1, 1]]
)
def test_what_is_no_request_ends_the_connection(guest, request_):
    guest.send(request_)
    assert guest.hear()[-1][:2] == [ops.GOODBYE, codes.BAD_FRAME]


@pytest.mark.parametrize(
    ("request_", "code"),
    [
        ([99, 1, 1], codes.UNSUPPORTED),
        ([ops.OPEN_SESSION, 1, 1, b"password", 5, "", ""], codes.UNSUPPORTED),
        ([ops.EXPIRE_SESSION, 1, 1, 2], codes.UNSUPPORTED),
        ([ops.CREATE, 1, 1], codes.MALFORMED),
        ([ops.PUT, 1, 2, "/a", b"", True, []], codes.MALFORMED),
        ([ops.PUT, 1, -1, "/a", b"", True, []], codes.MALFORMED),
        ([ops.PUT, 1, 1.0, "/a", b"", True, []], codes.MALFORMED),
        ([ops.PUT, 2**63, 1, "/a", b"", True, []], codes.MALFORMED),
        ([ops.PUT, 1, 1, "/a", bytes(limits.DATA_BYTES_MAX + 1), True, []], codes.TOO_LARGE),
        ([ops.CHECK_VERSION, 1, 1, "/a", 0], codes.UNSUPPORTED),
        ([ops.GET, 1, 0, 0], codes.MALFORMED),
        ([ops.GET, 1, 9, 0, "/"], codes.MALFORMED),
        ([ops.GET, 1, 0, -1, "/"], codes.MALFORMED),
        ([ops.AS, 1, 1, [["super", ""]], [ops.PUT, "/a", b"", True, []]], codes.UNSUPPORTED),
    ],
)
def test_a_bad_request_is_refused_and_never_gets_into_the_log(house, guest, request_, code):
    last = house.replica.raft.last_index
    guest.send(request_)
    assert [each[:2] for each in guest.hear()] == [[request_[1], code]]
    assert house.replica.raft.last_index == last


def test_a_condition_that_the_state_has_not_yet_is_refused(house, guest):
    house.replica.machine.version = versions.CZXID_IS_CHECKED - 1
    last = house.replica.raft.last_index
    serial = guest.mutate(ops.TXN, [[ops.CHECK_CZXID, "/", 0]], [], [])
    assert [each[:2] for each in guest.sent()] == [[serial, codes.MALFORMED]]
    assert house.replica.raft.last_index == last


def test_requests_in_longer_forms_than_need_be_are_done_all_the_same(house, guest):
    for request in ([ops.PUT, 1, 1, "/a", b"x", True, []], [ops.GET, 2, 0, 0, "/a"]):
        body = bytes([0xDC, 0, len(request)]) + msgpack.packb(request)[1:]
        guest.talk.receive_data(frame_of(body), house.now)
        ((serial, code, _, value),) = guest.hear()
        assert (serial, code) == (request[1], codes.OK)
    assert value[0] == b"x"


def test_a_serial_is_not_used_twice_at_a_time(guest):
    request = [ops.PUT, 1, 1, "/a", b"", True, []]
    guest.send(request, request)
    assert sorted(each[1] for each in guest.hear()) == [codes.OK, codes.MALFORMED]


def test_reads_that_waited_are_not_answered_into_a_connection_that_takes_nothing(guest):
    guest.put("/a", bytes(SHORT_DATA_BYTES + 1))
    guest.hear()
    read, ping = guest.read(ops.GET, "/a"), guest.read(ops.PING)
    guest.talk.congested(True)
    assert dict(each[:2] for each in guest.hear()) == {read: codes.OVERLOADED, ping: codes.OK}
    guest.talk.congested(False)
    guest.read(ops.GET, "/a")
    assert guest.hear()[0][1] == codes.OK


def test_but_for_those_whose_answers_are_as_short_as_a_refusal(guest):
    guest.put("/a", bytes(SHORT_DATA_BYTES))
    guest.hear()
    guest.talk.congested(True)
    for question in ((ops.GET, "/a"), (ops.STAT, "/a"), (ops.LOCK_STATE, "/a", 1)):
        guest.read(*question)
    guest.read(ops.GET, "/none")
    guest.read(ops.TOKEN_GET, "/a", 1)
    told = [each[1] for each in guest.hear()]
    assert told == [codes.OK] * 3 + [codes.NO_NODE, codes.STALE_TOKEN]


def test_too_many_requests_at_a_time_are_refused(guest, monkeypatch):
    monkeypatch.setattr(limits, "REQUESTS_IN_FLIGHT_MAX", 3)
    for _ in range(5):
        guest.read(ops.STATUS)
    assert sorted(each[1] for each in guest.hear()) == [codes.OK] * 3 + [codes.OVERLOADED] * 2
    for _ in range(3):
        guest.read(ops.STATUS)
    assert [each[1] for each in guest.hear()] == [codes.OK] * 3, "there is room again"


def test_too_many_mutations_at_a_time_end_the_connection(guest, monkeypatch):
    """To refuse one and take the next would change the order of a session's writes."""
    monkeypatch.setattr(limits, "REQUESTS_IN_FLIGHT_MAX", 2)
    for name in "abc":
        guest.put(f"/{name}")
    assert [ops.GOODBYE, codes.OVERLOADED] in [each[:2] for each in guest.hear()]
    assert guest.talk.closed


def test_answers_that_wait_to_be_sent_are_bounded(guest, monkeypatch):
    guest.put("/a", bytes(600))
    guest.hear()
    monkeypatch.setattr(limits, "OUTBOX_BYTES_MAX", 1_000)
    for _ in range(4):
        guest.read(ops.GET, "/a")
    assert [each[1] for each in guest.hear()] == [codes.OK] * 2 + [codes.OVERLOADED] * 2
    guest.read(ops.GET, "/a")
    assert guest.hear()[0][1] == codes.OK, "what was there is sent"


def test_a_ping_is_answered_behind_however_much(guest, monkeypatch):
    monkeypatch.setattr(limits, "OUTBOX_BYTES_MAX", 1)
    guest.read(ops.GET_ACL, "/")
    guest.read(ops.PING)
    assert [each[1] for each in guest.hear()] == [codes.OK, codes.OK]


def test_listings_with_large_data_are_bounded_by_what_they_weigh(house, guest):
    guest.put("/big/one", bytes(limits.DATA_BYTES_MAX))
    guest.hear()
    for _ in range(20):
        guest.read(ops.CHILDREN, "/big", 0, None, 0, True, consistency=ops.STALE)
    answers = guest.hear()
    assert [each[1] for each in answers[:9]] == [codes.OK] * 8 + [codes.OVERLOADED]
    assert len(answers) == 20
    guest.read(ops.CHILDREN, "/big", 0, None, 0, True)  # it may ask again at once
    assert guest.hear()[0][1] == codes.OK


@pytest.mark.parametrize("question", [(ops.SESSIONS, 1, 0), (ops.LOCK_LIST, "/", 1, None)])
def test_many_listings_that_look_at_everything_are_spread_over_turns(guest, monkeypatch, question):
    guest.mutate(ops.ACQUIRE, "/lock", False, False, 0, "")
    guest.hear()
    monkeypatch.setattr(limits, "LOOKS_MAX", 2)
    for _ in range(5):
        guest.read(*question, consistency=ops.STALE)
    assert [each[1] for each in guest.hear()] == [codes.OK] * 3 + [codes.OVERLOADED] * 2
    guest.read(*question)
    assert guest.hear()[0][1] == codes.OK


def test_access_rules_weigh_what_they_are_long(guest, monkeypatch):
    monkeypatch.setattr(limits, "OUTBOX_BYTES_MAX", 1)
    for _ in range(2):
        guest.read(ops.GET_ACL, "/")
    assert [each[1] for each in guest.hear()] == [codes.OK, codes.OVERLOADED]


def test_reads_state_their_revision(house, guest):
    guest.put("/a", b"x")
    guest.hear()
    guest.read(ops.GET, "/a")
    guest.read(ops.GET, "/none", consistency=ops.STALE)
    guest.read(ops.STATUS)
    told = {each[0]: each for each in guest.hear()}
    assert told[3][1] == codes.NO_NODE, "it did not wait"
    assert told[2][1:3] == [codes.OK, house.replica.applied]
    assert told[4][3] == [["node", "a"]]


# Locks, leaders, the end.


@pytest.mark.parametrize("session", [0, ops.NO_SESSION])
def test_who_has_seen_more_is_taken_in_when_the_server_has_caught_up(house, session):
    guest, seen = house.guest(), house.replica.applied + 2
    assert guest.hello(session, seen=seen) == []
    for name in "ab":
        other = house.guest()
        other.hello()
        other.put(f"/{name}")
        other.hear()
    (welcome,) = [message for message in guest.hear() if message[0] == ops.WELCOME]
    assert welcome[4] >= seen


@pytest.mark.parametrize("session", [0, ops.NO_SESSION])
def test_who_comes_reads_all_that_is_decided_although_it_was_not_applied(house, guest, session):
    guest.put("/a")
    house.decide()
    welcome, answer = house.guest().hello(session, behind=[[ops.STAT, 1, ops.STALE, 0, "/a"]])
    assert welcome[0] == ops.WELCOME
    assert answer[1] == codes.OK
    assert answer[3] is not None


@pytest.mark.parametrize("session", [0, ops.NO_SESSION])
def test_a_server_that_was_set_back_takes_nobody_in_who_has_seen_more(house, session):
    guest = house.guest()
    sessions = len(house.replica.machine.sessions.by_id)
    assert guest.hello(session, seen=10**9) == []
    house.now += 6_000
    house.replica.wake(house.now)
    assert [message[:2] for message in guest.hear()] == [[ops.GOODBYE, codes.BEHIND]]
    assert len(house.replica.machine.sessions.by_id) == sessions, "no session was opened"


def test_a_welcome_names_what_the_cluster_was_called_before(house):
    assert house.guest().hello()[0][8:10] == ["one", []]
    house.hall.formerly = lambda: ("old", "older")
    assert house.guest().hello()[0][8:10] == ["one", ["old", "older"]]


@pytest.mark.parametrize("session", [0, 12_345, ops.NO_SESSION])
def test_a_client_of_another_cluster_is_told_nothing_of_this_one(house, session):
    guest = house.guest()
    hello = [ops.HELLO, ops.MAGIC, [1], session, b"password", 0, 0, "me", b"", "two"]
    guest.send(hello, [ops.PING, 1, ops.STALE, 0])
    assert [message[:2] for message in guest.hear()] == [[ops.GOODBYE, codes.BAD_ARGUMENTS]]
    assert not house.replica.machine.sessions.by_id


@pytest.mark.parametrize("name", ["one", "old"])
def test_a_client_of_this_cluster_is_let_in_also_by_a_former_name(house, name):
    house.hall.formerly = lambda: ("old",)
    guest = house.guest()
    guest.send([ops.HELLO, ops.MAGIC, [1], 0, b"password", 0, 0, "me", b"", name])
    assert guest.hear()[0][0] == ops.WELCOME


@pytest.mark.parametrize(
    ("given_at", "seen", "answer"),
    [
        pytest.param(REVISION_BUMP + 2, 9, ops.WELCOME, id="its backup had no id"),
        pytest.param(0, 9, ops.WELCOME, id="nor has it got one since"),
        pytest.param(2, 9, ops.GOODBYE, id="its backup had another"),
        pytest.param(REVISION_BUMP + 2, REVISION_BUMP, ops.GOODBYE, id="restored before"),
        pytest.param(0, REVISION_BUMP, ops.GOODBYE, id="it would have the id by now"),
    ],
)
def test_a_restored_cluster_takes_in_another_id_only_if_that_may_have_been_lost(
    house, given_at, seen, answer
):
    """To restore a backup from before the id is how an upgrade is taken back."""
    machine, guest = house.machine, house.guest()
    machine.skip(REVISION_BUMP + 5, 0)
    machine.cluster_id, machine.cluster_id_revision = 8 if given_at else 0, given_at
    guest.send([ops.HELLO, ops.MAGIC, [1], ops.NO_SESSION, b"", 0, seen, "me", b"", "one", 7])
    assert guest.sent()[0][0] == answer


def test_a_stopping_server_takes_nobody_in(house):
    house.replica.stopping = True
    assert house.guest().hello()[0][:2] == [ops.GOODBYE, codes.STOPPING]


def test_a_server_that_is_being_sent_a_snapshot_takes_nobody_in(house):
    house.replica.health.await_snapshot(1_000, house.replica.now)
    assert house.guest().hello()[0][:2] == [ops.GOODBYE, codes.BEHIND]


def test_a_server_that_is_no_member_lets_nobody_in_to_read(house):
    house.replica.members.gate.dismissed("b", Dismissal(10**6, "a is not a member"))
    (goodbye,) = house.guest().hello(session=ops.NO_SESSION)
    assert goodbye[:3] == [ops.GOODBYE, codes.BEHIND, "a is not a member"]


def test_a_server_whose_state_differs_takes_nobody_in(house):
    house.replica.health.condemn(0)
    assert house.guest().hello()[0][:2] == [ops.GOODBYE, codes.BEHIND]
    assert house.guest().hello(session=ops.NO_SESSION)[0][:2] == [ops.GOODBYE, codes.BEHIND]


@pytest.mark.parametrize("consistency", [ops.LINEARIZABLE, ops.SEQUENTIAL, ops.STALE])
def test_a_server_whose_state_differs_lets_nobody_read_it(house, guest, consistency):
    house.replica.desk.connected.clear()  # should one not have been sent away
    house.replica.health.condemn(0)
    serial = guest.read(ops.GET, "/", consistency=consistency)
    assert guest.hear()[0][:2] == [serial, codes.BEHIND]


def test_while_a_disk_is_full_only_what_does_not_grow_is_taken(house, guest):
    guest.put("/a")
    guest.hear()
    house.replica.measured(0)
    refused = guest.put("/b")
    taken = guest.mutate(ops.DELETE, "/a", -1, False, [])
    read = guest.read(ops.STATUS)
    told = {serial: (code, value) for serial, code, _, value in guest.hear()}
    assert told[refused] == (codes.DISK_FULL, "little room is left on the disk of a")
    assert (told[taken][0], told[read][0]) == (codes.OK, codes.OK)
    house.replica.measured(10**12)
    again = guest.put("/b")
    assert [each[:2] for each in guest.hear()] == [[again, codes.OK]]


def test_on_a_full_disk_copies_of_what_the_state_has_passed_are_answered(house, guest):
    first = guest.put("/a")
    guest.hear()
    lost, taken = guest.serial + 1, guest.serial + 2
    house.replica.measured(0)
    guest.send([ops.DELETE, taken, first, "/a", -1, False, []])
    guest.hear()
    guest.send([ops.ACQUIRE, lost, first, "/l", False, True, 0, ""])
    guest.send([ops.PUT, first, first, "/a", b"", True, []])
    told = {serial: code for serial, code, *_ in guest.hear()}
    assert told == {lost: codes.SUPERSEDED, first: codes.OK}


@settings(max_examples=150, deadline=None)
@given(st.binary(max_size=60), st.booleans())
def test_random_bytes_cost_at_most_the_connection(data, framed):
    house = HOUSE
    guest = house.guest()
    guest.hello(session=ops.NO_SESSION, password=b"")
    framed_data = len(data).to_bytes(4, "big") + data if framed else data
    guest.talk.receive_data(framed_data, house.now)
    guest.hear()
    other = house.guest()
    assert other.hello(session=ops.NO_SESSION, password=b"")[0][0] == ops.WELCOME
    other.talk.lost()
    guest.talk.lost()


HOUSE = House()


def test_what_came_behind_a_mutation_that_was_refused_is_not_done(house, guest, monkeypatch):
    monkeypatch.setattr(limits, "REQUESTS_IN_FLIGHT_MAX", 1)
    guest.talk.receive_data(
        b"".join(
            encode_frame([ops.PUT, serial, 1, f"/{serial}", b"", False, []])
            for serial in (1001, 1002, 1003)
        ),
        0,
    )
    assert [each[:2] for each in guest.hear()][-1] == [ops.GOODBYE, codes.OVERLOADED]
    assert not guest.talk.pending
    assert "/1003" not in house.replica.machine.tree.nodes


def test_what_an_acl_keeps_from_a_client_it_is_told_nowhere(house, guest):
    def enter(session, op, *arguments):
        guest.serial += 1
        request = msgpack.packb([op, guest.serial, guest.serial, *arguments])
        house.replica.desk.outgoing.append(command_prefix(session) + request)
        return guest.hear()

    def ask(op, *arguments):
        serial = guest.read(op, *arguments) if op in ops.READS else guest.mutate(op, *arguments)
        return next(told for told in guest.hear() if told[0] == serial)

    mine, others = [[31, "ip", "10.0.0.0/8"]], [[31, "ip", "11.0.0.0/8"]]
    enter(guest.talk.session, ops.CREATE_ACL, "/hidden", b"secret", 0, False, 0, others)
    enter(guest.talk.session, ops.CREATE_ACL, "/shown", b"", 0, False, 0, mine)
    for op, *arguments in (
        (ops.GET, "/hidden"),
        (ops.STAT, "/hidden"),
        (ops.CHILDREN, "/hidden", 0, None, 0, False),
        (ops.LOCK_GET, "/hidden"),
        (ops.SET, "/hidden", b"", -1, []),
        (ops.ACQUIRE, "/hidden", False, True, 0, ""),
    ):
        assert ask(op, *arguments)[1] == codes.DENIED, op
    assert ask(ops.GET, "/shown")[1] == codes.OK
    names = ask(ops.CHILDREN, "/", 0, None, 0, True)[3][0]
    assert [name for name, _data, _stat in names] == ["shown"]
    told = guest.read(ops.WATCH, "/", ops.WATCH_SUBTREE, 1, True) and guest.hear()
    told += enter(0, ops.SET, "/hidden", b"new", -1, [])
    told += enter(0, ops.SET, "/shown", b"new", -1, [])
    assert [each[3] for each in told if each[0] == ops.EVENT] == ["/shown", "/shown"]
    assert ask(ops.LOCK_LIST, "/", 0, None)[3] == []


def test_the_close_of_a_session_that_owns_much_waits_behind_its_like(house, monkeypatch):
    monkeypatch.setattr(limits, "OWNED_CLOSED_AT_ONCE_MAX", 0)
    monkeypatch.setattr(limits, "OWNED_BEING_CLOSED_MAX", 1)
    guests = [house.guest(), house.guest()]
    for guest in guests:
        guest.hello()
        guest.mutate(ops.CREATE, "/e", b"", ops.EPHEMERAL, True, False, 0, [])
        guest.hear()
    serial, _ = (guest.mutate(ops.CLOSE) for guest in guests)
    assert (guests[0].hear()[0][:2], guests[1].hear()) == ([serial, codes.OK], [])
    house.now += HOUSEKEEPING_MS
    assert guests[1].hear()[0][:2] == [serial, codes.OK]


def test_a_read_that_waits_keeps_nothing_that_its_client_sent_before_it_went(house, guest):
    guest.read(ops.GET, "/", consistency=ops.SEQUENTIAL, revision=10**9)
    tracemalloc.start()
    try:
        guest.talk.receive_data(encode_frame(bytes(500_000))[:-1], house.now)
        guest.talk.lost()
        kept, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert kept < 50 * limits.KIB
