"""Many who ask for listings at once."""

import pytest

from coordsvc.base import limits
from coordsvc.protocols.crowd import FEW, Crowd
from coordsvc_client.wire import codes, ops

NAMES = (ops.CHILDREN, "/many", 0, None, 0, False)


@pytest.fixture
def guests(house):
    """More than a few, each with a child of /many and a claim on /lock; a turn has no room."""
    guests = [house.guest() for _ in range(FEW + 1)]
    for number, guest in enumerate(guests):
        guest.hello(password=b"password %d" % number)
        guest.put(f"/many/{number}")
        guest.put("/few/one")
        guest.mutate(ops.ACQUIRE, "/lock", False, True, 0, "")
        guest.hear()
    house.hall.crowd = Crowd(1)
    return guests


@pytest.mark.parametrize("consistency", [ops.LINEARIZABLE, ops.STALE])
@pytest.mark.parametrize(
    "question",
    [
        NAMES,
        (ops.CHILDREN, "/few", 0, None, 0, True),
        (ops.LOCK_GET, "/lock"),
        (ops.LOCK_LIST, "/", 1, None),
        (ops.SESSIONS, 1, 0),
    ],
)
def test_each_turn_answers_a_share_of_them_in_order(house, guests, question, consistency):
    for guest in guests:
        guest.read(*question, consistency=consistency)
    house.turn()
    for due in guests:
        heard = [(guest, answer[:2]) for guest in guests for answer in guest.sent()]
        assert heard == [(due, [due.serial, codes.OK])]
        house.hall.crowd.go_on(house.now)


def test_what_is_looked_at_counts_although_it_is_not_shown(house, guests):
    house.hall.crowd = Crowd(100)
    for guest in guests[:2]:
        guest.read(ops.CHILDREN, "/many", 1, None, 0, False, consistency=ops.STALE)
    assert [len(guest.sent()) for guest in guests[:2]] == [1, 0]


def test_what_is_sorted_already_does_not_count_again(house, guests):
    page = (ops.CHILDREN, "/many", 1, "7", 0, False)
    guests[0].read(*page, consistency=ops.STALE)
    house.hall.crowd = Crowd(100)
    for guest in guests[1:3]:
        guest.read(*page, consistency=ops.STALE)
    assert [len(guest.sent()) for guest in guests[1:3]] == [1, 1]


def test_short_reads_and_writes_pass_them(house, guests):
    house.hall.crowd.room, guest = 0, guests[0]
    long = guest.read(*NAMES)
    short = [
        guest.read(ops.CHILDREN, "/few", 0, None, 0, False),
        guest.read(ops.LOCK_GET, "/few"),
        guest.read(ops.PING),
        guest.put("/few/two"),
    ]
    house.turn()
    assert sorted(answer[0] for answer in guest.sent()) == short
    assert [answer[0] for answer in guest.hear()] == [long]


def test_those_that_wait_are_among_the_requests_of_a_connection(house, guests, monkeypatch):
    monkeypatch.setattr(limits, "REQUESTS_IN_FLIGHT_MAX", 2)
    guest = guests[0]
    for _ in range(2):
        house.hall.crowd.room = 0
        for _ in range(3):
            guest.read(*NAMES, consistency=ops.STALE)
        assert [answer[1] for answer in guest.hear()] == [codes.OVERLOADED, codes.OK, codes.OK]


def test_who_was_sent_away_meanwhile_is_shown_nothing(house, guests):
    house.hall.crowd.room, guest = 0, guests[0]
    guest.read(*NAMES, consistency=ops.STALE)
    guest.talk.rejected(codes.BEHIND, "")
    assert [answer[0] for answer in guest.hear()] == [ops.GOODBYE]


def test_who_has_gone_waits_no_more(house, guests):
    house.hall.crowd.room = 0
    for guest in guests[:2]:
        guest.read(*NAMES, consistency=ops.STALE)
    guests[0].talk.lost()
    assert list(house.hall.crowd.waiting) == [guests[1].talk]
