"""What is unsent on a ZooKeeper connection and what ends it, with a real replica behind it."""

import pytest

from coordsvc.base.vocabulary import codes
from coordsvc.protocols.zookeeper import numbers
from coordsvc.protocols.zookeeper.connection import OVERFLOW_BYTES_MAX
from coordsvc.state.events import Event


def test_a_silent_session_expires_and_its_connection_is_closed(house, guest):
    keeper = house.guest()
    for _ in range(12):
        house.pass_time(1_000)
        keeper.ask(numbers.PING, xid=-2)
    assert guest.session not in house.machine.sessions.by_id
    assert guest.talk.closed
    assert keeper.session in house.machine.sessions.by_id
    assert not keeper.talk.is_silent(house.now)
    assert keeper.talk.is_silent(house.now + 10_001)


def test_who_is_only_told_of_events_waits_for_a_slice(house, guest):
    guest.create("/a")
    guest.get("/a", watch=True)
    house.guest().set("/a")
    assert list(house.hall.told) == [guest.talk]
    assert guest.talk not in house.hall.dirty
    guest.send(numbers.PING)
    assert guest.talk in house.hall.dirty
    assert [answer.xid for answer in guest.hear()] == [-1, -2]


def watch_long_paths(guest, eighths):
    """Return watched nodes whose events take so many eighths of what may overflow."""
    paths = [f"/{number:01000}" for number in range(OVERFLOW_BYTES_MAX * eighths // 8 // 1_033)]
    for path in paths:
        guest.create(path)
        guest.get(path, watch=True)
    return paths


def delete_all(guest, paths):
    for path in paths:
        guest.delete(path)


def test_one_that_does_not_read_is_cut_off(house, guest):
    paths = watch_long_paths(guest, 9)
    guest.talk.congested(True)
    delete_all(house.guest(), paths)
    assert guest.talk.closed
    assert not house.replica.watches.paths


def test_one_that_is_behind_with_long_answers_gets_some_events_each_time(house, guest):
    for _ in range(2):
        paths = watch_long_paths(guest, 7)
        guest.talk.congested(True)
        delete_all(house.guest(), paths)
        guest.talk.congested(False)
        assert [answer.xid for answer in guest.hear()] == [-1] * len(paths)
    assert not guest.talk.closed


@pytest.mark.parametrize("call", ["refused", "read_refused", "watch_lost"])
def test_what_cannot_be_gone_on_with_ends_it(guest, call):
    getattr(guest.talk, call)(1, codes.OVERLOADED, 5)
    assert guest.talk.closed
    guest.talk.notify(1, Event(1, "/a", 1, (), None))
    guest.talk.serve(object())
    guest.raw(b"anything")
    assert guest.frames() == []


def test_a_wrong_state_has_its_watchers_look_again(house, guest):
    guest.create("/a")
    guest.get("/a", watch=True)
    guest.exists("/b", watch=True)
    guest.children("/a", watch=True)
    house.replica.health.condemn(0)
    changed, children = numbers.NODE_DATA_CHANGED, numbers.NODE_CHILDREN_CHANGED
    assert [answer.event for answer in guest.hear()] == [
        (changed, "/a"), (changed, "/b"), (children, "/a"),
    ]  # fmt: skip
    assert guest.talk.closed


def test_what_means_nothing_to_it_is_ignored(guest):
    guest.talk.leader_changed("b", 3)
    guest.talk.lock_changed(None, 1)
    assert guest.frames() == []
