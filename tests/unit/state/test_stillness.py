"""The tree never calls still what a whole history has an event for."""

import random
from itertools import product

import pytest

from coordsvc.base import limits
from coordsvc.base.vocabulary import ops
from coordsvc.state.stillness import CHARACTERS_PER_LOOK, stillness_of
from coordsvc.watch.table import matches

MODES = (ops.WATCH_NODE, ops.WATCH_CHILDREN, ops.WATCH_SUBTREE)
PLAIN = ("/a", "/a/a", "/a/b", "/a/a/a", "/a/a/b", "/b", "/b/a")
PATHS = (*PLAIN, "/", "/zookeeper", "/zookeeper/quota")


def change_something(cell, session, chance):
    path = chance.choice(PATHS)
    make = [ops.CREATE, path, b"", ops.PERSISTENT, False, True, 0, []]
    remove = [ops.DELETE, path, -1, True, []]
    match chance.randrange(8):
        case 0 | 1:
            cell.put(session, path)
        case 2:
            cell.delete(session, path, recursive=chance.random() < 0.5)
        case 3:
            cell.create(owner := cell.open(), path, kind=ops.EPHEMERAL)
            cell.expire(owner)
        case 4:
            cell.release(session, path, cell.acquire(session, path).revision)
        case 5:
            cell.internal(ops.OPEN_ZOOKEEPER, b"secret", 10_000, "zookeeper", "10.0.0.1:5")
        case _:
            cell.txn(session, [], chance.choices([make, remove], k=chance.randint(1, 3)))


@pytest.mark.parametrize("seed", range(8))
def test_it_is_never_wrong_and_of_a_node_that_is_there_it_is_exact(cell, seed):
    chance, session, machine = random.Random(seed), cell.open(), cell.machine
    for _ in range(80):
        change_something(cell, session, chance)
        for mode, path, back in product(MODES, PATHS, (0, 1, 3, 10)):
            since = max(machine.revision - back, 0)
            was_still = not any(matches(mode, path, e) for e in machine.history.since(since))
            is_still, _ = stillness_of(machine.tree.nodes, mode, path, since, ())
            assert was_still or not is_still
            if path in PLAIN and (path in machine.tree.nodes or not back):
                assert is_still == was_still


@pytest.mark.parametrize(("bound", "found"), [(5, (True, 5)), (4, (False, 3)), (2, (False, 1))])
def test_a_large_subtree_is_not_gone_through(cell, monkeypatch, bound, found):
    monkeypatch.setattr(limits, "STILL_NODES_MAX", bound)
    session = cell.open()
    for path in PLAIN:
        since = cell.create(session, path).revision
    assert stillness_of(cell.machine.tree.nodes, ops.WATCH_SUBTREE, "/a", since, ()) == found


def test_a_long_path_counts_for_more(cell):
    path, nodes = "/" + "a" * 9 * CHARACTERS_PER_LOOK, cell.machine.tree.nodes
    since = cell.create(cell.open(), path).revision
    assert stillness_of(nodes, ops.WATCH_SUBTREE, path, since, ()) == (True, 10)
    assert stillness_of(nodes, ops.WATCH_NODE, f"{path}/not/there", since, ()) == (True, 21)
