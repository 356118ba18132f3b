import asyncio
import itertools
import sys
from unittest.mock import Mock

import pytest

from coordsvc_client import (
    State,
    Timeout,
    route,
)
from coordsvc_client.wire import codes, ops
from coordsvc_client.wire.framing import encode_frame
from tests.unit.client.fakecluster import FakeCluster, Pipe
from tests.unit.client.virtual_loop import virtual


@virtual
async def test_an_address_that_cannot_even_be_asked_for_is_passed_over():
    cluster = FakeCluster(("n1", "n2"))
    dial = cluster.dial

    async def choosy(factory, host, port):
        if host == "n1":
            raise UnicodeError("encoding with 'idna' codec failed (label empty or too long)")
        return await dial(factory, host, port)

    cluster.dial = choosy
    c = await cluster.connect()
    assert c.address.host == "n2"
    await c.close()


@virtual
async def test_a_program_whose_loop_is_held_again_and_again_gets_its_connection():
    cluster, loop = FakeCluster(), asyncio.get_running_loop()
    dial = cluster.dial

    async def in_long_turns(factory, host, port):
        for _ in range(4):
            loop.jumping.now += 0.5
            await asyncio.sleep(0)
        await asyncio.sleep(0)
        return await dial(factory, host, port)

    cluster.dial = in_long_turns
    c = await cluster.connect(timeout=60)
    await c.close()


@virtual
async def test_servers_that_agree_on_keys_with_many_are_given_time():
    cluster = FakeCluster(("n1", "n2"))
    dial, attempts = cluster.dial, []

    async def busy(factory, host, port):
        attempts.append(host)
        await asyncio.sleep(5)
        return await dial(factory, host, port)

    cluster.dial = busy
    with pytest.raises(ConnectionError):
        await cluster.connect(timeout=60.0)
    attempts.clear()
    async with await cluster.connect(timeout=60.0, connect_s_max=route.SECURE_CONNECT_S_MAX):
        assert attempts == ["n1", "n2", "n1", "n2", "n1"]


@virtual
async def test_a_machine_that_is_down_keeps_nobody_waiting_for_long():
    cluster = FakeCluster(("n1", "n2"))
    dial = cluster.dial

    async def silent(factory, host, port):
        await asyncio.sleep(60 if host == "n1" else 0)
        return await dial(factory, host, port)

    cluster.dial = silent
    began = asyncio.get_running_loop().time()
    async with await cluster.connect():
        assert asyncio.get_running_loop().time() - began == pytest.approx(0.5, abs=0.1)


@virtual
async def test_who_cannot_connect_is_told_why():
    cluster = FakeCluster()
    cluster.down.add("n1")
    with pytest.raises(ConnectionError, match=r"timed out: no server has .*; n1:2181: n1"):
        await cluster.connect(timeout=3.0)
    cluster.down.clear()
    cluster.refuse_hello = codes.NO_QUORUM
    with pytest.raises(ConnectionError, match="n1:2181: "):
        await cluster.connect(timeout=3.0)


@virtual
async def test_who_waits_in_vain_is_told_what_happened_last_and_not_long_ago():
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        cluster.down.add("n1")
        cluster.drop()
        await asyncio.sleep(0.1)
        cluster.down.clear()
        await c.ready()
        cluster.frozen.add("n1")
        cluster.drop()
        with pytest.raises(Timeout, match=r"0.1 s; n1:2181: the connection has ended$"):
            await c.get("/", timeout=0.1)


@virtual
@pytest.mark.parametrize("trouble", ["it is full", "its address leads to a follower"])
async def test_a_leader_that_does_not_let_the_client_in_is_tried_seldom(trouble):
    cluster = FakeCluster(("n1", "n2"))
    cluster.leader, cluster.bytes_per_s = "n2", 100_000
    greet = cluster.greet
    if trouble == "it is full":
        cluster.greet = lambda pipe, hello: (
            greet(pipe, hello) if pipe.node == "n1" else pipe.close()
        )
    else:
        cluster.addresses["n2"] = cluster.addresses["n1"]
    async with await cluster.connect(prefer_leader=True) as c:
        await asyncio.sleep(1)
        states = []
        c.on_state(states.append)
        await asyncio.sleep(59)
        assert states.count(State.SUSPENDED) == 3
        assert c.address.host == "n1"


@virtual
async def test_one_that_did_let_it_in_is_gone_back_to_without_a_pause():
    cluster = FakeCluster(("n1", "n2"))
    cluster.leader = "n2"
    async with await cluster.connect(prefer_leader=True) as c:
        await asyncio.sleep(0.1)
        cluster.down.add("n2")
        cluster.frozen.add("n1")  # it finds n1, whose welcome comes when n2 is back
        cluster.drop()
        await asyncio.sleep(0.2)
        cluster.down.clear()
        cluster.greet(cluster.pipes[0], cluster.hellos[-1])
        cluster.frozen.clear()
        await asyncio.sleep(2)
        assert c.address.host == "n2"


@virtual
async def test_beside_a_silent_server_another_says_the_session_is_over_and_closes(
    monkeypatch,
):
    def goodbye(pipe, code, text=""):
        pipe.protocol.data_received(encode_frame([[ops.GOODBYE, code, text]]))
        pipe.close()

    monkeypatch.setattr(Pipe, "goodbye", goodbye)
    cluster = FakeCluster(("n1", "n2"))
    async with await cluster.connect() as c:
        over = c.session
        cluster.frozen.add("n1")
        cluster.expire(over)
        await asyncio.sleep(30)
        assert (c.state, c.address.host) == (State.CONNECTED, "n2")
        assert c.session != over


@virtual
async def test_a_move_that_fails_without_waiting_is_tried_again():
    if sys.version_info >= (3, 12):  # then its task ends before anybody has it
        asyncio.get_running_loop().set_task_factory(asyncio.eager_task_factory)
    cluster = FakeCluster(("n1", "n2"))
    cluster.leader = "n2"
    cluster.down.add("n2")
    async with await cluster.connect(prefer_leader=True) as c:
        await asyncio.sleep(1)
        cluster.down.clear()
        await asyncio.sleep(60)
        assert c.address.host == "n2"


@virtual
async def test_a_connection_that_is_given_up_just_as_it_is_made_is_aborted():
    """Or uvloop's TLS goes on to write to a socket that is closed, and logs a fatal error."""
    cluster, transport = FakeCluster(("n1", "n2")), Mock(abort=Mock(return_value=None))
    dial, attempts = cluster.dial, itertools.count()

    async def too_late(factory, host, port):
        if next(attempts) == 0:
            factory().connection_made(transport)
            await asyncio.sleep(60)
        return await dial(factory, host, port)

    cluster.dial = too_late
    async with await cluster.connect():
        transport.abort.assert_called_once()
