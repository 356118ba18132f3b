import asyncio
import gc
import itertools

import pytest

from coordsvc.base.ports import SilentLogger
from coordsvc.base.vocabulary import codes, ops
from coordsvc.server import collector, main
from coordsvc.state.znode import Znode
from tests.unit.server.test_main import settings_in
from tests.unit.state.conftest import Cell

TAIL = 20
MANY = 200


@pytest.fixture(autouse=True)
def _only_when_called(monkeypatch):
    """As where as many objects go as come: the collector never begins by itself."""
    monkeypatch.setattr(collector, "TAIL_KEYS", TAIL)
    thresholds = gc.get_threshold()
    gc.collect(1)
    gc.disable()
    yield
    gc.enable()
    gc.set_threshold(*thresholds)


def collections():
    return gc.get_stats()[1]["collections"]


def new_nodes():
    return sum(type(each) is Znode for each in gc.get_objects(0))


class Node:
    """A state machine that is always busy, and its collector."""

    def __init__(self, entries=0):
        self.cell = cell = Cell()
        self.session = cell.open()
        for number in range(MANY):
            cell.put(self.session, f"/{number}")
        gc.collect(1)
        self.watch = collector.Collector(
            lambda: cell.machine, lambda: entries, itertools.count().__next__
        )

    def calls_during(self, step):
        before = collections()
        for number in range(MANY):
            step(number)
            self.watch.look()
        return collections() - before


def test_nodes_that_replace_others_do_not_pile_up():
    node = Node()

    def replace(number):
        assert node.cell.put(node.session, f"/new{number}").code == codes.OK
        assert node.cell.delete(node.session, f"/{number}").code == codes.OK
        assert new_nodes() <= TAIL

    assert 0 < node.calls_during(replace) < MANY // (TAIL // 2)


def test_nor_do_sessions():
    node = Node()
    assert node.calls_during(lambda _: node.cell.open())


def test_nor_do_locks():
    node = Node()
    assert node.calls_during(lambda number: node.cell.acquire(node.session, f"/{number}"))


def test_writes_and_what_passes_cost_no_collection():
    node = Node()
    cell, session = node.cell, node.session

    def work(number):
        cell.put(session, f"/{number}", b"x")
        cell.delete(session, f"/passing{number - 3}")
        cell.put(session, f"/passing{number}")
        cell.release(session, "/0", cell.acquire(session, "/0").revision)

    assert node.calls_during(work) == 0


@pytest.mark.parametrize(("entries", "calls"), [(MANY, 3), (10, 0)])
def test_a_log_that_is_long_in_memory_is_looked_at_in_parts(monkeypatch, entries, calls):
    monkeypatch.setattr(collector, "ENTRIES_MAX", 60)
    node = Node(entries)
    assert (
        node.calls_during(lambda _: node.cell.do(node.session, ops.SET, "/0", b"", -1, [])) == calls
    )


def test_a_node_at_rest_does_not_even_look():
    cell, asked = Cell(), []
    watch = collector.Collector(lambda: asked.append(None) or cell.machine, int, lambda: 0.0)
    asked.clear()
    watch.look()
    assert not asked


async def test_a_server_looks_as_long_as_it_runs(tmp_path, monkeypatch):
    monkeypatch.setattr(collector, "LOOK_S", 0.001)
    looks = asyncio.Queue()
    monkeypatch.setattr(collector.Collector, "look", lambda _: looks.put_nowait(None))
    server = main.Server(settings_in(tmp_path / "data"), SilentLogger())
    await server.start()
    try:
        assert gc.get_threshold()[:2] == collector.THRESHOLDS[:2]
        for _ in range(3):
            await asyncio.wait_for(looks.get(), 5)
        assert server.collector._entries() == server.replica.raft.last_index
    finally:
        await server.stop()
    left = looks.qsize()
    await asyncio.sleep(0.02)
    assert looks.qsize() == left


def test_pauses_are_counted_and_the_longest_is_kept():
    pauses = collector.Pauses(iter([1.0, 4.0, 10.0, 11.0]).__next__)
    for phase in ("start", "stop") * 2:
        pauses(phase, {})
    assert (pauses.histogram.count, pauses.histogram.total_s, pauses.longest_s) == (2, 4.0, 3.0)
