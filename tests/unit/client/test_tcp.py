import asyncio
import contextlib

import pytest

from coordsvc_client.tcp import dial_tcp
from tests.unit.client.virtual_loop import virtual


@virtual
async def test_a_name_is_reached_although_one_of_its_addresses_is_silent(monkeypatch):
    loop = asyncio.get_running_loop()

    async def resolve(host, port, **_):
        assert host == "cluster.test"
        return [(0, 0, 0, "", (address, port)) for address in ("10.0.0.1", "10.0.0.2", "::3")]

    async def create_connection(factory, address, port, **_tls):
        if address == "10.0.0.1":
            await asyncio.sleep(1_000)
        if address == "::3":
            raise ConnectionRefusedError
        return (address, port), factory

    monkeypatch.setattr(loop, "getaddrinfo", resolve)
    monkeypatch.setattr(loop, "create_connection", create_connection)
    reached = set()
    for _ in range(100):
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(1):
                reached.add(await dial_tcp(asyncio.Protocol, "cluster.test", 7))
    assert reached == {("10.0.0.2", 7)}
    with pytest.raises(ConnectionRefusedError):
        await dial_tcp(asyncio.Protocol, "::3", 7)
