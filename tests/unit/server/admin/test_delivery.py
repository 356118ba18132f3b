"""Callers that do not take their answers hold little, and not for long."""

import asyncio
import logging
import socket
from contextlib import asynccontextmanager

import aiohttp
import pytest
import uvloop
from aiohttp import web

from coordsvc.server.admin import delivery
from coordsvc.server.admin.delivery import Delivery
from coordsvc.server.admin.door import Door
from tests.garbage import left_in_cycles
from tests.unit.server.admin.test_cycles import asking, page
from tests.unit.server.tls.test_flights import until


@pytest.mark.parametrize("is_asked_to_leave", [False, True])
def test_who_does_not_take_its_answer_is_cut_off(is_asked_to_leave, caplog, monkeypatch):
    monkeypatch.setattr(delivery, "DELIVER_S", 0.2)

    async def stay():
        door = Door()
        app = web.Application(middlewares=[Delivery().deliver, door.attend])
        app.router.add_post("/long", page)
        await door.open(app, "127.0.0.1", 0)
        server = door._runners[0].server
        with left_in_cycles() as left:
            reader, writer = await asyncio.open_connection(*door.addresses[0])
            writer.write(asking("/long"))
            await reader.readline()
            if is_asked_to_leave:
                server.connections[0].force_close()
            await until(lambda: not server.connections)
            writer.transport.abort()
            door._see_out(set())
            await door.close()
        return left

    assert not {"TidyHandler", "frame"} & uvloop.run(stay())
    assert not [each for each in caplog.records if each.levelno >= logging.WARNING]


LONG = delivery.SHORT_BYTES_MAX + 1
on_either_loop = pytest.mark.parametrize("run", [asyncio.run, uvloop.run])


async def so_many_bytes(request):
    request.transport.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
    return web.Response(body=bytes(int(request.match_info["size"])))


@asynccontextmanager
async def a_site():
    """Yield its address, and what tells the status of an answer of so many bytes."""
    door = Door()
    app = web.Application(middlewares=[Delivery().deliver, door.attend])
    app.router.add_route("*", "/{size}", so_many_bytes)
    await door.open(app, "127.0.0.1", 0)
    host, port = door.addresses[0]

    async def status(size, method="GET"):
        async with http.request(method, f"http://{host}:{port}/{size}") as answer:
            body = await answer.read()
        assert len(body) == size if answer.ok else b'"overloaded"' in body
        return answer.status

    async with aiohttp.ClientSession() as http:
        yield (host, port), status
    await door.close()


async def takes_but_a_part(address, size, part):
    loop, own = asyncio.get_running_loop(), socket.socket()
    own.setblocking(False)
    own.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    await loop.sock_connect(own, address)
    await loop.sock_sendall(own, f"GET /{size} HTTP/1.1\r\nHost: here\r\n\r\n".encode())
    while part:
        taken = await loop.sock_recv(own, part)
        assert taken, "the answer has ended early"
        part -= len(taken)
    return own


@on_either_loop
def test_a_long_answer_is_refused_until_the_others_are_taken_or_given_up(run, monkeypatch):
    monkeypatch.setattr(delivery, "LONG_BYTES_MAX", 2 * LONG)

    async def ask():
        async with a_site() as (address, status):
            with await takes_but_a_part(address, LONG, 1):
                assert [await status(LONG) for _ in range(3)] == [200] * 3
                with await takes_but_a_part(address, LONG, 1):
                    assert await status(LONG) == 503
                    assert await status(LONG - 1) == 200
                    assert await status(LONG, "POST") == 200  # it has been done
                assert 200 in [await status(LONG) for _ in range(5)]

    run(ask())


@on_either_loop
def test_an_answer_counts_until_its_last_byte_has_left(run, monkeypatch):
    monkeypatch.setattr(delivery, "LONG_BYTES_MAX", LONG)

    async def ask():
        async with a_site() as (address, status):
            with await takes_but_a_part(address, LONG, LONG - 20_000):
                assert await status(LONG) == 503

    run(ask())
