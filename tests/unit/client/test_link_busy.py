"""A link in an event loop that never rests, and on a machine that sleeps."""

import asyncio

import pytest

from coordsvc_client import LockLost, State
from coordsvc_client.requests import ignore
from coordsvc_client.wire import ops
from tests.unit.client.fakecluster import FakeCluster
from tests.unit.client.virtual_loop import clock_ms, virtual


async def keep_busy(client, seconds):
    """Take 2 ms of each turn of the loop, and ask something in each."""
    loop = asyncio.get_running_loop()
    for _ in range(seconds * 500):
        client.submit(ops.STAT, ("/",), ignore)
        loop.jumping.now += 0.002
        await asyncio.sleep(0)


@virtual
async def test_the_lease_ends_in_time():
    cluster = FakeCluster()
    c = await cluster.connect(timeout_ms=2_000)
    with pytest.raises(LockLost):
        async with c.lock("/l"):
            cluster.frozen.add("n1")
            await keep_busy(c, 2)
            pytest.fail("the servers may have ended the session")
    await c.close()


@virtual
async def test_one_silent_server_after_another_is_left():
    cluster = FakeCluster(("n1", "n2", "n3"))
    async with await cluster.connect(timeout_ms=60_000) as c:
        for _ in range(3):
            cluster.frozen = {c.link.address.host}
            await keep_busy(c, 2)
            assert c.link.address.host not in cluster.frozen


@virtual
async def test_what_is_asked_after_the_machine_has_slept_ends_the_lease_at_once():
    cluster = FakeCluster()
    c = await cluster.connect(timeout_ms=10_000)
    await asyncio.sleep(0.01)
    cluster.frozen.add("n1")
    c.link.clock = lambda: clock_ms() + 60_000
    c.submit(ops.STAT, ("/",), ignore)
    await asyncio.sleep(0.01)
    assert c.state is State.LOST
    await c.close()
