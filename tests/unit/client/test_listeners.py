import asyncio
import sys

import pytest

from coordsvc_client.listeners import call
from tests.unit.client.virtual_loop import virtual


@virtual
async def test_the_error_of_a_listener_goes_to_the_handler_of_the_loop():
    reported = []
    asyncio.get_running_loop().set_exception_handler(lambda _, what: reported.append(what))
    heard = []
    call(heard.append, 1)
    call({}.__getitem__, "missing")
    assert heard == [1]
    assert isinstance(reported[0]["exception"], KeyError)


@virtual
async def test_so_does_a_cancellation_that_is_not_the_caller_s():
    reported, cancelled = [], asyncio.Future()
    asyncio.get_running_loop().set_exception_handler(lambda _, what: reported.append(what))
    cancelled.cancel()
    call(cancelled.result)
    assert isinstance(reported[0]["exception"], asyncio.CancelledError)


def test_a_listener_ends_the_program_when_the_others_have_heard():
    heard = []

    async def main():
        call(sys.exit, 3)
        call(heard.append, 1)
        await asyncio.sleep(10)

    with pytest.raises(SystemExit, match="3"):
        asyncio.run(main())
    assert heard == [1]
