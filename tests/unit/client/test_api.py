import asyncio

import pytest

import coordsvc_client
from coordsvc_client import connect
from coordsvc_client.wire import ops


async def test_connect_can_be_awaited_or_entered(server, monkeypatch):
    monkeypatch.setenv("COORDSVC_ENDPOINTS", f"coord://{server.endpoint}?name=env&timeout=3")
    async with connect() as c:
        assert c.timeout_ms == 3_000
    client = await connect(server.endpoint, name="direct")
    await client.close()
    assert [hello[7] for hello in server.hellos] == ["env", "direct"]


async def test_without_an_address_the_cluster_of_coordsvc_dev_is_meant(monkeypatch):
    for variable in (None, "", "h:7"):
        if variable is None:
            monkeypatch.delenv("COORDSVC_ENDPOINTS", raising=False)
        else:
            monkeypatch.setenv("COORDSVC_ENDPOINTS", variable)
        expected = variable or "127.0.0.1:2181,127.0.0.1:2182,127.0.0.1:2183"
        assert ",".join(map(str, connect()._target.addresses)) == expected


def test_every_public_name_can_be_had_and_no_other():
    for name in coordsvc_client.__all__:
        assert getattr(coordsvc_client, name) is not None
    with pytest.raises(AttributeError):
        getattr(coordsvc_client, "nothing")  # noqa: B009


@pytest.mark.parametrize("seconds", ["inf", "nan"])
async def test_a_time_without_end_is_refused_before_anything_is_connected(server, seconds):
    with pytest.raises(ValueError, match="number of seconds"):
        await connect(server.endpoint, timeout=float(seconds))
    with pytest.raises(ValueError, match="number of seconds"):
        await connect(f"{server.endpoint}?timeout={seconds}")
    await asyncio.sleep(0.1)
    assert server.hellos == [], "nobody could close such a client"


async def test_the_error_of_a_callback_is_reported_and_costs_no_connection(server):
    """asyncio takes what comes out of a protocol for the connection's end, and hides an OSError."""
    loop = asyncio.get_running_loop()
    reported = loop.create_future()
    loop.set_exception_handler(lambda _, context: reported.set_result(context["exception"]))

    def wrong(*_):
        raise FileNotFoundError

    async with connect(server.endpoint) as client:
        connection = client.link.connection
        client.submit(ops.PING, (), wrong)
        assert type(await asyncio.wait_for(reported, 10)) is FileNotFoundError
        await client.request(ops.PING, ())
        assert client.link.connection is connection


def test_a_client_of_another_event_loop_says_so_where_one_would_wait_for_ever(server):
    async def use(client):
        async with asyncio.timeout(2):
            with pytest.raises(RuntimeError, match="another event loop"):
                await client.lock("/l").__aenter__()
            with pytest.raises(RuntimeError, match="another event loop"):
                await anext(client.watch("/"))
            for end in (client.close, client.abort):
                with pytest.raises(RuntimeError, match="another event loop"):
                    await end()
            with pytest.raises(RuntimeError, match="different loop"):
                await client.put("/a", b"")
            assert not client.link.conversation.requests.open, "it would be done all the same"

    with asyncio.Runner() as first:
        client = first.run(connect(server.endpoint)._connect())
        with asyncio.Runner() as second:
            second.run(use(client))
        first.run(client.close())
