"""Giving a lock back: how long it waits, and what is left of it."""

import asyncio
import gc
from concurrent.futures import ThreadPoolExecutor

import pytest

from coordsvc_client import LockLost
from coordsvc_client.claims import Claim
from coordsvc_client.recipes.lock import acquire
from tests.unit.client.fakecluster import FakeCluster
from tests.unit.client.virtual_loop import virtual


@virtual
async def test_a_release_waits_for_the_timeout_at_most_and_is_heard_later():
    cluster, loop = FakeCluster(), asyncio.get_running_loop()
    async with await cluster.connect() as c:
        c.timeout_ms = 1_000
        async with asyncio.timeout(5), c.lock("/l"):
            cluster.down.add("n1")
            cluster.drop()
            left_at = loop.time()
        assert loop.time() - left_at == pytest.approx(1)
        assert cluster.locks["/l"]
        cluster.down.clear()
        await asyncio.sleep(3)
        assert not cluster.locks.get("/l")


def claims_and_timers():
    return sum(
        type(each) is Claim or (type(each) is asyncio.TimerHandle and not each.cancelled())
        for each in gc.get_objects()
    )


@virtual
async def test_locks_that_were_given_back_leave_no_timer_and_nothing_for_the_collector():
    async with await FakeCluster().connect() as c:
        gc.disable()
        try:
            before = claims_and_timers()
            for _ in range(50):
                async with c.lock("/l"):
                    pass
            assert claims_and_timers() - before < 5
        finally:
            gc.enable()


@virtual
async def test_a_release_from_another_event_loop_leaves_the_lock_guarded():
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        with pytest.raises(LockLost, match="cancelled"):
            async with asyncio.timeout(500), c.lock("/l") as held:
                with ThreadPoolExecutor() as other, pytest.raises(RuntimeError, match="another"):
                    other.submit(asyncio.run, held.release()).result()
                assert not held.released
                cluster.expire(c.session)
                cluster.drop()
                await asyncio.sleep(1_000)


@virtual
async def test_who_asks_for_the_end_of_a_lock_that_is_lost_hears_at_once():
    cluster, heard = FakeCluster(), []
    async with await cluster.connect() as c:
        held = await acquire(c, "/l")
        await c.break_lock("/l", note="")
        await asyncio.sleep(1)
        held.at_end(lambda: heard.append(1))
        assert heard == [1]
