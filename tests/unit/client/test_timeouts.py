import asyncio
import contextlib

import pytest

from coordsvc_client.timeouts import within
from tests.unit.client.virtual_loop import virtual


async def ignore_a_cancellation():
    asyncio.current_task().cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await asyncio.sleep(0)


@pytest.mark.parametrize("before", [0, 1, 2])
@virtual
async def test_time_is_up_whatever_became_of_the_task_before(before):
    for _ in range(before):
        await ignore_a_cancellation()
    async with within(2):
        await asyncio.sleep(1)
    with pytest.raises(TimeoutError):
        async with within(1):
            await asyncio.sleep(2)
    assert asyncio.current_task().cancelling() == before


@pytest.mark.parametrize("after_s", [0.5, 1])
@virtual
async def test_a_cancellation_meanwhile_stays_one(after_s):
    await ignore_a_cancellation()
    asyncio.get_running_loop().call_later(after_s, asyncio.current_task().cancel)
    with pytest.raises(asyncio.CancelledError):
        async with within(1):
            await asyncio.sleep(2)
