"""Bodies that one cancellation does not reach."""

import asyncio
import contextlib
import sys

import pytest

from coordsvc_client import LockLost
from tests.unit.client.fakecluster import FakeCluster
from tests.unit.client.virtual_loop import virtual


async def wait_for_what_is(there):
    await asyncio.wait_for(there, 5)
    if sys.version_info >= (3, 12):  # where that gives the loop no turn
        await asyncio.sleep(0)


@pytest.mark.parametrize("turns", range(6))
@virtual
async def test_a_body_that_waits_by_wait_for_does_not_run_on(turns):
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        unlocked = 0
        with pytest.raises(LockLost):
            async with c.lock("/l") as held:
                cluster.expire(c.session)
                cluster.drop()
                for _ in range(turns):
                    await asyncio.sleep(0)
                while unlocked < 100:
                    await asyncio.wait_for(asyncio.sleep(0), 5)
                    unlocked += held.lost
        assert unlocked <= 1
        assert asyncio.current_task().cancelling() == 0
        await asyncio.sleep(60)  # no cancellation is left over


@virtual
async def test_nor_one_that_keeps_the_cancellation_to_itself():
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        with pytest.raises(LockLost):
            async with c.lock("/l"):
                cluster.expire(c.session)
                cluster.drop()
                with contextlib.suppress(asyncio.CancelledError):
                    await asyncio.sleep(1_000)
                await asyncio.sleep(10)
                pytest.fail("it has run on")
        assert asyncio.current_task().cancelling() == 0
        await asyncio.sleep(60)


@virtual
async def test_where_the_task_that_entered_has_ended_that_is_said():
    cluster, reported = FakeCluster(), []
    asyncio.get_running_loop().set_exception_handler(lambda _, what: reported.append(what))
    async with await cluster.connect() as c:
        with pytest.raises(LockLost, match="before the body ended"):
            async with contextlib.AsyncExitStack() as stack:
                await asyncio.gather(stack.enter_async_context(c.lock("/l")))
                await c.break_lock("/l", note="")
                await asyncio.sleep(1)
    assert "/l is lost and nothing can be cancelled" in str(reported[0]["exception"])


@pytest.mark.parametrize("within", ["nothing", "a task group", "another lock"])
@virtual
async def test_nor_one_whose_results_are_always_there(within):
    cluster, there = FakeCluster(), asyncio.Future()
    there.set_result(None)
    async with await cluster.connect() as c, await cluster.connect() as other:
        inner = {"a task group": asyncio.TaskGroup(), "another lock": other.lock("/inner")}
        unlocked = 0
        with pytest.raises(LockLost) as caught:
            async with c.lock("/l") as held:
                with contextlib.suppress(LockLost):
                    async with inner.get(within, contextlib.nullcontext()):
                        cluster.do_break(other.session, "/l", "")
                        while unlocked < 100:
                            with contextlib.suppress(Exception):
                                await wait_for_what_is(there)
                            unlocked += held.lost
                pytest.fail("it has run on")
        assert unlocked <= 10
        assert caught.value.token == held.token
        assert asyncio.current_task().cancelling() == 0
        await asyncio.sleep(60)


@virtual
async def test_what_a_task_group_raises_meanwhile_is_an_ordinary_exception():
    async def fail_to_clean_up():
        try:
            await asyncio.Future()
        finally:
            raise ValueError

    cluster, there = FakeCluster(), asyncio.Future()
    there.set_result(None)
    async with await cluster.connect() as c, await cluster.connect() as other:
        with pytest.raises(ExceptionGroup) as caught:
            async with c.lock("/l"), asyncio.TaskGroup() as tasks:
                tasks.create_task(fail_to_clean_up())
                await asyncio.sleep(0)
                cluster.do_break(other.session, "/l", "")
                for _ in range(100):
                    await wait_for_what_is(there)
                await asyncio.sleep(1)
        assert [type(each) for each in caught.value.exceptions] == [ValueError]
        assert "/l" in caught.value.__notes__[0]
