"""Many watches that come back at once."""

import msgpack
import pytest

from coordsvc.base import limits
from coordsvc.protocols.crowd import VOUCH_MS, Crowd
from coordsvc_client.wire import codes, ops


@pytest.fixture
def since(house, guest):
    """The revision before /a and /b were made; a turn has room for one past."""
    revision = house.replica.applied
    guest.put("/a")
    guest.put("/b")
    guest.hear()
    house.hall.crowd = Crowd(1)
    return revision


def watch(guest, since):
    return guest.read(ops.WATCH, "/", ops.WATCH_SUBTREE, since, False, consistency=ops.SEQUENTIAL)


def told(messages):
    """Return the serial of each answer, and the path of each event."""
    return [each[3] if each[0] == ops.EVENT else each[0] for each in messages]


def test_each_turn_tells_a_share_of_the_pasts_and_nothing_is_missed_meanwhile(house, guest, since):
    others = [house.guest() for _ in range(3)]
    for other in others:
        other.hello(session=ops.NO_SESSION)
    for other in others:
        watch(other, since)
    assert [told(other.sent()) for other in others] == [[1, "/a", "/b"], [], []]
    guest.put("/c")
    house.turn()
    house.hall.crowd.go_on(house.now)
    assert [told(other.sent()) for other in others] == [["/c"], [1, "/a", "/b", "/c"], []]


def test_what_comes_behind_one_that_waits_does_not_pass_its_events(house, guest, since):
    house.hall.crowd.room = 0
    first = watch(guest, since)
    read = guest.read(ops.GET, "/b", consistency=ops.STALE)
    second = watch(guest, since + 1)
    write = guest.put("/c")
    house.turn()
    assert guest.sent() == []
    assert told(guest.hear()) == [first, "/a", "/b", read, second, "/b", "/c", "/c", write]


def test_its_session_is_kept_and_hears_who_leads(house, guest, since):
    house.hall.crowd.room = 0
    watch(guest, since)
    touched = []
    house.replica.touch = lambda session, _now: touched.append(session)
    ping = guest.read(ops.PING, consistency=ops.STALE)
    guest.talk.leader_changed("b", 9)
    assert told(guest.sent()) == [ping, ops.LEADER]
    assert touched == [guest.talk.session]


def test_the_session_is_kept_too_while_its_pings_are_not_read(house, guest, since):
    house.hall.crowd.room = 0
    for _ in range(2):
        house.hall.crowd.wait(house.guest().talk, lambda: None)
    watch(guest, since)
    touched = []
    for clogged in (False, True):
        assert guest.talk.clogged is clogged
        house.replica.touch = lambda session, _now: touched.append(session)
        house.hall.crowd.go_on(house.now + VOUCH_MS * (1 + clogged))
        assert touched == [guest.talk.session] * clogged
        for _ in range(0 if clogged else 5):
            guest.put("/c", bytes(limits.DATA_BYTES_MAX))
        touched.clear()


def test_what_is_behind_two_waits_for_both(house, guest, since):
    house.hall.crowd.room = 0
    one, two = (guest.read(ops.WATCH, path, ops.WATCH_NODE, since, False) for path in ("/a", "/b"))
    house.turn()
    read = guest.read(ops.GET, "/b", consistency=ops.STALE)
    assert told(guest.hear()) == [one, "/a", two, "/b", read]


def test_those_that_missed_nothing_take_turns_too_and_a_ping_passes_them(house, guest, since):
    house.hall.crowd.room = 0
    serials = [
        guest.read(ops.WATCH, "/quiet", ops.WATCH_NODE, since, False, consistency=ops.SEQUENTIAL)
        for _ in range(3)
    ]
    ping = 99  # as if it had come with them behind the greeting
    guest.talk._hold([msgpack.packb([ops.PING, ping, ops.STALE, 0])])
    for due in ([serials[0], ping], [serials[1]], [serials[2]]):
        house.hall.crowd.go_on(house.now)
        assert told(guest.sent()) == due


def test_one_without_a_past_does_not_wait(house, guest, since):
    house.hall.crowd.room = 0
    serials = [watch(guest, 0), watch(guest, house.replica.applied)]
    assert told(guest.sent()) == serials


def test_what_waits_behind_it_is_bounded(house, guest, since, monkeypatch):
    monkeypatch.setattr(limits, "REQUESTS_IN_FLIGHT_MAX", 2)
    house.hall.crowd.room = 0
    watch(guest, since)
    for _ in range(3):
        guest.put("/c")
    assert guest.talk.clogged
    for _ in range(2):
        guest.put("/c")
    assert [each[:2] for each in guest.hear()] == [[ops.GOODBYE, codes.OVERLOADED]]
    assert "/c" not in house.replica.machine.tree.nodes
    assert not house.replica.watches
