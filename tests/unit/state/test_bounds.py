"""Each bound of the state refuses with the code that docs/limits.md says, and harms nothing."""

import pytest

from coordsvc.base import limits
from coordsvc.base.vocabulary import codes, ops
from coordsvc.state.machine import StateMachine


def at_most(monkeypatch, name, value):
    monkeypatch.setattr(limits, name, value)


def create(path="/a", data=b"", kind=0, ttl=0, guards=()):
    return [ops.CREATE, path, data, kind, False, True, ttl, list(guards)]


REFUSALS = [
    ("PATH_BYTES_MAX", 8, codes.BAD_PATH, create("/longer/than")),
    ("PATH_DEPTH_MAX", 2, codes.BAD_PATH, create("/a/b/c/d")),
    ("GUARDS_MAX", 1, codes.TOO_MANY, create(guards=[["/l", 1], ["/l", 1]])),
    ("TTL_MS_MAX", 9, codes.BAD_ARGUMENTS, create(kind=ops.TTL, ttl=10)),
    ("NODES_MAX", 2, codes.TOO_MANY, create("/one/too/many")),
]


@pytest.mark.parametrize(("name", "value", "code", "request_"), REFUSALS, ids=lambda x: str(x)[:20])
def test_what_goes_beyond_is_refused_and_leaves_nothing(
    cell, monkeypatch, name, value, code, request_
):
    session = cell.open()
    at_most(monkeypatch, name, value)
    refused = cell.do(session, *request_)
    assert refused.code == code
    assert len(cell.machine.tree) == 1
    assert not cell.machine.locks.by_path
    monkeypatch.undo()
    assert cell.do(session, *create("/fine")).code == codes.OK


def creates(count):
    return [create(f"/{number}") for number in range(count)]


def acquire(delay_ms=0, note=""):
    return [ops.ACQUIRE, "/l", False, True, delay_ms, note]


OF_SHAPES = {
    "DATA_BYTES_MAX": (codes.TOO_LARGE, lambda size: create(data=bytes(size))),
    "TXN_OPS_MAX": (codes.TOO_MANY, lambda count: [ops.TXN, [], creates(count), []]),
    "MULTI_OPS_MAX": (codes.TOO_MANY, lambda count: [ops.MULTI, creates(count)]),
    "NOTE_BYTES_MAX": (codes.TOO_LARGE, lambda size: acquire(note="x" * size)),
    "LOCK_DELAY_MS_MAX": (codes.BAD_ARGUMENTS, acquire),
}
"""Bounds that the shapes of plain requests took in when they were imported: not to be lowered."""


@pytest.mark.parametrize("name", OF_SHAPES)
def test_one_more_than_the_bound_is_refused_and_the_bound_itself_is_not(cell, name):
    session, bound = cell.open(), getattr(limits, name)
    code, request_of = OF_SHAPES[name]
    assert cell.do(session, *request_of(bound + 1)).code == code
    assert len(cell.machine.tree) == 1
    assert not cell.machine.locks.by_path
    assert cell.do(session, *request_of(bound)).code == codes.OK
    assert len(cell.machine.tree) > 1


def test_sessions_are_bounded(cell, monkeypatch):
    at_most(monkeypatch, "SESSIONS_MAX", 1)
    first = cell.open()
    assert cell.internal(ops.OPEN_SESSION, b"secret12", 1_000, "", "").code == codes.TOO_MANY
    cell.close(first)
    assert cell.internal(ops.OPEN_SESSION, b"secret12", 1_000, "", "").code == codes.OK


def test_queues_and_claims_are_bounded(cell, monkeypatch):
    at_most(monkeypatch, "LOCK_QUEUE_MAX", 1)
    one, two, three = cell.open(), cell.open(), cell.open()
    assert cell.acquire(one, "/l").code == codes.OK
    assert cell.acquire(two, "/l").code == codes.OK
    assert cell.acquire(three, "/l").code == codes.TOO_MANY
    at_most(monkeypatch, "CLAIMS_PER_SESSION_MAX", 1)
    assert cell.acquire(one, "/m").code == codes.TOO_MANY


def test_remembered_answers_are_bounded(cell, monkeypatch):
    at_most(monkeypatch, "REPLIES_PER_SESSION_MAX", 2)
    session = cell.open()
    given = [cell.do(session, *create(f"/{n}"), floor=1).code for n in range(3)]
    assert given == [codes.OK, codes.OK, codes.TOO_MANY]
    assert cell.do(session, *create("/4"), floor=3).code == codes.OK


def test_a_recursive_delete_is_bounded(cell, monkeypatch):
    session = cell.open()
    cell.create(session, "/a/b/c", parents=True)
    at_most(monkeypatch, "DELETE_NODES_MAX", 2)
    assert cell.delete(session, "/a", recursive=True).code == codes.TOO_MANY
    assert len(cell.machine.tree) == 4


@pytest.mark.parametrize(("version", "code"), [(5, codes.OK), (6, codes.TOO_MANY)])
def test_a_recursive_delete_once_took_more(make_cell, monkeypatch, version, code):
    cell = make_cell(StateMachine())
    cell.internal(ops.RAISE_VERSION, version)
    session = cell.open()
    cell.create(session, "/a/b/c", parents=True)
    at_most(monkeypatch, "DELETE_NODES_MAX", 2)
    assert cell.delete(session, "/a", recursive=True).code == code


@pytest.mark.parametrize(("version", "is_done"), [(3, True), (4, False)])
def test_recursive_deletes_of_a_transaction_are_bounded_together(
    make_cell, monkeypatch, version, is_done
):
    cell = make_cell(StateMachine())
    cell.internal(ops.RAISE_VERSION, version)
    session = cell.open()
    for path in ("/a/1", "/a/2", "/b/1", "/b/2"):
        cell.create(session, path, parents=True)
    at_most(monkeypatch, "DELETE_NODES_MAX_ONCE", 5)
    both = [[ops.DELETE, path, -1, True, []] for path in ("/a", "/b")]
    done, results = cell.txn(session, [], both).value
    assert done is is_done
    assert results[1][0] == (codes.OK if is_done else codes.TOO_MANY)
    assert len(cell.machine.tree) == (1 if is_done else 7)


@pytest.mark.parametrize(
    ("version", "bound", "is_done"), [(7, 4, True), (8, 4, False), (8, 5, True)]
)
def test_missing_parents_of_a_transaction_are_bounded_together(
    make_cell, monkeypatch, version, bound, is_done
):
    cell = make_cell(StateMachine())
    cell.internal(ops.RAISE_VERSION, version)
    session = cell.open()
    at_most(monkeypatch, "CHANGES_WITH_PARENTS_MAX", bound)
    steps = [create("/a/b/c"), [ops.PUT, "/d/e/f", b"", True, []], create("/a/b/has-its-parent")]
    done, results = cell.txn(session, [], steps).value
    assert done is is_done
    assert results[1][0] == (codes.OK if is_done else codes.TOO_MANY)
    assert len(cell.machine.tree) == (8 if is_done else 1)


def test_one_path_always_gets_its_parents():
    assert limits.PATH_DEPTH_MAX <= limits.CHANGES_WITH_PARENTS_MAX


@pytest.mark.parametrize("name", ["HISTORY_EVENTS_MAX", "HISTORY_BYTES_MAX"])
def test_history_is_bounded_and_says_where_it_begins(cell, monkeypatch, name):
    at_most(monkeypatch, name, 16)
    session = cell.open()
    for n in range(40):
        cell.put(session, "/a", b"x" * 4, parents=True)
        assert len(cell.machine.history.events) <= 16, n
    assert cell.machine.history.since(0) is None
    assert cell.machine.history.compacted > 0
