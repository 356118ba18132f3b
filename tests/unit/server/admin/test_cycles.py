"""Clients that leave badly leave nothing that only the collector could free."""

import asyncio

import pytest
import uvloop
from aiohttp import web

from coordsvc.server.admin.cycles import deliver
from coordsvc.server.admin.door import Door
from tests.garbage import left_in_cycles


async def long_answer(_request):
    return web.Response(body=bytes(20_000_000))


@pytest.mark.parametrize("behind", [b"", b"\0no HTTP"], ids=["nothing", "garbage"])
def test_who_hangs_up_on_a_long_answer_is_freed(behind, caplog):
    async def hang_up():
        door = Door()
        app = web.Application(middlewares=[deliver, door.attend])
        app.router.add_get("/", long_answer)
        await door.open(app, "127.0.0.1", 0)
        with left_in_cycles() as left:
            reader, writer = await asyncio.open_connection(*door.addresses[0])
            writer.write(b"GET / HTTP/1.1\r\nHost: here\r\n\r\n")
            assert b"200" in await reader.readline()
            writer.write(behind)
            await asyncio.sleep(0.05)
            writer.transport.abort()
            await asyncio.sleep(0.05)
            await door.close()
        return left

    assert not {"TidyHandler", "Response"} & uvloop.run(hang_up())
    assert "Traceback" not in caplog.text
