"""Who is told of an entry, and in which order."""

import pytest

from coordsvc.base import limits
from coordsvc.base.vocabulary import codes, ops
from coordsvc.replica.codec import internal_command
from coordsvc.replica.sessions.desk import Desk
from coordsvc.replica.sessions.liveness import Liveness
from coordsvc.replica.telling import TOLD_PER_CHANGE, Telling
from coordsvc.state.events import Event, LockChange
from coordsvc.state.machine import StateMachine
from coordsvc.state.results import Applied
from coordsvc.watch.paths import DATA, Watches

STAT = (0,) * 13


class Caller:
    def __init__(self, session=0):
        self.session = session
        self.pending = {}
        self.told = []

    def __getattr__(self, name):
        return lambda *args: self.told.append((name, *args))


class Member:
    def __init__(self, leading):
        self.machine = StateMachine()
        self.leading = leading


@pytest.fixture(params=[True, False])
def member(request):
    return Member(request.param)


@pytest.fixture
def desk():
    return Desk()


@pytest.fixture
def watches():
    return Watches()


@pytest.fixture
def liveness():
    return Liveness()


@pytest.fixture
def telling(member, desk, watches, liveness):
    return Telling(member, desk, watches, liveness)


def test_events_come_before_grants_and_grants_before_the_answer(telling, desk, watches):
    caller = Caller(7)
    desk.attach(caller, 7)
    desk.submit(caller, 1, b"command")
    watches.add(caller, 5, "/a", ops.WATCH_NODE, with_data=True)
    event, change = Event(ops.CHANGED, "/a", 9, STAT, b""), LockChange(7, "/b", 3, ops.HELD, 9)
    applied = Applied(7, 1, codes.OK, 9, None, [event], [change])
    telling.tell(applied, 0)
    assert caller.told == [("notify", 5, event), ("lock_changed", change, 9), ("decided", applied)]


def test_who_began_to_watch_later_is_found(telling, watches):
    caller = Caller()
    event = Event(ops.CHANGED, "/a", 9, STAT, b"")
    telling.tell(Applied(7, 1, codes.OK, 9, None, [event]), 0)
    watches.add(caller, 5, "/a", ops.WATCH_NODE, with_data=True)
    telling.tell(Applied(7, 2, codes.OK, 9, None, [event]), 0)
    watches.remove_listener(caller)
    telling.tell(Applied(7, 3, codes.OK, 9, None, [event]), 0)
    assert caller.told == [("notify", 5, event)]


def test_where_only_clients_of_zookeeper_watch_they_are_told(telling, watches):
    caller = Caller()
    watches.paths.add(caller, "/a", DATA)
    event = Event(ops.CHANGED, "/a", 9, STAT, b"")
    telling.tell(Applied(7, 1, codes.OK, 9, None, [event]), 0)
    assert [name for name, *_ in caller.told] == ["notify"]


def test_many_changes_are_told_one_by_one_where_few_watch(telling, watches):
    caller = Caller()
    watches.add(caller, 5, "/a", ops.WATCH_SUBTREE, with_data=True)
    events = [Event(ops.CHANGED, f"/a/{number}", 9, STAT, b"") for number in range(100)]
    telling.tell(Applied(7, 1, codes.OK, 9, None, events), 0)
    assert caller.told == [("notify", 5, event) for event in events]


@pytest.mark.parametrize("changes", [1, 100])
def test_to_tell_many_is_an_effort_that_ends_a_turn(telling, member, watches, changes):
    """128 writes that 10,000 watch kept a leader silent for longer than an election takes."""
    for _ in range(3 * TOLD_PER_CHANGE):
        watches.add(Caller(), 5, "/a", ops.WATCH_SUBTREE)
    events = [Event(ops.CHANGED, f"/a/{number}", 9, STAT, b"") for number in range(changes)]
    telling.tell(Applied(7, 1, codes.OK, 9, None, events), 0)
    assert member.machine.tree.effort == 3 * changes


def test_a_large_deletion_is_not_told_without_end(telling, watches):
    """Ten million messages about what is gone would keep everybody waiting for half a minute."""
    crowd, neighbour, parent = [Caller() for _ in range(10)], Caller(), Caller()
    for caller in crowd:
        watches.add(caller, 5, "/a", ops.WATCH_SUBTREE)
        watches.add(caller, 6, "/b", ops.WATCH_NODE)
    events = [Event(ops.DELETED, f"/a/{number}", 9, STAT, None) for number in range(20_000)]
    events += [Event(ops.DELETED, path, 9, STAT, None) for path in ("/a/last/one", "/a/last")]
    watches.add(neighbour, 7, events[-1].path, ops.WATCH_NODE)
    watches.add(parent, 8, "/a/last", ops.WATCH_SUBTREE)
    telling.tell(Applied(7, 1, codes.OK, 9, None, events), 0)
    for caller in crowd:
        *told, last = caller.told
        assert told == [("notify", 5, event) for event in events[: len(told)]], "without a gap"
        assert last == ("watch_lost", 5, codes.COMPACTED, 9)
        assert watches.remove(caller, 6), "other watches stay"
        assert not watches.remove(caller, 5)
    assert neighbour.told == [("notify", 7, events[-1])], "one change is no burden"
    assert parent.told == [("watch_lost", 8, codes.COMPACTED, 9)], "not in silence"
    assert sum(len(caller.told) for caller in crowd) <= limits.TOLD_PER_ENTRY_MAX + len(crowd)


def test_whoever_asked_for_a_session_is_attached_to_it(telling, member, desk, liveness):
    command = internal_command(ops.OPEN_SESSION, 99, b"p" * 16, 5_000, "", "")
    asker = Caller()
    desk.open(asker, 99, command)
    telling.tell(member.machine.apply(1, 10, command), 0)
    assert asker.told == [("welcomed", 1, b"p" * 16, 5_000)]
    assert desk.attached == {1: asker}
    assert liveness.remaining_ms(1, 0) == (5_000 if member.leading else None)
    # It may have been opened at the very end of that millisecond.
    assert liveness.remaining_ms(1, 5_000) == (1 if member.leading else None)
    telling.tell(Applied(0, 5, codes.OK, 9, True, ended=(1,)), 0)
    assert liveness.remaining_ms(1, 0) is None


def test_whoever_asked_in_vain_is_sent_away(telling, desk):
    asker = Caller()
    desk.open(asker, 99, b"")
    telling.tell(Applied(0, 99, codes.TOO_MANY, 9, None), 0)
    assert asker.told == [("rejected", codes.TOO_MANY, "no session could be opened")]


def test_the_client_of_a_session_that_ended_hears_of_it(telling, desk):
    caller = Caller(7)
    desk.attach(caller, 7)
    telling.tell(Applied(0, 5, codes.OK, 9, True, ended=(7, 8)), 0)
    assert [name for name, *_ in caller.told] == ["rejected"]
    assert not desk.attached
