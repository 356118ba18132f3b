import hashlib
import os
import pathlib
import random
import subprocess
import sys

import msgpack
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from coordsvc.base.vocabulary import codes, ops
from coordsvc.state import versions
from coordsvc.state.machine import StateMachine
from tests.garbage import left_in_cycles
from tests.unit.state.conftest import Cell


def test_a_skipped_entry_moves_revision_time_and_digest_only(cell, canonical):
    machine = cell.machine
    machine.skip(1, 5000)
    assert (machine.revision, machine.time_ms) == (1, 5000)
    assert machine.digest
    machine.skip(2, 4000)
    assert machine.time_ms == 5000
    assert len(machine.tree) == 1


def test_the_clock_of_the_cluster_never_goes_back(cell):
    session = cell.open()
    cell.now = 500
    cell.create(session, "/a")
    assert cell.machine.tree.nodes["/a"].ctime == 1000


def test_an_entry_is_applied_once(cell):
    cell.tick()
    with pytest.raises(AssertionError):
        cell.machine.apply(1, 0, b"")


def test_what_cannot_be_parsed_is_answered(cell):
    session = cell.open()
    applied = cell.machine.apply(2, 0, b"garbage")
    assert (applied.session, applied.serial, applied.code) == (0, 0, codes.MALFORMED)
    applied = cell.entry(session, [ops.SET, "x", 1])
    assert applied.code == codes.MALFORMED
    applied = cell.entry(session, [ops.SET, 1, 1, "/a"])
    assert (applied.session, applied.serial, applied.code) == (session, 1, codes.MALFORMED)
    assert cell.entry(session, [ops.TICK, 2, 2]).code == codes.MALFORMED
    assert cell.entry(session, [77, 3, 3]).code == codes.MALFORMED


def test_an_unknown_session_is_told_so(cell):
    applied = cell.create(77, "/a")
    assert (applied.session, applied.serial, applied.code) == (77, 1, codes.SESSION_EXPIRED)


def test_results_and_events_share_the_stat(cell):
    session = cell.open()
    applied = cell.create(session, "/a")
    assert applied.value[1] is applied.events[0].stat
    assert cell.set(session, "/a").value is cell.machine.history.events[-1].stat


def test_all_events_reach_the_history_in_order(cell):
    session = cell.open()
    cell.create(session, "/a/b/c", parents=True)
    cell.delete(session, "/a", recursive=True)
    paths = [(event.kind, event.path) for event in cell.machine.history.since(0)]
    assert paths == [
        (ops.CREATED, "/a"), (ops.CREATED, "/a/b"), (ops.CREATED, "/a/b/c"),
        (ops.DELETED, "/a/b/c"), (ops.DELETED, "/a/b"), (ops.DELETED, "/a"),
    ]  # fmt: skip


def test_put_creates_or_sets(cell):
    session = cell.open()
    assert cell.put(session, "/a/b").code == codes.NO_NODE
    created = cell.put(session, "/a/b", b"1", parents=True)
    assert (created.value[0], created.value[1]) == (True, created.events[-1].stat)
    again = cell.put(session, "/a/b", b"2")
    assert (again.value[0], again.value[1]) == (False, again.events[0].stat)


@settings(max_examples=200, deadline=None)
@given(st.binary(max_size=60))
def test_random_bytes_never_raise(data):
    machine = StateMachine()
    assert machine.apply(1, 1, data).code != codes.OK


VALUES = st.recursive(
    st.none() | st.booleans() | st.integers(-3, 70) | st.sampled_from(["", "/", "/a", "/a/b", "x"])
    | st.binary(max_size=2) | st.floats(),
    lambda inner: st.lists(inner, max_size=7),
    max_leaves=12,
)  # fmt: skip


@pytest.mark.slow
@settings(max_examples=200, deadline=None)
@given(st.lists(st.tuples(st.integers(0, 2), st.integers(0, 70), st.lists(VALUES, max_size=8))))
def test_random_requests_never_raise(requests):
    machine = StateMachine()
    machine.apply(1, 1, msgpack.packb([0, [ops.OPEN_SESSION, 0, 0, b"", 1000, "", ""]]))
    for index, (session, op, arguments) in enumerate(requests, 2):
        if op != ops.RAISE_VERSION:  # a leader proposes it only if every member has the version
            machine.apply(index, 1, msgpack.packb([session, [op, index, index, *arguments]]))


def random_life(seed, version=versions.OLDEST, steps=1500):
    """Yield entries of a busy cluster; deterministic by seed."""
    chance = random.Random(seed)
    paths = [f"/{a}/{b}" for a in "abc" for b in "xyz"] + ["/a", "/b", "/c"]
    sessions = []
    yield 1, 20, msgpack.packb([0, [ops.RAISE_VERSION, 0, 0, version]])
    for index in range(2, steps + 1):
        path = chance.choice(paths)
        guards = [[path, chance.randrange(1, index + 1)]] if chance.random() < 0.05 else []
        create = [ops.CREATE, path, b"d%d" % index, chance.choice([0, 0, 1, 2, 3]),
                  chance.random() < 0.2, chance.random() < 0.8, 0, guards]  # fmt: skip
        create[6] = 300 if create[3] == ops.TTL else 0
        session = chance.choice(sessions) if sessions else 0
        request = chance.choice([
            create, create,
            [ops.SET, path, b"s%d" % index, -1, guards],
            [ops.DELETE, path, -1, chance.random() < 0.3, guards],
            [ops.TXN, [[ops.CHECK_EXISTS, path, True]], [[ops.DELETE, path, -1, True, []], create],
             [[ops.PUT, path, b"", True, []], [ops.CHECK_VERSION, "/a/x", 0]]],
            [ops.ACQUIRE, path, chance.random() < 0.5, chance.random() < 0.8,
             chance.choice([0, 400]), ""],
            [ops.RELEASE, path, chance.randrange(1, index + 1)],
            [ops.BREAK, path, ""],
        ])  # fmt: skip
        if not sessions or chance.random() < 0.05:
            session, request = 0, [ops.OPEN_SESSION, b"", 1000, f"c{index}", ""]
            sessions.append(index)
        elif chance.random() < 0.05:
            request = [ops.EXPIRE_SESSION, sessions.pop(0)]
            session = 0
        elif chance.random() < 0.05:
            session, request = 0, [ops.TICK]
        elif chance.random() < 0.02:
            session, request = 0, [ops.BEGIN_DELAYS, chance.randrange(index // 2, index)]
        serial = index if chance.random() < 0.95 else chance.randrange(1, index + 1)
        entry = [session, [request[0], serial, max(1, serial - 5), *request[1:]]]
        yield index, index * 20, msgpack.packb(entry)


def fingerprint():
    machine = StateMachine()
    outcomes = hashlib.sha256()
    for entry in random_life(7):
        outcomes.update(repr(machine.apply(*entry)).encode())
    image = hashlib.sha256()
    capture = machine.capture()
    while (chunk := capture.next_chunk()) is not None:
        image.update(chunk)
    return f"{machine.digest} {outcomes.hexdigest()} {image.hexdigest()}"


def test_the_seed_of_hashes_changes_nothing():
    root = pathlib.Path(__file__).parents[3]
    code = (
        f"import runpy; module = runpy.run_path({str(__file__)!r}); print(module['fingerprint']())"
    )
    seen = set()
    for seed in ("1", "2"):
        environment = {**os.environ, "PYTHONHASHSEED": seed, "PYTHONPATH": str(root)}
        seen.add(
            subprocess.run(
                [sys.executable, "-c", code],
                env=environment, check=True, capture_output=True, text=True,
            ).stdout
        )  # fmt: skip
    assert len(seen) == 1


@pytest.mark.parametrize("version", [versions.OLDEST, versions.NEWEST])
@pytest.mark.parametrize("seed", range(3))
def test_a_replica_restored_at_any_point_goes_on_like_the_others(
    seed, version, canonical, read_image
):
    entries = list(random_life(seed, version))
    machine, restored = StateMachine(), StateMachine()
    for at, entry in enumerate(entries):
        one, two = machine.apply(*entry), restored.apply(*entry)
        assert machine.digest == restored.digest
        assert repr(one.events) == repr(two.events)
        assert machine.next_due_ms() == restored.next_due_ms()
        if at % 150 == 75:
            restored = StateMachine.restore(read_image(restored))
            assert canonical(restored) == canonical(machine)


@pytest.mark.parametrize("seed", range(3))
def test_a_busy_life_keeps_the_tables_in_step(seed):
    machine = StateMachine()
    codes_seen = set()
    for entry in random_life(seed):
        codes_seen.add(machine.apply(*entry).code)
        nodes = machine.tree.nodes
        owned = {path for s in machine.sessions.by_id.values() for path in s.ephemerals}
        assert owned == {path for path, node in nodes.items() if node.owner}
        claims = {
            (path, request)
            for s in machine.sessions.by_id.values()
            for request, path in s.claims.items()
        }
        assert claims == {
            (path, request)
            for path, lock in machine.locks.by_path.items()
            for request in (*lock.holders, *lock.queue)
        }
        assert all(path in nodes for path in machine.locks.by_path)
        assert all(
            lock.holders or lock.queue or lock.free_at_ms for lock in machine.locks.by_path.values()
        )
    assert {
        codes.OK,
        codes.NO_NODE,
        codes.NODE_EXISTS,
        codes.LOCKED,
        codes.STALE_TOKEN,
    } < codes_seen


def test_one_that_is_replaced_is_freed_without_the_collector():
    with left_in_cycles() as left:
        cell = Cell()
        session = cell.open()
        cell.put(session, "/a/b")
        cell.acquire(session, "/a")
        StateMachine.restore(iter(cell.machine.capture().next_chunk, None))
        del cell
    assert not left
