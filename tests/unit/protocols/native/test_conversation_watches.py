"""Watches on a native connection, with a real replica behind it."""

import pytest

from coordsvc.base import limits
from coordsvc.protocols.native.conversation import NativeConversation
from coordsvc_client.wire import codes, ops
from coordsvc_client.wire.identity import digest_of


def test_an_event_comes_before_the_answer_of_its_revision(guest):
    watch = guest.read(ops.WATCH, "/", ops.WATCH_SUBTREE, 0, True)
    guest.hear()
    write = guest.put("/a", b"x")
    event, answer = guest.hear()
    assert event[:4] == [ops.EVENT, watch, ops.CREATED, "/a"]
    assert event[6] == b"x"
    assert (answer[0], answer[2]) == (write, event[4])


def test_a_watch_that_resumes_misses_nothing_and_hears_nothing_twice(house, guest):
    since = house.replica.applied
    for number in range(3):
        guest.put(f"/{number}", b"x")
    guest.hear()
    other = house.guest()
    other.hello()
    watch = other.read(ops.WATCH, "/", ops.WATCH_CHILDREN, since, False)
    guest.put("/3")
    guest.hear()
    told = other.hear()
    assert told[0][:2] == [watch, codes.OK]
    assert [each[3] for each in told[1:]] == ["/0", "/1", "/2", "/3"]
    assert all(each[6] is None for each in told[1:])


def test_a_watch_whose_past_is_forgotten_is_told_so(house, guest):
    house.replica.machine.history.compacted = house.replica.applied + 1
    watch = guest.read(ops.WATCH, "/", ops.WATCH_SUBTREE, 1, False)
    assert guest.hear()[0][:2] == [watch, codes.COMPACTED]
    guest.put("/a")
    assert len(guest.hear()) == 1


@pytest.mark.parametrize("consistency", [ops.SEQUENTIAL, ops.STALE])
def test_a_watch_from_a_revision_that_never_was_is_told_to_read_anew(house, guest, consistency):
    """It came from another cluster, say, and the watch would be silent until this one got there."""
    since = house.replica.applied + 1_000
    watch = guest.read(ops.WATCH, "/", ops.WATCH_SUBTREE, since, False, consistency=consistency)
    assert guest.hear()[0][:2] == [watch, codes.COMPACTED]


def test_a_watch_on_a_path_where_nothing_can_ever_be_is_refused(guest):
    watch = guest.read(ops.WATCH, "/a//b", ops.WATCH_NODE, 0, False)
    assert guest.hear()[0][:2] == [watch, codes.BAD_PATH]


def test_a_watch_ends_when_asked(guest):
    watch = guest.read(ops.WATCH, "/", ops.WATCH_SUBTREE, 0, False)
    guest.read(ops.UNWATCH, watch)
    guest.put("/a")
    assert not any(each[0] == ops.EVENT and each[1] == watch for each in guest.hear()[3:])


def test_watches_are_bounded(guest, monkeypatch):
    monkeypatch.setattr(limits, "WATCHES_PER_CONNECTION_MAX", 1)
    guest.read(ops.WATCH, "/", ops.WATCH_SUBTREE, 0, False)
    guest.read(ops.WATCH, "/", ops.WATCH_NODE, 0, False)
    assert [each[1] for each in guest.hear()] == [codes.OK, codes.TOO_MANY]


def test_a_client_that_does_not_read_loses_its_watches_and_is_told(house, guest):
    watch = guest.read(ops.WATCH, "/", ops.WATCH_SUBTREE, 0, False)
    guest.hear()
    writer = house.guest()
    writer.hello()
    guest.talk.congested(True)
    writer.put("/a")
    writer.put("/b")
    writer.hear()
    assert guest.hear() == [[ops.WATCH_LOST, watch, codes.COMPACTED, house.replica.applied - 1]]
    guest.talk.congested(False)
    writer.put("/c")
    writer.hear()
    assert guest.hear() == []


def test_only_so_much_of_the_past_is_told_at_once(house, guest, monkeypatch):
    since = house.replica.applied
    for name in "abc":
        guest.put(f"/{name}")
    guest.hear()
    monkeypatch.setattr(limits, "LOOKS_MAX", 5)
    for _ in range(2):  # who was refused asks again
        serials = [guest.read(ops.WATCH, "/", ops.WATCH_SUBTREE, since, False) for _ in range(3)]
        told = {each[0]: each[1] for each in guest.hear()}
        assert [told[serial] for serial in serials] == [codes.OK, codes.OK, codes.OVERLOADED]


def test_events_that_wait_to_be_sent_are_bounded(guest, monkeypatch):
    watch = guest.read(ops.WATCH, "/", ops.WATCH_SUBTREE, 0, True)
    guest.hear()
    monkeypatch.setattr(limits, "OUTBOX_BYTES_MAX", 1_000)
    for name in "abcd":
        guest.put(f"/{name}", bytes(600))
    heard = guest.hear()
    assert [each[0] for each in heard if each[0] < 0] == [ops.EVENT, ops.EVENT, ops.WATCH_LOST]
    assert next(each for each in heard if each[0] == ops.WATCH_LOST)[1] == watch


def test_of_a_long_past_only_what_may_wait_is_looked_at(guest, monkeypatch):
    for number in range(50):
        guest.put(f"/{number}", bytes(600))
    guest.hear()
    monkeypatch.setattr(limits, "OUTBOX_BYTES_MAX", 1_000)
    offered = []
    notify = NativeConversation.notify
    monkeypatch.setattr(
        NativeConversation, "notify", lambda *args: offered.append(args) or notify(*args)
    )
    watches = [guest.read(ops.WATCH, "/", 2, 1, True, consistency=ops.STALE) for _ in range(3)]
    heard = guest.hear()
    assert len(offered) == 2
    assert [each[1] for each in heard if each[0] == ops.WATCH_LOST] == watches


@pytest.fixture
def long_ago(house, guest):
    """A revision before the history, since which /busy has changed, and /still has not."""
    guest.put("/still")
    guest.hear()
    since = house.replica.applied
    guest.put("/busy")
    guest.hear()
    house.replica.machine.history.forget(house.replica.applied)
    return since


def resumed(guest, path, since):
    guest.read(ops.WATCH, path, ops.WATCH_SUBTREE, since, False)
    return guest.hear()[0][1]


def test_a_watch_that_has_missed_nothing_needs_no_history(guest, long_ago):
    assert resumed(guest, "/busy", long_ago) == codes.COMPACTED
    assert resumed(guest, "/still", long_ago + 1_000) == codes.COMPACTED
    assert resumed(guest, "/still", long_ago) == codes.OK
    guest.put("/still")
    assert guest.hear()[0][2:4] == [ops.CHANGED, "/still"]


@pytest.mark.parametrize(
    ("path", "mode"),
    [
        ("/in/secret", ops.WATCH_NODE),
        ("/in/secret", ops.WATCH_CHILDREN),
        ("/in/secret/absent", ops.WATCH_NODE),
        ("/in", ops.WATCH_SUBTREE),
    ],
)
def test_only_who_may_read_a_node_learns_that_it_has_not_changed(house, guest, path, mode):
    owner = house.guest()
    owner.hello(user=b"bob:secret")
    owner.mutate(ops.PUT, "/in/secret", b"", True, [])
    owner.mutate(ops.SET_ACL, "/in/secret", [[31, "digest", digest_of(b"bob:secret")]], -1)
    assert [answer[1] for answer in owner.hear()] == [codes.OK, codes.OK]
    since = house.replica.applied
    guest.put("/busy")
    guest.hear()
    house.replica.machine.history.forget(house.replica.applied)
    for asker, code in ((owner, codes.OK), (guest, codes.COMPACTED)):
        asker.read(ops.WATCH, path, mode, since, False)
        assert asker.hear()[0][1] == code


@pytest.mark.parametrize("session", [0, ops.NO_SESSION])
def test_only_an_older_session_shows_that_a_revision_is_of_this_cluster(house, long_ago, session):
    other = house.guest()
    other.hello(session=session)
    assert resumed(other, "/still", long_ago) == codes.COMPACTED


def test_to_find_that_nothing_was_missed_takes_from_the_share_of_a_turn(house, guest, long_ago):
    house.hall.crowd.room = room = 1_000_000
    assert resumed(guest, "/still" * 100, long_ago) == codes.OK
    assert house.hall.crowd.room < room - 10_000
