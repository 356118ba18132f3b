"""A task that is interrupted ends, and has the time to clean up."""

import asyncio
import contextlib
import sys

import pytest

from coordsvc_client.interruption import AGAIN_S, Interruption
from tests.unit.client.virtual_loop import virtual

FEWEST = int(sys.version_info >= (3, 12))
"""Steps with which `wait_for` gives the loop a turn: since 3.12 it makes no task of its own."""


async def steps(count):
    for _ in range(count):
        await asyncio.sleep(0)


def later(count):
    """Return a future that is done after so many turns of the loop."""
    return asyncio.ensure_future(steps(count))


@pytest.mark.parametrize("moment", range(1, 9))
@pytest.mark.parametrize("length", range(4))
@pytest.mark.parametrize("timeout", [10, None])
@pytest.mark.parametrize("work", [steps, later])
@virtual
async def test_a_loop_of_wait_for_ends_at_once_and_cleans_up(work, timeout, length, moment):
    done, cleaned = [], []

    async def body():
        try:
            for _ in range(100):
                await asyncio.wait_for(work(length), timeout)
                await steps(timeout is None or FEWEST)
                done.append(1)
        finally:
            await asyncio.wait_for(asyncio.sleep(AGAIN_S / 2), 10)
            cleaned.append(1)

    task = asyncio.create_task(body())
    await steps(moment)
    before = len(done)
    interruption = Interruption(task)
    interruption.begin()
    await asyncio.wait([task])
    interruption.end()
    assert task.cancelled()
    assert len(done) <= before + 1
    assert cleaned
    assert task.cancelling() == 1


@virtual
async def test_who_goes_on_is_cancelled_again_until_it_is_over():
    loop, moments = asyncio.get_running_loop(), []

    async def body():
        while len(moments) < 3:
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.sleep(1_000)
            moments.append(loop.time() - start)
        interruption.end()
        await asyncio.sleep(1_000)
        return asyncio.current_task().cancelling()

    task = asyncio.create_task(body())
    await steps(1)
    start, interruption = loop.time(), Interruption(task)
    interruption.begin()
    interruption.begin()
    assert await task == 1
    assert moments == pytest.approx([0, AGAIN_S, 2 * AGAIN_S], abs=0.01)


@pytest.mark.parametrize("moment", range(1, 5))
@virtual
async def test_nothing_comes_behind_the_end(moment):
    async def body():
        with contextlib.suppress(asyncio.CancelledError):
            while not asyncio.current_task().cancelling():
                await asyncio.wait_for(steps(FEWEST), 10)
        interruption.end()
        await asyncio.sleep(1_000)

    task = asyncio.create_task(body())
    await steps(moment)
    interruption = Interruption(task)
    interruption.begin()
    await task


@virtual
async def test_what_wait_for_waits_for_has_its_time_to_clean_up_too():
    cleaned = []

    async def work():
        try:
            await asyncio.sleep(1_000)
        finally:
            await asyncio.sleep(AGAIN_S / 2)
            cleaned.append(1)

    task = asyncio.create_task(asyncio.wait_for(work(), 100))
    await asyncio.sleep(1)
    Interruption(task).begin()
    await asyncio.wait([task])
    assert cleaned


@pytest.mark.parametrize("moment", range(1, 5))
@virtual
async def test_so_has_a_task_that_is_waited_for_behind_a_dropped_cancellation(moment):
    cleaned = []

    async def work():
        try:
            await asyncio.sleep(1_000)
        finally:
            await asyncio.sleep(1)
            cleaned.append(1)

    async def body():
        try:
            while not task.cancelling():
                await asyncio.wait_for(steps(FEWEST), 10)
        except asyncio.CancelledError:  # where `wait_for` drops none
            worker.cancel()
        await asyncio.wait_for(worker, 100)

    worker, task = asyncio.create_task(work()), asyncio.create_task(body())
    await steps(moment)
    Interruption(task).begin()
    await asyncio.wait([task, worker])
    assert cleaned


@virtual
async def test_a_task_may_interrupt_itself():
    done = []

    async def body():
        Interruption(asyncio.current_task()).begin()
        for _ in range(100):
            await asyncio.wait_for(steps(FEWEST), 10)
            done.append(1)

    await asyncio.wait([asyncio.create_task(body())])
    assert len(done) <= 1


@virtual
async def test_a_later_cancellation_is_counted_so_that_no_timeout_takes_it_for_its_own():
    counts = []

    async def body():
        for _ in range(2):
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.sleep(1_000)
            counts.append(task.cancelling())

    task = asyncio.create_task(body())
    await steps(1)
    Interruption(task).begin()
    await task
    assert counts == [1, 2]
