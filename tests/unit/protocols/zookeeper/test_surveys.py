"""Reads that look at much: a slice of them in each turn."""

import pytest

from coordsvc.base import limits
from coordsvc.protocols.crowd import FEW
from coordsvc.protocols.zookeeper import numbers, records, surveys
from coordsvc.protocols.zookeeper.jute import pack_frame, pack_string
from coordsvc.state.znode import Znode

CHILDREN = 30_000


@pytest.fixture
def crowd(house, guest):
    """Many nodes below /n."""
    guest.create("/n")
    nodes = house.machine.tree.nodes
    nodes["/n"].children = dict.fromkeys(f"/n/{number}" for number in range(CHILDREN))
    for path in nodes["/n"].children:
        nodes[path] = Znode(b"", 1, 1)
    return nodes


def count(guest, path="/n"):
    return guest.send(numbers.GET_ALL_CHILDREN_NUMBER, pack_string(path))


def all_answers(guest):
    """Return those of as many turns as it takes."""
    return [answer for answers in iter(guest.hear, []) for answer in answers]


def turns_until_answered(house, guest):
    turns = 0
    while not (data := guest.talk.data_to_send()):
        surveys.go_on(house.hall.surveys)
        turns += 1
    return turns, data


def test_a_large_count_takes_several_turns_and_what_is_asked_behind_it_waits(house, guest, crowd):
    count(guest)
    guest.send(numbers.EXISTS, records.pack_path_watch("/n", False))
    turns, data = turns_until_answered(house, guest)
    assert turns == CHILDREN // surveys.NODES_PER_TURN + 1
    assert int.from_bytes(data[20:24], "big") == CHILDREN
    assert len(data) == 24 + 4 + 16 + 68


def test_of_thousands_that_come_at_once_one_is_begun_after_the_other(house, guest, crowd):
    header = records.pack_request_header(1, numbers.GET_ALL_CHILDREN_NUMBER)
    guest.raw(pack_frame(header + pack_string("/n")) * 5_000)
    assert len(house.hall.surveys) == 1
    crowd["/n"].children = None
    assert [answer.reader.read_int() for answer in all_answers(guest)] == [0] * 5_000


def test_who_is_gone_is_counted_for_no_more(house, guest, crowd):
    count(guest)
    guest.talk.lost()
    surveys.go_on(house.hall.surveys)
    assert not house.hall.surveys


def test_nothing_is_begun_for_who_has_gone_while_waiting(house, guest, crowd):
    class Children(dict):
        def __iter__(self):
            pytest.fail("they were copied")

    crowd["/n"].children = Children(crowd["/n"].children)
    count(guest)
    guest.talk.lost()
    surveys.go_on(house.hall.surveys)
    assert not house.hall.surveys


def chain(guest, length):
    """Make /c with so many descendants, each below the one before."""
    for depth in range(length + 1):
        guest.create("/c" * (depth + 1))


@pytest.mark.parametrize("size", [0, FEW, FEW + 1])
def test_a_short_count_waits_for_nobody(guest, size):
    chain(guest, size)
    count(guest, "/c")
    assert guest.talk.data_to_send()[20:] == (size.to_bytes(4, "big") if size <= FEW else b"")


@pytest.mark.parametrize("size", [0, FEW, FEW + 1])
def test_nor_does_a_short_list_of_ephemerals(guest, size):
    for number in range(size):
        guest.create(f"/{number}", flags=1)
    guest.send(numbers.GET_EPHEMERALS, pack_string("/"))
    assert guest.talk.data_to_send()[20:24] == (size.to_bytes(4, "big") if size <= FEW else b"")


def test_thousands_of_short_counts_of_one_connection_do_not_share_a_turn(guest):
    chain(guest, FEW)
    header = records.pack_request_header(1, numbers.GET_ALL_CHILDREN_NUMBER)
    guest.raw(pack_frame(header + pack_string("/c")) * 2_000)
    first = len(guest.talk.data_to_send()) // 24
    assert 0 < first * surveys.SHORT_BYTES <= limits.ANSWER_BYTES_PER_TURN_MAX
    guest.talk.go_on()
    assert len(all_answers(guest)) == 2_000 - first


def test_several_take_turns(house, guest, crowd):
    other = house.guest()
    chain(other, FEW + 1)
    count(guest)
    count(other, "/c")
    surveys.go_on(house.hall.surveys)
    assert other.talk.data_to_send()
    assert not guest.talk.data_to_send()


def test_but_only_a_few_at_a_time_for_each_holds_a_copy_of_the_children(house, crowd, monkeypatch):
    monkeypatch.setattr(surveys, "UNDER_WAY_MAX", 2)
    guests = [house.guest() for _ in range(6)]
    for each in guests:
        count(each)
    turns = [turns_until_answered(house, each)[0] for each in guests]
    assert turns[0] <= 2 * CHILDREN // surveys.NODES_PER_TURN + 1, "the first waits for one only"


def test_what_goes_meanwhile_does_no_harm(house, guest, crowd):
    count(guest)
    surveys.go_on(house.hall.surveys)
    for path in list(crowd["/n"].children)[: CHILDREN // 2]:
        del crowd[path]
    _, data = turns_until_answered(house, guest)
    assert CHILDREN // 2 <= int.from_bytes(data[20:24], "big") < CHILDREN


def test_faults_are_told_at_once(guest):
    for body, error in ((pack_string("/no"), numbers.NO_NODE), (b"", numbers.MARSHALLING_ERROR)):
        assert guest.ask(numbers.GET_ALL_CHILDREN_NUMBER, body).error == error


def test_many_ephemerals_are_listed_in_several_turns(house, guest, monkeypatch):
    monkeypatch.setattr(surveys, "NODES_PER_TURN", 10)
    monkeypatch.setattr(surveys, "_NODES_PER_STEP", 4)
    paths = [f"/{number}" for number in range(FEW + 8)]
    for path in paths:
        guest.create(path, flags=1)
    guest.send(numbers.GET_EPHEMERALS, pack_string("/1"))
    turns, data = turns_until_answered(house, guest)
    assert turns == 5
    assert data[24:] == b"".join(pack_string(path) for path in sorted(paths) if path[1] == "1")
