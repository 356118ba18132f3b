"""Closing a port while somebody calls in every turn of the loop."""

import asyncio

import pytest
import uvloop

from coordsvc.server.accepting import stop_accepting
from tests.unit.server.ends import assert_late_callers_are_hung_up_on


@pytest.mark.parametrize("turns", range(6))
@pytest.mark.parametrize("run", [asyncio.run, uvloop.run])
def test_all_who_were_let_in_are_known_when_it_returns(run, turns):
    transports = []

    class Accepted(asyncio.Protocol):
        connection_made = staticmethod(transports.append)

    async def story():
        server = await asyncio.get_running_loop().create_server(Accepted, "127.0.0.1", 0)

        async def close():
            await stop_accepting([server])
            for transport in transports:
                transport.close()

        port = server.sockets[0].getsockname()[1]
        await assert_late_callers_are_hung_up_on(port, close, turns=turns)

    run(story())
