"""Clients that ask or leave badly leave nothing that only the collector could free."""

import asyncio
import logging
from unittest.mock import AsyncMock

import pytest
import uvloop
from aiohttp import web

from coordsvc.server.admin.delivery import Delivery
from coordsvc.server.admin.door import Door
from coordsvc.server.admin.problems import answer_problems
from tests.garbage import left_in_cycles


def asking(page, *headers, body=""):
    return "\r\n".join([f"POST {page} HTTP/1.1", "Host: here", *headers, "", body]).encode()


GARBAGE = b"\0no HTTP"
HALF_A_BODY = asking("/short", "Content-Length: 9", body="half")
NO_GZIP = asking("/short", "Content-Length: 4", "Content-Encoding: gzip", body="junk")
SAID = {
    "a long answer": [asking("/long")],
    "garbage": [GARBAGE],
    "garbage that waits": [asking("/long"), GARBAGE],
    "garbage behind an upgrade": [
        asking("/short", "Connection: upgrade", "Upgrade: websocket") + GARBAGE
    ],
    "half a body": [HALF_A_BODY],
    "half a body that waits": [asking("/long"), HALF_A_BODY],
    "no gzip": [NO_GZIP],
    "no gzip that waits": [asking("/long"), NO_GZIP],
    "no such page": [asking("/none")],
    "an odd expectation": [asking("/short", "Expect: more")],
    "gone before it may continue": [asking("/gone", "Expect: 100-continue")],
}


async def page(request):
    return web.Response(body=bytes(20_000_000 if request.path == "/long" else 1))


async def continue_in_vain(request):
    request.transport.abort()
    await request.writer.write(b"HTTP/1.1 100 Continue\r\n\r\n")


@pytest.mark.parametrize("case", SAID)
def test_nothing_is_left_and_nothing_logged(case, caplog):
    async def hang_up():
        door = Door()
        app = web.Application(middlewares=[Delivery().deliver, answer_problems, door.attend])
        app.router.add_post("/{length:long|short}", page)
        app.router.add_post("/gone", page, expect_handler=continue_in_vain)
        await door.open(app, "127.0.0.1", 0)
        with left_in_cycles() as left:
            _, writer = await asyncio.open_connection(*door.addresses[0])
            for piece in SAID[case]:
                writer.write(piece)
                await asyncio.sleep(0.05)
            writer.transport.abort()
            await asyncio.sleep(0.05)
            door._see_out(set())  # as when the next one comes
            await door.close()
        return left

    assert not {"TidyHandler", "SystemRoute", "frame"} & uvloop.run(hang_up())
    assert not [each for each in caplog.records if each.levelno >= logging.WARNING]


async def test_a_page_that_fails_is_not_taken_for_a_client_that_left(caplog):
    door, app = Door(), web.Application()
    app.router.add_post("/", AsyncMock(side_effect=ConnectionResetError("of another")))
    await door.open(app, "127.0.0.1", 0)
    reader, writer = await asyncio.open_connection(*door.addresses[0])
    writer.write(asking("/"))
    answer = await reader.readline()
    writer.close()
    await door.close()
    assert b"500" in answer
    assert "of another" in caplog.text
