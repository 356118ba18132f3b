"""Handshakes of the clients on one event loop take turns."""

import asyncio
import gc
import weakref

import pytest

from coordsvc_client import pace, route
from coordsvc_client.route import SECURE_CONNECT_S_MAX
from coordsvc_client.wire import ops
from tests.unit.client.fakecluster import FakeCluster
from tests.unit.client.virtual_loop import virtual


def line_up(*urgent):
    return [asyncio.create_task(pace.turn_to_shake_hands(is_urgent=each)) for each in urgent]


async def in_turns(tasks):
    """Return which of them began together, turn by turn."""
    turns, left = [], set(range(len(tasks)))
    for _ in range(20):
        await asyncio.sleep(0)
        turns.append({at for at in left if tasks[at].done() and not tasks[at].cancelled()})
        left -= turns[-1]
    return [turn for turn in turns if turn]


@pytest.fixture(autouse=True)
def two_in_a_turn(monkeypatch):
    monkeypatch.setattr(pace, "PER_TURN", 2)


async def test_a_few_begin_in_each_turn_and_who_has_no_server_first():
    tasks = line_up(False, False, False, False, True, True, True)
    assert await in_turns(tasks) == [{0, 1}, {4, 5}, {6, 2}, {3}]
    assert await in_turns(line_up(True, True)) == [{0, 1}]


async def test_who_gives_up_takes_no_turn():
    tasks = line_up(*[True] * 6)
    await asyncio.sleep(0)
    tasks[2].cancel()
    assert await in_turns(tasks[2:]) == [{1, 2}, {3}]


def test_a_loop_that_ends_while_many_wait_is_not_kept():
    async def main():
        line_up(*[True] * 200)
        await asyncio.sleep(0)
        return weakref.ref(asyncio.get_running_loop())

    loop = asyncio.run(main())
    gc.collect()
    assert loop() is None


def test_nor_is_one_that_is_closed_without_cancelling_them():
    async def main():
        line_up(*[True] * 200)

    loop = asyncio.new_event_loop()
    loop.run_until_complete(main())
    loop.close()
    loop = weakref.ref(loop)
    gc.collect()
    gc.collect()
    assert loop() is None


@pytest.fixture
def waits(monkeypatch):
    """Have each turn come after two seconds; return whether each was urgent."""
    asked = []

    async def late(*, is_urgent):
        asked.append(is_urgent)
        await asyncio.sleep(2)

    monkeypatch.setattr(route, "turn_to_shake_hands", late)
    return asked


@virtual
async def test_only_tls_waits_and_not_at_the_cost_of_its_patience(waits):
    async with await FakeCluster().connect():
        assert waits == []
    async with await FakeCluster().connect(connect_s_max=SECURE_CONNECT_S_MAX):
        assert waits == [True]


@virtual
async def test_a_move_that_has_waited_goes_to_who_leads_by_then(waits):
    cluster = FakeCluster(("n1", "n2", "n3"))
    cluster.leader = "n2"
    async with await cluster.connect(prefer_leader=True, connect_s_max=SECURE_CONNECT_S_MAX) as c:
        await asyncio.sleep(1)
        cluster.leader = "n3"
        cluster.pipes[0].send([ops.LEADER, "n3", "n3:2181", 5])
        await asyncio.sleep(3.1)
        assert (waits, len(cluster.hellos), c.address.host) == ([True, False, False], 2, "n3")


@virtual
async def test_a_move_that_waits_becomes_urgent_when_the_connection_is_lost(waits):
    cluster = FakeCluster(("n1", "n2", "n3"))
    cluster.leader = "n3"
    async with await cluster.connect(prefer_leader=True, connect_s_max=SECURE_CONNECT_S_MAX) as c:
        await asyncio.sleep(0.5)
        cluster.drop()
        await asyncio.sleep(2.1)
        assert (waits, len(cluster.hellos), c.address.host) == ([True, False, True], 2, "n3")
        cluster.down.add("n3")
        cluster.drop()
        await asyncio.sleep(2.1)
        assert c.address.host == "n2"


@virtual
async def test_no_other_is_greeted_if_the_silent_one_has_spoken_meanwhile(waits):
    cluster = FakeCluster(("n1", "n2"))
    async with await cluster.connect(connect_s_max=SECURE_CONNECT_S_MAX) as c:
        cluster.frozen.add("n1")
        reading = asyncio.create_task(c.get("/"))
        await asyncio.sleep(2.9)
        cluster.frozen.clear()
        cluster.pipes[0].send([ops.LEADER, "n1", "n1:2181", 5])
        await asyncio.sleep(0.3)
        assert (waits, len(cluster.hellos)) == ([True, True], 1)
        reading.cancel()
