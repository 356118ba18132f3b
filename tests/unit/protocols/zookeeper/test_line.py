"""Reads between writes: how much is answered in one turn, and that the order holds."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from coordsvc.base import limits
from coordsvc.protocols.zookeeper import numbers, records
from coordsvc.protocols.zookeeper.line import (
    AHEAD_BYTES_MAX,
    CHILDREN_SUMMED_MAX,
    OWED_BYTES_MAX,
    Line,
)
from coordsvc.replica import applying
from coordsvc.state.znode import Znode
from tests.unit.protocols.zookeeper.conftest import OPEN_ACL

LARGE = 500_000


def write(guest, path, data=b""):
    return guest.send(numbers.SET_DATA, records.pack_set_data(path, data, -1))


def reads(guest, count, op=numbers.GET_DATA):
    return [guest.send(op, records.pack_path_watch("/a", False)) for _ in range(count)]


def turns_of(guest):
    """Return the answers, and the most bytes of them that one turn brought."""
    answers, most = [], 0
    while heard := guest.hear():
        answers += heard
        most = max(most, sum(len(each.body) for each in heard))
    return answers, most


@pytest.mark.parametrize("grown", ["before", "by the write ahead"])
def test_a_write_behind_long_reads_neither_hurries_them_nor_is_seen_by_them(guest, grown):
    guest.create("/a", bytes(LARGE if grown == "before" else 0))
    first = write(guest, "/") if grown == "before" else write(guest, "/a", bytes(LARGE))
    xids = [first, *reads(guest, 40), write(guest, "/a", b"last"), *reads(guest, 1)]
    answers, most = turns_of(guest)
    assert [each.xid for each in answers] == xids
    assert [len(each.reader.read_buffer()) for each in answers[1:-2]] == [LARGE] * 40
    assert answers[-1].reader.read_buffer() == b"last"
    assert most < OWED_BYTES_MAX + LARGE


@pytest.mark.parametrize("count", [1, 4, 9, 12, 100])
@pytest.mark.parametrize("congested", [False, True])
def test_no_read_sees_the_write_behind_it_however_little_room_there_is(guest, count, congested):
    guest.create("/a", bytes(100_000))
    xids = [write(guest, "/"), *reads(guest, count), write(guest, "/a", b"later")]
    guest.talk.congested(congested)
    answers = guest.hear()
    guest.talk.congested(False)
    answers += turns_of(guest)[0]
    assert [each.xid for each in answers] == xids
    assert [len(each.reader.read_buffer()) for each in answers[1:-1]] == [100_000] * count


def test_nor_one_that_comes_while_it_waits_for_room(house, guest):
    guest.create("/a", bytes(100_000))
    write(guest, "/")
    reads(guest, 9)
    house.turn()
    guest.talk.data_to_send()  # there is room again, and the next request comes before `go_on`
    write(guest, "/a", b"later")
    answers = guest.hear() + turns_of(guest)[0]
    assert {len(each.reader.read_buffer()) for each in answers[:-1]} == {100_000}


@settings(deadline=None, max_examples=100)
@given(st.lists(st.sampled_from(["set", "get", "get", "sync", "hear", "stall", "go"]), min_size=15))
def test_each_read_gets_what_the_write_before_it_wrote(make_house, steps):
    guest = make_house().guest()
    guest.create("/a", bytes(100_000))
    size, xids, sizes, answers = 100_000, [], {}, []
    for step in steps:
        if step == "set":
            size += 1
            xids.append(write(guest, "/a", bytes(size)))
        elif step == "get":
            xids += reads(guest, 2)
            sizes |= dict.fromkeys(xids[-2:], size)
        elif step == "sync":
            xids.append(guest.send(numbers.SYNC, b"\0\0\0\1/"))
        elif step == "hear":
            answers += guest.hear()
        else:
            guest.talk.congested(step == "stall")
    guest.talk.congested(False)
    answers += guest.hear() + turns_of(guest)[0]
    assert [each.xid for each in answers] == xids
    assert {a.xid: len(a.reader.read_buffer()) for a in answers if a.xid in sizes} == sizes


@pytest.mark.parametrize("op", [numbers.GET_CHILDREN, numbers.GET_CHILDREN2])
def test_nor_behind_long_lists_of_children(guest, op):
    guest.create("/a")
    for number in range(50):
        guest.create(f"/a/{number:02000}")
    xids = [write(guest, "/"), *reads(guest, 40, op), write(guest, "/")]
    answers, most = turns_of(guest)
    assert [each.xid for each in answers] == xids
    assert most < OWED_BYTES_MAX


def test_writes_between_short_reads_do_not_wait_for_one_another(guest):
    guest.create("/a", bytes(LARGE))
    write(guest, "/")
    reads(guest, 40)
    turns_of(guest)
    guest.set("/a", b"short")  # what was owed before counts no longer
    for _ in range(100):
        write(guest, "/a", b"short")
        reads(guest, 1)
    assert len(guest.talk.pending) == 100


def test_where_the_estimate_is_far_too_low_the_connection_ends(house, guest):
    guest.create("/a")
    write(house.guest(), "/a", bytes(LARGE))  # decided before the reads have their turn
    write(guest, "/")
    reads(guest, 100)
    write(guest, "/")
    _, most = turns_of(guest)
    assert guest.talk.closed
    assert most < limits.OUTBOX_BYTES_MAX + 3 * LARGE


def test_no_more_is_taken_into_line_than_so_many_bytes(guest):
    xids = [write(guest, "/", bytes(LARGE)) for _ in range(20)]
    assert len(guest.talk.pending) == AHEAD_BYTES_MAX // LARGE + 1
    assert [each.xid for each in turns_of(guest)[0]] == xids


def test_a_multi_read_that_is_refused_for_its_length_has_had_its_turn(guest):
    guest.create("/a", bytes(LARGE))
    step = records.pack_multi_header(numbers.GET_DATA, done=False, error=-1)
    body = (step + records.pack_path_watch("/a", False)) * 20 + records.MULTI_END
    for _ in range(3):
        guest.send(numbers.MULTI_READ, body)
    for _ in range(3):
        assert [each.error for each in guest.hear()] == [numbers.SYSTEM_ERROR]


def test_children_that_the_writes_before_add_are_reckoned_with(guest):
    guest.create("/a")
    create = records.Create("/a/" + "x" * 1_000, b"", OPEN_ACL, 2, 0)  # sequential
    for _ in range(200):
        guest.send(numbers.CREATE, records.pack_create(create, numbers.CREATE))
        reads(guest, 1, numbers.GET_CHILDREN)
    answers, _ = turns_of(guest)
    assert [each.reader.read_int() for each in answers[1::2]] == list(range(1, 201))


def test_so_are_long_names_behind_a_short_one(guest):
    for path in ("/a", "/a/a", *(f"/a/{number:02000}" for number in range(50))):
        guest.create(path)
    xids = [write(guest, "/"), *reads(guest, 100, numbers.GET_CHILDREN), write(guest, "/")]
    assert [each.xid for each in turns_of(guest)[0]] == xids


@pytest.mark.parametrize("takes_answers", [True, False])
def test_who_is_not_listened_to_lives_by_taking_answers(house, guest, takes_answers):
    guest.create("/a", bytes(LARGE))
    reads(guest, 30)
    for _ in range(10):
        write(guest, "/", bytes(LARGE))
    guest.talk.congested(not takes_answers)
    for _ in range(15):
        assert guest.talk.clogged or not takes_answers
        house.pass_time(guest.timeout_ms // 10)
        guest.hear()
    assert (guest.session in house.machine.sessions.by_id) is takes_answers
    assert not guest.talk.is_silent(house.now)


@pytest.mark.parametrize("are_held", [False, True])
def test_reads_that_are_answered_behind_a_write_end_its_turn(house, guest, monkeypatch, are_held):
    """128 writes with 2,000 reads behind each kept a node for over a second."""
    monkeypatch.setattr(applying, "CHANGES_PER_TURN_MAX", 10)
    if are_held:
        monkeypatch.setattr(limits, "REQUESTS_IN_FLIGHT_MAX", 1)
    guest.create("/a")
    turns, original = [], applying.Applying.apply

    def apply(self, machine, commit, now):
        before = machine.revision
        original(self, machine, commit, now)
        turns.append(machine.revision - before)

    guests = [house.guest() for _ in range(3)]
    for each in guests:
        write(each, "/a")
        reads(each, 11)
    monkeypatch.setattr(applying.Applying, "apply", apply)
    assert [len(turns_of(each)[0]) for each in guests] == [12] * 3
    assert turns == [1, 1, 1]


def test_very_many_children_are_not_summed_up_and_a_write_behind_them_waits():
    class Children(dict):
        def __iter__(self):
            pytest.fail("they were walked")

    parent, line = Znode(b"", 1, 1), Line()
    parent.children = Children.fromkeys(f"/a/{number}" for number in range(CHILDREN_SUMMED_MAX + 1))
    line.writes = 1
    frame = bytes(8) + records.pack_path_watch("/a", False)
    line.add_read(numbers.GET_CHILDREN, frame, {"/a": parent})
    assert not line.takes_writes
