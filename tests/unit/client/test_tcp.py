import asyncio
import contextlib
import socket

import pytest

from coordsvc_client import connect
from coordsvc_client.resolver import Resolver
from coordsvc_client.tcp import over_tcp
from tests.name_server import NameServer
from tests.unit.client.virtual_loop import virtual


@virtual
async def test_a_name_is_reached_although_one_of_its_addresses_is_silent(monkeypatch):
    loop = asyncio.get_running_loop()

    async def addresses(_resolver, host):
        return ("10.0.0.1", "10.0.0.2", "::3") if host == "cluster.test" else (host,)

    async def create_connection(factory, address, port, **_tls):
        if address == "10.0.0.1":
            await asyncio.sleep(1_000)
        if address == "::3":
            raise ConnectionRefusedError
        return (address, port), factory

    monkeypatch.setattr(Resolver, "addresses", addresses)
    monkeypatch.setattr(loop, "create_connection", create_connection)
    dial, reached = over_tcp(), set()
    for _ in range(100):
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(1):
                reached.add(await dial(asyncio.Protocol, "cluster.test", 7))
    assert reached == {("10.0.0.2", 7)}
    with pytest.raises(ConnectionRefusedError):
        await dial(asyncio.Protocol, "::3", 7)


async def test_a_client_connects_although_each_lookup_takes_longer_than_an_attempt(monkeypatch):
    async def create_connection(factory, address, port, **_tls):
        return (address, port), factory

    monkeypatch.setattr(asyncio.get_running_loop(), "create_connection", create_connection)
    dial = over_tcp()
    with NameServer(monkeypatch, {"a.test": ["10.0.0.1"]}) as names:
        names.hold("a.test")
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(dial(asyncio.Protocol, "a.test", 7), 0.01)
        await names.answer_first("a.test")
        assert await asyncio.wait_for(dial(asyncio.Protocol, "a.test", 7), 5) == ("10.0.0.1", 7)


async def test_the_loop_of_python_asks_for_less_at_a_read_than_glibc_would_map(server, monkeypatch):
    asked, recv = [], socket.socket.recv

    def noting(connected, size):
        if connected.getpeername() == (host, int(port)):
            asked.append(size)
        return recv(connected, size)

    host, port = server.endpoint.split(":")
    monkeypatch.setattr(socket.socket, "recv", noting)
    async with connect(server.endpoint):
        pass
    assert 64 * 1024 <= min(asked) <= max(asked) < 127 * 1024
