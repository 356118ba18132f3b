"""How a ZooKeeper client comes in: its first frame, and the session it gets."""

import pytest

from coordsvc.protocols.zookeeper import numbers, records
from coordsvc.protocols.zookeeper.jute import Reader, pack_frame
from coordsvc.replica.health.health import DIFFERS, IN_ARREARS
from tests.unit.protocols.zookeeper.conftest import Guest
from tests.unit.replica.conftest import PASSWORD, FakeClient

GONE = b"\0" * 4 + b"\0" * 4 + b"\0" * 8 + b"\0\0\0\x10" + bytes(16) + b"\0"


@pytest.mark.parametrize(
    ("asked", "given"), [(0, 4_000), (-5, 4_000), (10_000, 10_000), (90_000, 40_000)]
)
def test_the_timeout_is_brought_within_bounds(house, asked, given):
    guest = house.guest(timeout=asked)
    assert guest.timeout_ms == given
    assert house.machine.sessions.by_id[guest.session].timeout_ms == given
    assert len(guest.password) == 16
    assert guest.password != bytes(16)


def test_an_old_client_gets_an_answer_without_the_last_byte(stranger):
    stranger.greet(read_only=None)
    assert [len(frame) for frame in stranger.frames()] == [36]


def test_a_client_that_has_seen_the_future_is_sent_elsewhere(house, stranger):
    stranger.greet(zxid=house.replica.applied + 1)
    assert stranger.frames() == []
    assert stranger.talk.closed


def test_one_that_has_seen_just_as_much_is_welcome(house):
    assert house.guest(zxid=house.replica.applied).session


@pytest.mark.parametrize("resumes", [False, True])
def test_one_that_has_seen_what_is_yet_to_be_applied_is_welcome_behind_it(house, guest, resumes):
    guest.send(numbers.SET_DATA, records.pack_set_data("/", b"new", -1))
    had = {"session": guest.session, "password": guest.password} if resumes else {}
    other = house.guest(zxid=house.decide(), **had)
    assert other.session
    assert other.get("/").reader.read_buffer() == b"new"


@pytest.mark.parametrize("resumes", [False, True])
def test_so_is_one_that_has_seen_what_is_not_known_here_to_be_committed(house, guest, resumes):
    guest.send(numbers.SET_DATA, records.pack_set_data("/", b"new", -1))
    house.replica.take_effects(house.now, house.now)
    logged = house.replica.raft.last_index
    assert logged > house.replica.decided
    had = {"session": guest.session, "password": guest.password} if resumes else {}
    other = type(guest)(house)
    other.greet(zxid=logged, **had)
    house.replica.persisted(house.now)
    assert other.frames() not in ([], [GONE])
    assert other.get("/").reader.read_buffer() == b"new"


def test_but_not_if_that_never_comes_to_be_applied(house, stranger, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(type(house.replica.raft), "last_index", 1_000)
        stranger.greet(zxid=1_000)
    assert not stranger.talk.closed
    assert stranger.frames() == []
    assert stranger.talk.closed
    assert not house.replica.desk.attached


@pytest.mark.parametrize("frame", [b"", b"\0" * 9])
def test_a_first_frame_that_is_none_ends_it(stranger, frame):
    stranger.raw(pack_frame(frame))
    assert stranger.talk.closed


def test_a_session_goes_on_over_another_connection(house, guest):
    guest.create("/e", flags=numbers.EPHEMERAL)
    again = house.guest(address="10.0.0.2:1", session=guest.session, password=guest.password)
    assert (again.session, again.password) == (guest.session, guest.password)
    assert guest.talk.closed
    assert again.exists("/e").error == 0
    assert again.create("/f").error == 0
    assert house.machine.sessions.by_id[guest.session].address == "10.0.0.2:1"


def test_a_wrong_password_is_told_apart_from_nothing_and_harms_nobody(house, guest):
    for session, password in ((guest.session, b"x" * 16), (99_999, guest.password)):
        other = type(guest)(house)
        other.greet(session=session, password=password)
        assert other.frames() == [GONE]
        assert other.talk.closed
    assert not guest.talk.closed
    assert guest.create("/a").error == 0


def test_a_session_of_a_native_client_is_not_taken_over(house, stranger):
    native = FakeClient(house.replica)
    native.open()
    house.turn()
    stranger.greet(session=native.session, password=PASSWORD)
    assert native.session
    assert stranger.frames() == [GONE]


def test_nor_does_a_native_client_get_in_beside_it(house, guest):
    """It would choose serials, and what became of its writes be told as the other's."""
    native = FakeClient(house.replica)
    house.replica.attach(native, guest.session, guest.password)
    assert not native.session
    assert guest.create("/a").error == 0


def test_a_server_that_is_being_sent_a_snapshot_takes_nobody(house, stranger):
    house.replica.health.await_snapshot(1_000, house.replica.now)
    stranger.greet()
    assert stranger.talk.closed


def test_a_stopping_server_takes_nobody(house, stranger):
    house.replica.stopping = True
    stranger.greet()
    assert stranger.talk.closed


def test_without_anybody_to_lead_it_is_sent_elsewhere(make_house):
    house = make_house(members=("a", "b", "c"))
    guest = house.guest()
    assert guest.session == 0
    house.pass_time(10_000)
    assert guest.talk.closed
    assert guest.frames() == []


def test_a_greeting_that_waits_is_a_sign_of_life_if_it_has_the_password(house):
    old, touched = house.guest(), []
    house.replica.touch = lambda session, _now: touched.append(session)
    for password, due in ((bytes(16), []), (old.password, [old.session])):
        Guest(house).greet(session=old.session, password=password)
        assert touched == due


def test_so_is_a_request_behind_the_greeting_once_the_session_stands(house, stranger):
    touched = []
    house.replica.touch = lambda session, _now: touched.append(session)
    stranger.greet()
    stranger.send(numbers.SET_DATA, records.pack_set_data("/", b"new", -1))
    assert len(stranger.frames()) == 2
    assert touched == [stranger.talk.session]


@pytest.mark.parametrize(("refusal", "counts"), [(IN_ARREARS, True), (DIFFERS, False)])
def test_so_is_one_that_is_turned_away_for_a_while(house, refusal, counts):
    old, touched, again = house.guest(), [], Guest(house)
    house.replica.touch = lambda session, _now: touched.append(session)
    house.replica.health.refusal = refusal
    again.greet(session=old.session, password=old.password)
    assert again.talk.closed
    assert touched == [old.session] * counts


def taken_over_slowly(house, ms, before=4_000, after=40_000):
    """Return who takes a session over with another timeout, while the disk needs so long."""
    old, again = house.guest(timeout=before), Guest(house)
    again.greet(session=old.session, password=old.password, timeout=after)
    replica, writes = house.replica, 0
    for _ in range(ms // 50):
        house.now += 50
        replica.wake(house.now)
        writes += len(replica.take_effects(house.now, house.now).writes)
        replica.catch_up(house.now)
    assert writes
    replica.persisted(house.now)
    writes += len(replica.take_effects(house.now, house.now).writes) - 1
    replica.catch_up(house.now)
    assert house.machine.sessions.by_id[old.session].timeout_ms == after
    told_at_once = again.sent()
    for _ in range(writes):
        replica.persisted(house.now)
    return again, told_at_once


def test_a_session_lives_while_its_client_may_still_wait_to_take_it_over(house):
    again, _ = taken_over_slowly(house, 7_500)
    assert len(again.frames()) == 1
    assert again.create("/a").error == 0
    assert not house.replica.desk.resuming


def test_who_has_gone_while_it_waited_keeps_no_session_alive(house):
    old, again = house.guest(), Guest(house)
    again.greet(session=old.session, password=old.password)
    for _ in range(2):
        house.replica.take_effects(house.now, house.now)
        house.replica.catch_up(house.now)
    assert house.replica.desk.resuming
    again.talk.lost()
    assert not house.replica.desk.resuming


def test_a_session_that_lapses_while_it_is_taken_over_is_never_said_to_stand(house):
    again, told_at_once = taken_over_slowly(house, 9_000)
    assert told_at_once == []
    assert again.frames() in ([], [GONE])
    assert again.talk.closed


@pytest.mark.parametrize(("ms", "waits"), [(1_000, False), (2_000, True)])
@pytest.mark.parametrize(("before", "after"), [(4_000, 40_000), (40_000, 4_000)])
def test_one_that_is_taken_over_slowly_is_confirmed_first(house, ms, waits, before, after):
    again, told_at_once = taken_over_slowly(house, ms, before, after)
    assert bool(told_at_once) != waits
    (frame,) = told_at_once + again.frames()
    assert records.read_connect_response(Reader(frame)).timeout_ms == after
    assert again.create("/a").error == 0


@pytest.mark.parametrize(("ms", "is_welcome"), [(1_333, True), (1_334, False)])
def test_a_confirmation_that_has_itself_taken_long_lets_nobody_in(house, ms, is_welcome):
    """The leader counts from when it was asked, the client from when it is answered."""
    again, _ = taken_over_slowly(house, 2_000, after=4_000)
    house.replica.take_effects(house.now, house.now)
    house.now += ms
    house.replica.now = house.now
    house.replica.catch_up(house.now)
    assert (len(again.sent()), again.talk.closed) == (int(is_welcome), not is_welcome)
