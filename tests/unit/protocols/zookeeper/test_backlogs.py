"""Many connections at which requests have piled up, and which are set free together."""

import tracemalloc

import pytest

from coordsvc.base import limits
from coordsvc.protocols.crowd import FEW
from coordsvc.protocols.zookeeper import numbers, records, surveys
from coordsvc.protocols.zookeeper.connection import THROTTLED_BYTES_MAX
from coordsvc.protocols.zookeeper.crowding import OVERDRAFT_BYTES, REQUEST_BYTES, SHORT_BYTES
from coordsvc.protocols.zookeeper.jute import pack_frame, pack_string
from tests.unit.protocols.zookeeper.conftest import Answer

SYNC = (numbers.SYNC, pack_string("/"))
LONG_COUNT = (numbers.GET_ALL_CHILDREN_NUMBER, pack_string("/many"))
SHORT_COUNT = (numbers.GET_ALL_CHILDREN_NUMBER, pack_string("/one"))
EXISTS = (numbers.EXISTS, records.pack_path_watch("/one", False))
LONG_READ = (numbers.GET_DATA, records.pack_path_watch("/many", False))
WRITE = (numbers.SET_DATA, records.pack_set_data("/one", b"", -1))
BULK = (numbers.SET_DATA, records.pack_set_data("/one", bytes(100_000), -1))
PER_TURN = limits.BACKLOG_BYTES_PER_TURN_MAX // REQUEST_BYTES


@pytest.fixture
def guests(house, guest):
    guest.create("/one")
    guest.create("/many", bytes(SHORT_BYTES + 1))
    for number in range(FEW + 1):
        guest.create(f"/many/{number}")
    return [house.guest() for _ in range(10)]


def send(guest, *requests):
    return [guest.send(*request) for request in requests]


def xids(guest):
    return [Answer(frame).xid for frame in guest.sent()]


def turn(house, guests):
    """Do what the runtime does in one; return what each guest is sent."""
    house.turn()
    surveys.go_on(house.hall.surveys)
    if house.hall.backlogs.room <= 0:
        house.hall.backlogs.go_on(house.now)
    sent = [xids(guest) for guest in guests]
    for guest in guests:
        guest.talk.go_on()
    return sent


@pytest.mark.parametrize("first", [SYNC, LONG_COUNT], ids=["sync", "count"])
@pytest.mark.parametrize(
    ("behind", "share"),
    [(EXISTS, PER_TURN), (SHORT_COUNT, PER_TURN // 3), (WRITE, PER_TURN), (BULK, 2)],
    ids=["reads", "counts", "writes", "bulk"],
)
def test_a_turn_takes_up_a_share_of_them_and_all_are_answered_in_order(
    house, guests, first, behind, share
):
    asked = [send(guest, first, *[behind] * share) for guest in guests]
    answered, counts = [[] for _ in guests], []
    while answered != asked:
        sent = turn(house, guests)
        answered = [before + now for before, now in zip(answered, sent, strict=True)]
        counts.append(sum(map(len, sent)))
        assert len(counts) < 100
    # What was left of the last share and the next one, with the light ends of those who had them.
    assert max(counts) <= 2 * (share + len(guests))


def test_a_few_behind_a_sync_wait_for_nobody(house, guests):
    house.hall.backlogs.room = -OVERDRAFT_BYTES
    few, many = send(guests[0], SYNC, *[EXISTS] * 5), send(guests[1], SYNC, *[EXISTS] * 10)
    house.turn()
    assert (xids(guests[0]), xids(guests[1])) == (few, [])
    assert [each.xid for each in guests[1].hear()] == many


def test_a_hundred_pass_those_with_thousands_as_long_as_the_overdraft_lasts(house, guests):
    house.hall.backlogs.room = 0
    send(guests[0], SYNC, *[EXISTS] * 1_000)
    asked = [send(guest, SYNC, *[EXISTS] * 100) for guest in guests[1:]]
    house.turn()
    assert [xids(guests[at]) for at in (0, 1, -1)] == [[], asked[0], []]


@pytest.mark.parametrize("deep", [[EXISTS] * 1_000, [BULK] * 4], ids=["reads", "bulk"])
def test_who_finds_it_spent_does_not_wait_for_a_round_of_them(house, guests, deep):
    house.hall.backlogs.room = -OVERDRAFT_BYTES
    for guest in guests[:-1]:
        send(guest, SYNC, *deep)
    asked = send(guests[-1], SYNC, *[EXISTS] * 100)
    assert turn(house, guests)[-1] == asked


def test_what_is_looked_at_and_put_back_takes_nothing_from_the_share(house, guests):
    house.hall.throttle.room, room = 0, house.hall.backlogs.room
    send(guests[0], BULK)
    guests[0].talk.go_on()
    assert guests[0].talk in house.hall.throttle.waiting
    assert house.hall.backlogs.room == room


def test_a_read_between_writes_does_not_wait_or_it_would_see_the_second(house, guests):
    house.hall.backlogs.room = -OVERDRAFT_BYTES
    send(guests[0], *[WRITE, EXISTS] * 20, WRITE)
    house.turn()
    versions = [Answer(frame).stat.version for frame in guests[0].sent()]
    assert versions == [*sorted([*range(1, 21)] * 2), 21]


def test_who_has_waited_for_a_long_answer_gets_it_while_backlogs_wait(house, guests):
    hall = house.hall
    hall.crowd.room, hall.backlogs.room = 0, -OVERDRAFT_BYTES
    asked = send(guests[0], *[LONG_READ] * 20)
    hall.crowd.go_on(house.now)
    assert xids(guests[0]) == asked[:1]
    assert hall.backlogs.room <= 0, "or who comes later would pass them"


def test_and_who_has_waited_to_write_does(house, guests):
    hall = house.hall
    hall.throttle.room, hall.backlogs.room = 0, -OVERDRAFT_BYTES
    asked = send(guests[0], BULK, BULK)
    hall.throttle.room = limits.UNTHROTTLED_BYTES_MAX
    hall.throttle.go_on(house.now)
    house.turn()
    assert xids(guests[0]) == asked[:1]


def test_who_waits_has_one_place_however_often_it_is_looked_at(house, guests):
    house.hall.backlogs.room, talk = -OVERDRAFT_BYTES, guests[0].talk
    send(guests[0], SYNC, *[EXISTS] * 20)
    house.turn()
    talk.go_on()
    assert len(house.hall.backlogs.waiting[talk]) == 1


def test_no_more_is_read_of_who_waits_with_much(house, guests):
    house.hall.backlogs.room, guest = -OVERDRAFT_BYTES, guests[0]
    send(guest, SYNC, BULK)
    assert len(BULK[1]) > THROTTLED_BYTES_MAX
    assert not guest.talk.clogged
    house.turn()
    assert guest.talk.clogged
    guest.sent()
    house.hall.dirty.clear()
    house.hall.backlogs.go_on(house.now)
    assert not guest.talk.clogged
    assert house.hall.dirty == [guest.talk], "so that the runtime reads on, with nothing to send"


def test_who_has_gone_waits_no_more(house, guests):
    house.hall.backlogs.room = -OVERDRAFT_BYTES
    for guest in guests[:2]:
        send(guest, SYNC, *[EXISTS] * 20)
    house.turn()
    guests[0].talk.lost()
    assert list(house.hall.backlogs.waiting) == [guests[1].talk]


def test_a_count_that_waits_keeps_nothing_that_its_asker_sent_before_it_went(house, guests):
    tracemalloc.start()
    try:
        send(guests[0], LONG_COUNT, BULK, BULK)
        guests[0].raw(pack_frame(bytes(500_000))[:-1])
        guests[0].talk.lost()
        kept, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert house.hall.surveys
    assert kept < 50 * limits.KIB
