import asyncio
import contextlib

import pytest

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


async def test_a_client_comes_back_while_no_name_server_answers_and_a_new_one_waits(monkeypatch):
    loop = asyncio.get_running_loop()
    made = []

    async def create_connection(factory, address, port, **_tls):
        made.append((address, port))
        return None, factory

    monkeypatch.setattr(loop, "create_connection", create_connection)
    dial = over_tcp()
    with NameServer(monkeypatch, {"a.test": ["10.0.0.1"]}) as names:
        await dial(asyncio.Protocol, "a.test", 7)
        names.hold("a.test")
        new = asyncio.create_task(over_tcp()(asyncio.Protocol, "a.test", 8))
        async with asyncio.timeout(5):
            await dial(asyncio.Protocol, "a.test", 7)
        assert made == [("10.0.0.1", 7)] * 2
        assert not new.done()
    await new
