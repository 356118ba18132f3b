"""Whom closing waits for, and for how long."""

import asyncio

from coordsvc_client.bodies import Bodies
from tests.unit.client.virtual_loop import virtual


async def waited_s(bodies):
    began = asyncio.get_running_loop().time()
    await bodies.wait(2)
    return round(asyncio.get_running_loop().time() - began, 2)


@virtual
async def test_a_thread_is_waited_for_until_it_has_left_but_not_for_ever():
    bodies = Bodies()
    assert await waited_s(bodies) == 0
    bodies.runs_on("lock", 7)
    assert await waited_s(bodies) == 2
    asyncio.get_running_loop().call_later(0.5, bodies.ended, "lock")
    assert await waited_s(bodies) == 0.5


@virtual
async def test_who_comes_to_close_too_is_waited_for_no_longer():
    bodies = Bodies()
    bodies.runs_on("lock", 7)
    waiting = asyncio.ensure_future(waited_s(bodies))
    await asyncio.sleep(0.5)
    with bodies.closing(7):
        assert await waiting == 0.5
    assert bodies.are_awaited


@virtual
async def test_a_task_that_closes_is_cancelled_when_it_has():
    bodies, task = Bodies(), asyncio.ensure_future(asyncio.sleep(1_000))
    with bodies.closing(task):
        interruption = bodies.interrupt(task)
        await asyncio.sleep(1)
        assert not task.done()
    await asyncio.sleep(1)
    assert task.cancelled()
    bodies.stopped(interruption)
    assert not bodies.are_awaited
