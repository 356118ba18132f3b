"""A move to the new leader while the old one, which stops, ends the connection."""

import asyncio

import pytest

from coordsvc_client.route import FIRST_CONNECT_S
from coordsvc_client.wire import codes, ops
from tests.unit.client.fakecluster import FakeCluster
from tests.unit.client.virtual_loop import virtual


def hand_over(cluster, *, dial_s):
    """Have n3 lead, and take so long to be reached; return who is dialled from now on."""
    dial, dialled = cluster.dial, []

    async def slowly(factory, host, port):
        dialled.append(host)
        await asyncio.sleep(dial_s if host == "n3" else 0)
        return await dial(factory, host, port)

    cluster.leader = "n3"
    cluster.pipes[0].protocol._link._route._dial = slowly
    cluster.pipes[0].send([ops.LEADER, "n3", "n3:2181", 2])
    return dialled


@pytest.mark.parametrize("dial_s", [0.2, 0.0], ids=["while it dials", "while it awaits answers"])
@virtual
async def test_the_connection_that_was_begun_is_the_only_one(dial_s):
    cluster = FakeCluster(("n1", "n2", "n3"))
    cluster.intercept = lambda pipe, _request: pipe.node == "n1"
    async with await cluster.connect(prefer_leader=True) as c:
        asking = asyncio.ensure_future(c.create("/a"))
        await asyncio.sleep(0.01)
        dialled = hand_over(cluster, dial_s=dial_s)
        await asyncio.sleep(0.1)
        cluster.pipes[0].goodbye(codes.STOPPING)
        async with asyncio.timeout(0.2):
            await asking
        await asyncio.sleep(10)
        assert dialled == ["n3"]
        assert [pipe.node for pipe in cluster.pipes] == ["n3"]


@pytest.mark.parametrize(("timeout_ms", "wait_s"), [(10_000, FIRST_CONNECT_S), (1_000, 0.1)])
@virtual
async def test_a_leader_out_of_reach_costs_what_a_dead_address_does_or_a_tenth_of_the_session(
    timeout_ms, wait_s
):
    cluster = FakeCluster(("n1", "n2", "n3"))
    async with await cluster.connect(prefer_leader=True, timeout_ms=timeout_ms) as c:
        hand_over(cluster, dial_s=1.0)
        await asyncio.sleep(0.1)
        cluster.pipes[0].goodbye(codes.STOPPING)
        await asyncio.sleep(wait_s + 0.1)
        assert c.address.host == "n2"
        await asyncio.sleep(1)
        assert [pipe.node for pipe in cluster.pipes] == ["n2"]
        assert c.address.host == "n2", "the move was given up"


@virtual
async def test_closing_while_the_move_is_awaited_leaves_nothing_open():
    cluster = FakeCluster(("n1", "n2", "n3"))
    c = await cluster.connect(prefer_leader=True, session=False)
    hand_over(cluster, dial_s=0.3)
    await asyncio.sleep(0.1)
    cluster.drop()
    await asyncio.sleep(0.1)
    await c.close()
    await asyncio.sleep(1)
    assert cluster.pipes == []
