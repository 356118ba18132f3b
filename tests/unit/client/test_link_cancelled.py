"""A program that ends cancels all tasks, also those of the client."""

import asyncio

import pytest

from coordsvc_client import LockLost, State
from coordsvc_client.wire import ops
from tests.unit.client.fakecluster import FakeCluster
from tests.unit.client.virtual_loop import VirtualLoop, virtual


async def cancel_the_clients_tasks():
    tasks = [each for each in asyncio.all_tasks() if each.get_name().startswith("coordsvc-")]
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
    return len(tasks)


@virtual
async def test_last_work_can_be_done_under_a_lock():
    cluster = FakeCluster()
    async with await cluster.connect() as c, c.lock("/l") as held:
        await cancel_the_clients_tasks()
        await asyncio.sleep(60)
        await c.put("/last", b"words", guard=held)
    assert held.released
    assert len(cluster.hellos) == 1


@virtual
async def test_a_body_is_cancelled_in_time_if_no_server_answers_afterwards():
    cluster = FakeCluster()
    async with await cluster.connect(timeout_ms=10_000) as c:
        with pytest.raises(LockLost):
            async with c.lock("/l"):
                began = c.loop.time()
                cluster.down.add("n1")
                cluster.drop()
                await asyncio.sleep(1)
                assert await cancel_the_clients_tasks() == 1
                await asyncio.sleep(60)
        assert c.loop.time() - began <= 9.01


@virtual
async def test_a_client_that_was_connecting_goes_on_with_that():
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        cluster.down.add("n1")
        cluster.drop()
        await asyncio.sleep(1)
        assert await cancel_the_clients_tasks() == 1
        cluster.down.clear()
        await asyncio.sleep(1)
        assert c.state is State.CONNECTED


@virtual
async def test_a_client_that_was_moving_goes_on_asking():
    cluster = FakeCluster(("n1", "n2"))
    async with await cluster.connect(prefer_leader=True) as c:
        cluster.intercept = lambda _, request: request[0] == ops.EXISTS
        unanswered = asyncio.ensure_future(c.exists("/"))
        await asyncio.sleep(0.01)
        cluster.intercept, cluster.leader = None, "n2"
        cluster.pipes[0].send([ops.LEADER, "n2", "n2:2181", 5])
        await asyncio.sleep(0.01)
        assert await cancel_the_clients_tasks() == 1
        await c.put("/a", b"", timeout=0.1)
        await unanswered


def test_a_holder_in_the_background_gives_all_back_when_the_program_ends():
    cluster, tasks = FakeCluster(), []

    async def hold():
        async with await cluster.connect() as c, c.lock("/l"):
            await asyncio.sleep(1_000)

    async def main():
        tasks.append(asyncio.create_task(hold()))
        await asyncio.sleep(1)
        assert cluster.locks["/l"]

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        runner.run(main())
        loop = runner.get_loop()
        ended = loop.time()
    assert loop.time() - ended < 0.1
    assert (cluster.locks["/l"], cluster.sessions, cluster.pipes) == ([], {}, [])


@virtual
async def test_the_first_attempt_to_connect_is_begun_again_too():
    connecting = asyncio.ensure_future(FakeCluster().connect())
    await asyncio.sleep(0)
    assert await cancel_the_clients_tasks() == 1
    async with await connecting as c:
        assert c.state is State.CONNECTED
