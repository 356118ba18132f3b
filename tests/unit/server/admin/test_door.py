"""The door: connections that ask for nothing shut nobody out, and use up no descriptors."""

from __future__ import annotations

import asyncio
import gc
import socket
import ssl
import time
from contextlib import ExitStack, suppress
from pathlib import Path
from unittest.mock import AsyncMock

import aiohttp
import pytest
import uvloop
from aiohttp import web

from coordsvc.server.admin import door as doors
from coordsvc.server.admin.delivery import Delivery
from coordsvc.server.admin.door import CONNECTIONS_MAX, Door, _hand_over
from coordsvc.server.admin.problems import answer_problems
from coordsvc.server.tls.contexts import http_contexts
from coordsvc.server.tls.turns import AT_LEAST
from tests.certificates import authority, signed
from tests.garbage import left_in_cycles
from tests.unit.server.ends import assert_late_callers_are_hung_up_on


@pytest.fixture
async def site():
    """Return (door, address, gate): `/slow` is answered when the gate, a barrier, is full."""
    door, gate = Door(), asyncio.Barrier(CONNECTIONS_MAX + 1)

    async def quick(_request):
        return web.Response(text="quick")

    async def slow(_request):
        await gate.wait()
        return web.Response(text="slow")

    async def long(request):
        request.transport.get_extra_info("socket").setsockopt(
            socket.SOL_SOCKET, socket.SO_SNDBUF, 1
        )
        return web.Response(body=bytes(200_000))

    app = web.Application(middlewares=[door.attend])
    app.add_routes([web.get("/quick", quick), web.get("/slow", slow), web.post("/quick", quick)])
    app.add_routes([web.get("/long", long), web.get("/early", quick, expect_handler=long)])
    await door.open(app, "127.0.0.1", 0)
    yield door, door.addresses[0], gate
    await door.close()


@pytest.fixture
async def connect():
    """Return what makes as many connections, one after the other; they are closed in the end."""
    made = []

    async def connect(address, count):
        made.extend([await asyncio.open_connection(*address) for _ in range(count)])
        return made[-count:]

    yield connect
    for _, writer in made:
        writer.close()
        with suppress(ConnectionError):
            await writer.wait_closed()


async def ask(connection, path):
    reader, writer = connection
    writer.write(f"GET {path} HTTP/1.1\r\nHost: here\r\n\r\n".encode())
    return reader


async def get(address, path):
    async with (
        aiohttp.ClientSession() as session,
        session.get(f"http://{address[0]}:{address[1]}{path}") as response,
    ):
        return await response.text()


async def test_silent_connections_give_way_the_oldest_first(site, connect):
    _, address, _ = site
    silent = await connect(address, CONNECTIONS_MAX)
    assert await get(address, "/quick") == "quick"
    async with asyncio.timeout(5):
        assert await silent[0][0].read() == b""
    last = await ask(silent[-1], "/quick")
    assert await last.readline() == b"HTTP/1.1 200 OK\r\n"


async def test_however_many_come_only_so_many_stay(site, connect):
    _, address, _ = site
    silent = await connect(address, 3 * CONNECTIONS_MAX)
    async with asyncio.timeout(5):
        for reader, _ in silent[: 2 * CONNECTIONS_MAX]:
            assert await reader.read() == b""


@pytest.mark.parametrize("closed_before", [False, True])
@pytest.mark.parametrize(
    "question",
    [b"GET /long HTTP/1.1\r\n", b"GET /early HTTP/1.1\r\nExpect: much\r\n"],
    ids=["by a handler", "before any middleware"],
)
async def test_those_who_do_not_read_their_answers_shut_nobody_out(site, question, closed_before):
    door, address, _ = site
    loop = asyncio.get_running_loop()
    with ExitStack() as deaf:
        for _ in range(2 * CONNECTIONS_MAX + 4):
            one = deaf.enter_context(socket.socket())
            one.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1)
            one.setblocking(False)
            await loop.sock_connect(one, address)
            await loop.sock_sendall(one, question + b"Host: here\r\n\r\n")
            assert await loop.sock_recv(one, 1) == b"H"
            if closed_before:  # as aiohttp does after KEEP_ALIVE_S
                door._runners[0].server.connections[-1].force_close()
        assert await get(address, "/quick") == "quick"


async def test_who_is_being_answered_stays_and_others_are_refused_meanwhile(site, connect):
    _, address, gate = site
    readers = [await ask(one, "/slow") for one in await connect(address, CONNECTIONS_MAX)]
    async with asyncio.timeout(5):
        while gate.n_waiting < CONNECTIONS_MAX:
            await asyncio.sleep(0.01)
        with pytest.raises(aiohttp.ClientError):
            await get(address, "/quick")
        await gate.wait()
        for reader in readers:
            assert await reader.readline() == b"HTTP/1.1 200 OK\r\n"
        assert await get(address, "/quick") == "quick"


HALF_A_BODY = b"POST /quick HTTP/1.1\r\nHost: here\r\nContent-Length: 9\r\n\r\n{"


async def test_who_never_finishes_its_question_gives_way(site, connect, caplog):
    _, address, _ = site
    slow = await connect(address, CONNECTIONS_MAX)
    for _, writer in slow:
        writer.write(HALF_A_BODY)
    await asyncio.sleep(0.05)
    assert await get(address, "/quick") == "quick"
    async with asyncio.timeout(5):
        assert await slow[0][0].read() == b""
    assert not caplog.records


async def test_a_body_is_not_waited_for_without_end(site, connect, monkeypatch):
    monkeypatch.setattr(doors, "KEEP_ALIVE_S", 0.05)
    ((reader, writer),) = await connect(site[1], 1)
    writer.write(HALF_A_BODY)
    async with asyncio.timeout(5):
        assert await reader.readline() == b"HTTP/1.1 408 Request Timeout\r\n"


async def test_what_is_no_http_is_refused_and_not_logged(site, connect, caplog):
    _, address, _ = site
    ((reader, writer),) = await connect(address, 1)
    writer.write(b"GET /\x00 HTTP/1.1\r\nHost: here\r\n\r\n")
    assert await reader.readline() == b"HTTP/1.0 400 Bad Request\r\n"
    assert not caplog.records


async def test_a_handler_that_fails_is_logged(connect, caplog):
    async def broken(_request):
        raise ZeroDivisionError

    door = Door()
    app = web.Application()
    app.add_routes([web.get("/", broken)])
    await door.open(app, "127.0.0.1", 0)
    (connection,) = await connect(door.addresses[0], 1)
    reader = await ask(connection, "/")
    assert await reader.readline() == b"HTTP/1.1 500 Internal Server Error\r\n"
    assert [record.exc_info[0] for record in caplog.records] == [ZeroDivisionError]
    await door.close()


async def test_a_connection_that_never_asks_is_closed(monkeypatch, connect):
    monkeypatch.setattr(doors, "KEEP_ALIVE_S", 0.05)
    door = Door()
    await door.open(web.Application(middlewares=[door.attend]), "127.0.0.1", 0)
    ((reader, _),) = await connect(door.addresses[0], 1)
    async with asyncio.timeout(5):
        assert await reader.read() == b""
    await door.close()


@pytest.fixture
async def secure(site, tmp_path):
    """Return an address where the same is answered over TLS, and how to speak it there."""
    door, _, _ = site
    ca = authority(tmp_path)
    pair = signed(tmp_path, ca, "node", "/CN=node")
    made = http_contexts(certificate=pair.certificate, key=pair.key, authorities=(ca.certificate,))
    await door.open(door._runners[0].app, "127.0.0.1", 0, lambda: made.accepts)
    return door.addresses[1], made.dials


def open_files():
    return len(list(Path("/proc/self/fd").iterdir()))


async def first_line(address, tls=None):
    reader, writer = await asyncio.open_connection(*address, ssl=tls)
    try:
        return await (await ask((reader, writer), "/quick")).readline()
    finally:
        writer.close()


async def test_who_begins_with_a_handshake_is_answered_over_tls_and_others_in_the_clear(secure):
    address, tls = secure
    assert await first_line(address, tls) == b"HTTP/1.1 200 OK\r\n"
    assert await first_line(address) == b"HTTP/1.1 200 OK\r\n"
    with pytest.raises(ssl.SSLError):
        await first_line(address, ssl.create_default_context())
    assert await first_line(address, tls) == b"HTTP/1.1 200 OK\r\n"


async def test_handshakes_that_come_at_once_take_turns(no_other_work, site, connect):
    door, _, _ = site
    begun, turn = [], 0
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.sni_callback = lambda *_: begun.append(turn)
    await door.open(door._runners[0].app, "127.0.0.1", 0, lambda: tls)
    hello = ssl.MemoryBIO()
    with suppress(ssl.SSLWantReadError):
        caller = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        caller.wrap_bio(ssl.MemoryBIO(), hello, server_hostname="localhost").do_handshake()
    words = hello.read()
    crowd = await connect(door.addresses[1], 10)
    for _, writer in crowd:
        writer.write(words)
    async with asyncio.timeout(20):
        while len(begun) < len(crowd):
            turn += 1
            await asyncio.sleep(0)
    assert max(map(begun.count, begun)) <= AT_LEAST


@pytest.mark.parametrize("said", [b"", b"\x16"], ids=["nothing", "half a handshake"])
async def test_those_that_never_agree_on_a_key_give_way_and_leave_nothing_open(
    site, secure, connect, said
):
    address, tls = secure
    silent = await connect(address, 3 * CONNECTIONS_MAX)
    for _, writer in silent:
        writer.write(said)
    assert await first_line(address, tls) == b"HTTP/1.1 200 OK\r\n"
    async with asyncio.timeout(5):
        for reader, _ in silent[: 2 * CONNECTIONS_MAX]:
            with suppress(ConnectionError):
                assert await reader.read() == b""
    before = open_files()
    await site[0].close()
    async with asyncio.timeout(5):
        for reader, _ in silent:
            with suppress(ConnectionError):
                assert await reader.read() == b""
    assert open_files() <= before - CONNECTIONS_MAX + 1


async def test_those_that_do_not_answer_a_farewell_are_few(secure, monkeypatch):
    monkeypatch.setattr(doors, "SHUTDOWN_S", 60.0)
    monkeypatch.setattr(doors, "CONNECTIONS_MAX", 4)
    address, tls = secure
    met = []

    def meet():
        own = socket.create_connection(address)
        with suppress(OSError):
            own = tls.wrap_socket(own, server_hostname=address[0])
            met.append(own)
        return own

    made = [await asyncio.to_thread(meet) for _ in range(12)]
    assert 4 < len(met) <= 8
    for own in made:
        own.close()


async def test_who_takes_too_long_to_begin_is_let_go(secure, connect, monkeypatch):
    monkeypatch.setattr(doors, "AGREE_S", 0.05)
    ((reader, _),) = await connect(secure[0], 1)
    async with asyncio.timeout(5):
        assert await reader.read() == b""


@pytest.mark.parametrize(
    "said",
    [HALF_A_BODY, b"\x16", b"GET /none HTTP/1.1\r\nHost: here\r\n\r\n"],
    ids=["half a body", "half a handshake", "no such page"],
)
def test_who_is_not_served_is_freed_without_the_collector(said):
    async def break_off():
        door = Door()
        app = web.Application(middlewares=[answer_problems, door.attend])
        await door.open(app, "127.0.0.1", 0, lambda: ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER))
        with left_in_cycles() as left:
            reader, writer = await asyncio.open_connection(*door.addresses[0])
            writer.write(said)
            await asyncio.sleep(0.05)
            writer.write_eof()
            await reader.read()
            writer.close()
            await door.close()
        return left

    assert "TidyHandler" not in uvloop.run(break_off())  # asyncio's loop has cycles of its own


@pytest.mark.parametrize("turns", [1, 2])
def test_who_is_sent_away_while_it_is_handed_over_keeps_no_place(turns, caplog):
    async def send_away():
        server = web.Server(AsyncMock())
        own, other = socket.socketpair()
        with other:
            task = asyncio.create_task(_hand_over(own, server()))
            for _ in range(turns):
                await asyncio.sleep(0)
            assert task.cancel()
            await asyncio.sleep(0.02)
        return server.connections

    assert uvloop.run(send_away()) == []
    gc.collect()  # a task that has failed says so then
    assert not caplog.records


async def test_the_end_of_a_last_answer_waits_for_a_slow_reader(tmp_path, monkeypatch):
    async def stream(request):
        own = request.transport.get_extra_info("socket")
        own.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1)
        response = web.StreamResponse()
        await response.prepare(request)
        await response.write(b"!" * 50_000)
        return response

    def read_late(address):
        with socket.socket() as own:
            own.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4_096)
            own.connect(address)
            with made.dials.wrap_socket(own, server_hostname=address[0]) as over:
                over.sendall(b"GET / HTTP/1.0\r\n\r\n")
                time.sleep(0.2)
                return b"".join(iter(over.recv, b""))

    monkeypatch.setattr(doors, "SHUTDOWN_S", 0.05)
    ca = authority(tmp_path)
    pair = signed(tmp_path, ca, "node", "/CN=node")
    made = http_contexts(certificate=pair.certificate, key=pair.key, authorities=(ca.certificate,))
    door, app = Door(), web.Application(middlewares=[Delivery().deliver])
    app.router.add_get("/", stream)
    await door.open(app, "127.0.0.1", 0, lambda: made.accepts)
    answer = await asyncio.to_thread(read_late, door.addresses[0])
    await door.close()
    assert answer.count(b"!") == 50_000


@pytest.mark.parametrize("turns", range(4))
async def test_who_calls_just_as_it_closes_is_hung_up_on(turns):
    door = Door()
    await door.open(web.Application(middlewares=[door.attend]), "127.0.0.1", 0)
    await assert_late_callers_are_hung_up_on(door.addresses[0][1], door.close, turns=turns)
