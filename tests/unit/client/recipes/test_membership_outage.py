"""Members that join, or have to come back, while no server can be reached."""

import asyncio

import pytest

from coordsvc_client import BadRequest, Closed, State, Timeout
from tests.unit.client.fakecluster import FakeCluster
from tests.unit.client.virtual_loop import virtual


async def cut_off(cluster):
    cluster.down.add("n1")
    cluster.drop()
    await asyncio.sleep(0.1)


@virtual
async def test_attempts_that_were_given_up_do_not_appear_as_members_afterwards():
    cluster = FakeCluster()
    async with await cluster.connect(timeout=1.0, timeout_ms=90_000) as c:
        await cut_off(cluster)
        for _ in range(5):
            with pytest.raises(Timeout):
                await c.join("/web").__aenter__()
        cluster.down.clear()
        await asyncio.sleep(10)
        assert await c.exists("/web") is None


@virtual
async def test_who_waits_to_join_learns_that_the_client_is_closed():
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        await cut_off(cluster)
        joining = asyncio.ensure_future(c.join("/web").__aenter__())
        waiting = asyncio.ensure_future(c.ready())
        await asyncio.sleep(1)
    for task in (joining, waiting):
        with pytest.raises(Closed):
            await task


@virtual
async def test_a_member_comes_back_although_the_program_has_cancelled_all_other_tasks():
    cluster, before = FakeCluster(), asyncio.all_tasks()
    async with await cluster.connect() as c, c.join("/web", name="me"):
        for task in asyncio.all_tasks() - before:
            task.cancel()
        cluster.expire(c.session)
        await cut_off(cluster)
        cluster.down.clear()
        await asyncio.sleep(10)
        assert (await c.get("/web/me")).owner == c.session


@virtual
async def test_who_could_never_join_is_told_so_without_a_server():
    cluster = FakeCluster()
    async with await cluster.connect(session=False) as c:
        await cut_off(cluster)
        with pytest.raises(BadRequest):
            await c.join("/web").__aenter__()


@pytest.mark.parametrize("name", ["me", None])
@pytest.mark.parametrize("turns", range(10))
@virtual
async def test_a_member_comes_back_once_although_its_task_is_cancelled_on_the_way(turns, name):
    cluster, before, is_back = FakeCluster(), asyncio.all_tasks(), asyncio.Event()
    async with await cluster.connect() as c:
        async with c.join("/web", b"old", name=name) as me:
            await cut_off(cluster)
            cluster.expire(c.session)
            c.on_state(lambda state: state is State.CONNECTED and is_back.set())
            cluster.down.clear()
            await is_back.wait()
            for _ in range(turns):
                await asyncio.sleep(0)
            for task in asyncio.all_tasks() - before:
                task.cancel()
            await asyncio.sleep(10)
            await me.set(b"new")
            group = [(node.name, node.data, node.owner) async for node in c.nodes("/web")]
            assert group == [(me.name, b"new", c.session)]
        assert await c.children("/web") == []


@virtual
async def test_what_was_set_on_the_way_back_is_announced_although_the_task_is_cancelled():
    cluster = FakeCluster()
    async with await cluster.connect() as c, c.join("/web", b"old", name="me") as me:
        create = me._create

        async def create_and_be_cancelled(path, data):
            await me.set(b"new")
            node = await create(path, data)
            await cut_off(cluster)
            me._keeper.cancel()
            return node

        me._create = create_and_be_cancelled
        cluster.expire(c.session)
        await asyncio.wait([me._keeper])
        cluster.down.clear()
        await asyncio.sleep(10)
        assert (await c.get("/web/me")).data == b"new"
