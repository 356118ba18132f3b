"""A time limit that a busy event loop does not use up."""

import asyncio
import time

import pytest

from coordsvc_client.patience import STEPS, patience
from tests.unit.client.virtual_loop import virtual


@virtual
async def test_in_a_quiet_loop_it_is_a_timeout():
    loop = asyncio.get_running_loop()
    began = loop.time()
    with pytest.raises(TimeoutError):
        async with patience(2):
            await asyncio.sleep(60)
    assert loop.time() - began == pytest.approx(2)


@virtual
async def test_who_was_in_time_hears_no_more_of_it():
    failures = []
    asyncio.get_running_loop().set_exception_handler(lambda _, about: failures.append(about))
    async with patience(2):
        await asyncio.sleep(1.9)
    await asyncio.sleep(60)
    assert not failures


async def test_long_turns_count_as_a_step_each():
    turns = 0

    async def be_busy():
        nonlocal turns
        async with patience(0.001):
            while True:
                time.sleep(0.002)  # the loop is to be held
                turns += 1
                await asyncio.sleep(0)

    with pytest.raises(TimeoutError):
        await be_busy()
    assert STEPS <= turns <= 3 * STEPS  # a timer may be seen a turn after it is due


@virtual
async def test_the_delays_of_the_steps_do_not_add_up():
    loop = asyncio.get_running_loop()
    began = loop.time()

    async def be_busy():
        async with patience(1.5):
            while True:
                loop.jumping.now += 0.05
                await asyncio.sleep(0)

    with pytest.raises(TimeoutError):
        await be_busy()
    assert loop.time() - began < 2
