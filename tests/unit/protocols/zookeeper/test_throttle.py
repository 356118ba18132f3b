"""More writes at once than may be undecided."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from coordsvc.base import limits
from coordsvc.protocols.crowd import Crowd
from coordsvc.protocols.zookeeper import numbers, records, throttle
from coordsvc.protocols.zookeeper.connection import THROTTLED_BYTES_MAX
from coordsvc.protocols.zookeeper.jute import pack_string
from coordsvc.protocols.zookeeper.throttle import PASSING_BYTES, Throttle
from coordsvc.replica.sessions.desk import TOUCH_MS
from coordsvc.replica.sessions.waiting import SMALL_BYTES
from coordsvc.server.clients.sockets import CONNECTIONS_MAX
from tests.unit.protocols.zookeeper.conftest import Answer

READ = records.pack_path_watch("/x", False)


def three_with_room_for_one_write(house):
    guests = [house.guest() for _ in range(3)]
    guests[0].create("/x")
    house.hall.throttle = Throttle(1)
    return guests


@pytest.fixture
def guests(house):
    return three_with_room_for_one_write(house)


def write(guest, size=SMALL_BYTES):
    return guest.send(numbers.SET_DATA, records.pack_set_data("/x", bytes(size), -1))


def begun(guests):
    return [len(guest.talk.pending) for guest in guests]


def turn(house):
    house.turn()
    house.hall.throttle.go_on(house.now)
    if house.hall.backlogs.room <= 0:
        house.hall.backlogs.go_on(house.now)


def drain(house):
    for _ in range(200):
        turn(house)


def versions(guest):
    return [Answer(frame).stat.version for frame in guest.sent()]


def test_connections_take_turns_and_each_write_is_counted_once(house, guests):
    for guest in guests * 2:
        write(guest)
    assert begun(guests) == [1, 0, 0]
    drain(house)
    assert [versions(guest) for guest in guests] == [[1, 4], [2, 5], [3, 6]]
    assert house.hall.requests[numbers.SET_DATA] == 6


def test_reads_keep_their_place_among_writes_that_wait(house, guests):
    write(guests[0])
    for _ in range(2):
        write(guests[1])
        guests[1].send(numbers.GET_DATA, READ)
    drain(house)
    assert versions(guests[1]) == [2, 2, 3, 3]


def test_a_few_small_writes_pass_but_not_a_flood(guests):
    write(guests[0])
    write(guests[1])
    for _ in range(10):
        write(guests[2], PASSING_BYTES // 2)
    assert begun(guests) == [1, 0, 2]


def test_those_that_pass_leave_the_room_to_who_waits(house, guests):
    write(guests[0])
    write(guests[1])
    house.turn()
    write(guests[2], 100)
    house.hall.throttle.go_on(house.now)
    assert begun(guests) == [0, 1, 1]


def test_small_writes_of_many_wait_before_they_fill_the_replica_and_a_tiny_one_passes(
    house, guests, monkeypatch
):
    crowd = [house.guest() for _ in range(10)]
    monkeypatch.setattr(throttle, "CROWDED_BYTES", 15_000)
    monkeypatch.setattr(limits, "PASSED_ON_BYTES_MAX", 20_000)
    monkeypatch.setattr(limits, "PROPOSALS_BYTES_MAX", 50_000)
    for guest in crowd:
        write(guest, 10_000)
    for _ in range(2):
        write(guests[0], throttle.TINY_BYTES // 2)
    assert (sum(begun(crowd)), begun(guests)[0]) == (3, 1)
    drain(house)
    house.pass_time(100)
    assert [len(versions(guest)) for guest in crowd] == [1] * 10
    assert house.hall.throttle.room == 1


def test_all_that_is_let_through_leaves_a_replica_room_for_a_long_write():
    passing = throttle.CROWDED_BYTES + CONNECTIONS_MAX * throttle.TINY_BYTES
    assert passing + Throttle().room + limits.FRAME_BYTES_MAX < limits.PROPOSALS_BYTES_MAX * 7 // 8


def test_much_room_at_once_is_shared(house, guests):
    house.hall.throttle.room = 0
    for guest in guests * 3:
        write(guest)
    house.hall.throttle.room = 4 * SMALL_BYTES
    house.hall.throttle.go_on(house.now)
    assert begun(guests) == [2, 1, 1]


def test_a_turn_without_an_answer_does_not_end_the_latency_that_operators_see(house, guests):
    write(guests[0])
    write(guests[1])
    turn(house)
    assert guests[1].sent() == []
    house.pass_time(100)
    assert versions(guests[1]) == [2]
    assert house.hall.meter.latency().most == 100


def test_who_cannot_use_its_turn_is_read_again(house, guests):
    write(guests[0])
    write(guests[1], THROTTLED_BYTES_MAX)
    guests[1].talk.congested(True)
    turn(house)
    assert guests[1].talk in house.hall.dirty
    assert not guests[1].talk.clogged


@pytest.mark.parametrize("is_closed_by_us", [False, True])
def test_who_has_gone_leaves_its_room_and_its_place(house, guests, is_closed_by_us):
    for guest in guests:
        write(guest)
    for guest in guests[:2]:
        if is_closed_by_us:
            guest.raw(bytes(4))
        else:
            guest.talk.lost()
    assert (house.hall.throttle.room, [*house.hall.throttle.waiting]) == (1, [guests[2].talk])


def test_who_waits_with_much_is_not_read_and_keeps_its_session(house, guests):
    write(guests[0])
    write(guests[1])
    write(guests[2], THROTTLED_BYTES_MAX)
    assert [guest.talk.clogged for guest in guests] == [False, False, True]
    touched = []
    house.replica.touch = lambda session, _now: touched.append(session)
    for later in (0, 1, TOUCH_MS):
        house.hall.throttle.go_on(house.now + later)
    assert touched == [guests[2].session] * 2


STEPS = [*["long"] * 3, "short", "read", "sync", "turn", "decide", "stall", "garble", "lose"]


@given(
    steps=st.lists(st.tuples(st.integers(0, 2), st.sampled_from(STEPS)), min_size=10, max_size=99),
    share=st.sampled_from([1, limits.BACKLOG_BYTES_PER_TURN_MAX]),
)
def test_whatever_happens_all_are_answered_in_order_and_the_room_comes_back(
    make_house, steps, share
):
    house = make_house()
    guests = three_with_room_for_one_write(house)
    house.hall.backlogs = Crowd(share)
    asked = {guest: [] for guest in guests}
    do = {
        "long": lambda guest: asked[guest].append(write(guest)),
        "short": lambda guest: asked[guest].append(write(guest, 1)),
        "read": lambda guest: asked[guest].append(guest.send(numbers.EXISTS, READ)),
        "sync": lambda guest: asked[guest].append(guest.send(numbers.SYNC, pack_string("/"))),
        "turn": lambda _: turn(house),
        "decide": lambda _: house.turn(),
        "stall": lambda guest: guest.talk.congested(True),
        "garble": lambda guest: guest.raw(bytes(4)),
        "lose": lambda guest: guest.talk.lost(),
    }
    for number, step in steps:
        do[step](guests[number])
    for guest in guests:
        guest.talk.congested(False)
    drain(house)
    for guest in guests:
        assert guest.talk.closed or [Answer(frame).xid for frame in guest.sent()] == asked[guest]
    assert (house.hall.throttle.room, len(house.hall.throttle.waiting)) == (1, 0)
