"""Many who ask for long answers at once."""

import pytest

from coordsvc.protocols.crowd import FEW, Crowd
from coordsvc.protocols.zookeeper import numbers, records
from coordsvc.protocols.zookeeper.crowding import SHORT_BYTES
from coordsvc.protocols.zookeeper.jute import pack_string
from tests.unit.protocols.zookeeper.conftest import Answer

LONG = records.pack_path_watch("/long", True)
SHORT = records.pack_path_watch("/long/0", True)
MULTI = records.pack_multi_header(numbers.GET_DATA, done=False, error=-1) + LONG + records.MULTI_END


@pytest.fixture
def guests(house, guest):
    """Three; a turn has room for one answer."""
    guest.create("/long", bytes(SHORT_BYTES + 1))
    for number in range(FEW + 1):
        guest.create(f"/long/{number}")
    guests = [guest, house.guest(), house.guest()]
    house.hall.crowd = Crowd(1)
    return guests


def xids(guest):
    return [Answer(frame).xid for frame in guest.sent()]


@pytest.mark.parametrize(
    ("op", "body"),
    [
        (numbers.GET_DATA, LONG),
        (numbers.GET_CHILDREN, LONG),
        (numbers.GET_CHILDREN2, LONG),
        (numbers.MULTI_READ, MULTI),
    ],
)
def test_each_turn_answers_a_share_of_them_in_order(house, guests, op, body):
    for guest in guests:
        guest.send(op, body, xid=7)
    for due in guests:
        assert [xids(guest) for guest in guests] == [[7] * (guest is due) for guest in guests]
        for guest in guests:
            guest.talk.go_on()  # as after each send
        assert all(len(answers) == 1 for answers in house.hall.crowd.waiting.values())
        house.hall.crowd.go_on(house.now)
    assert house.hall.requests[op] == len(guests)


@pytest.mark.parametrize(
    ("op", "body"),
    [
        (numbers.GET_DATA, SHORT),
        (numbers.GET_CHILDREN, SHORT),
        (numbers.EXISTS, LONG),
        (numbers.GET_DATA, records.pack_path_watch("/none", False)),
        (numbers.GET_DATA, LONG[:-3]),
    ],
)
def test_short_answers_do_not_wait(house, guests, op, body):
    house.hall.crowd.room = 0
    xid = guests[0].send(op, body)
    assert xids(guests[0]) == [xid]


def test_what_comes_behind_one_keeps_its_place(house, guests):
    house.hall.crowd.room, guest = 0, guests[0]
    read = guest.send(numbers.GET_DATA, records.pack_path_watch("/long", False))
    write = guest.send(numbers.SET_DATA, records.pack_set_data("/long", b"", -1))
    house.turn()
    assert xids(guest) == []
    answers = guest.hear()
    assert [(each.xid, each.stat.version) for each in answers] == [(read, 0), (write, 1)]


def test_who_waits_and_is_not_read_any_more_keeps_its_session(house, guests):
    house.hall.crowd.room, guest = 0, guests[-1]
    for each in guests:
        each.send(numbers.GET_DATA, LONG)
    for _ in range(5):
        guest.send(numbers.SET_DATA, records.pack_set_data("/long", bytes(1_000_000), -1))
    touched = []
    house.replica.touch = lambda session, _now: touched.append(session)
    house.hall.crowd.go_on(house.now)
    assert touched == [guest.session]


@pytest.mark.parametrize("before_ms", range(300, 550, 50))
def test_and_does_so_across_a_stall_of_most_of_its_timeout(house, guests, before_ms):
    house.hall.session_timeout_ms_min = 1_000
    guest, crowd = house.guest(timeout=1_000), house.hall.crowd
    assert guest.timeout_ms == 1_000
    for other in [house.guest() for _ in range(100)]:
        crowd.wait(other.talk, lambda: None)
    crowd.room = 0
    guest.send(numbers.GET_DATA, LONG)
    for _ in range(5):
        guest.send(numbers.SET_DATA, records.pack_set_data("/long", bytes(1_000_000), -1))
    for turn_ms in [10] * (before_ms // 10) + [900] + [10] * 5:
        house.now += turn_ms
        house.replica.wake(house.now)
        house.turn()
        crowd.go_on(house.now)
    assert guest.talk.clogged
    assert guest.session in house.machine.sessions.by_id


def test_one_behind_a_sync_waits_too(house, guests):
    house.hall.crowd.room, guest = 0, guests[0]
    sync = guest.send(numbers.SYNC, pack_string("/long"))
    read = guest.send(numbers.GET_CHILDREN, LONG)
    house.turn()
    assert xids(guest) == [sync]
    assert [each.xid for each in guest.hear()] == [read]


def test_one_before_a_write_that_is_under_way_cannot_wait(house, guests):
    house.hall.crowd.room, guest = 0, guests[0]
    first = guest.send(numbers.SET_DATA, records.pack_set_data("/long/0", b"", -1))
    read = guest.send(numbers.GET_DATA, records.pack_path_watch("/long", False))
    second = guest.send(numbers.SET_DATA, records.pack_set_data("/long", b"", -1))
    house.turn()
    answers = [(each.xid, each.stat.version) for each in map(Answer, guest.sent())]
    assert answers == [(first, 1), (read, 0), (second, 1)]


def test_who_has_gone_waits_no_more(house, guests):
    for guest in guests:
        guest.send(numbers.GET_DATA, LONG)
    guests[1].talk.lost()
    assert list(house.hall.crowd.waiting) == [guests[2].talk]
