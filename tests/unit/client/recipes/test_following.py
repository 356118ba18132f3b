import asyncio

from coordsvc_client.inbox import QUEUE_MAX
from coordsvc_client.recipes.following import follow_children, read_children
from tests.unit.client.fakecluster import FakeCluster
from tests.unit.client.virtual_loop import virtual


@virtual
async def test_after_a_cut_in_the_history_everything_is_read_again():
    cluster = FakeCluster()
    async with await cluster.connect() as c, await cluster.connect() as writer:
        await writer.create("/g")
        groups = follow_children(c, "/g")
        assert await anext(groups) == {}
        following = asyncio.create_task(anext(groups))
        await asyncio.sleep(0.01)
        for pipe in list(cluster.pipes):
            if pipe.session == c.session:
                pipe.close()
        await writer.create("/g/a", b"1")
        cluster.compacted = cluster.revision + 1
        nodes = await following
        assert [node.data for node in nodes.values()] == [b"1"]
        await groups.aclose()


@virtual
async def test_grandchildren_are_not_children():
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        await c.create("/g/a", parents=True)
        groups = follow_children(c, "/g")
        assert list(await anext(groups)) == ["/g/a"]
        await c.create("/g/a/deep")
        await c.delete("/g/a")
        assert await anext(groups) == {}
        await groups.aclose()


@virtual
async def test_the_last_of_several_changes_in_one_transaction_counts():
    cluster = FakeCluster()
    async with await cluster.connect() as c, await cluster.connect() as writer:
        await writer.create("/g")
        groups = follow_children(c, "/g")
        assert await anext(groups) == {}
        await writer.txn().create("/g/a", b"new").set("/g/a", b"ready").commit()
        assert [node.data for node in (await anext(groups)).values()] == [b"ready"]
        await groups.aclose()


@virtual
async def test_a_caller_who_is_slower_than_the_history_is_told_only_of_changes():
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        await c.create("/g")
        groups = follow_children(c, "/g")
        assert await anext(groups) == {}
        cluster.compacted = cluster.revision + 1
        following = asyncio.create_task(anext(groups))
        await asyncio.sleep(1)
        await c.create("/g/a")
        assert list(await following) == ["/g/a"]
        await groups.aclose()


@virtual
async def test_what_came_and_went_before_the_listing_is_no_change(monkeypatch):
    async def read_late(client, path):
        await client.create("/g/brief", parents=True)
        await client.delete("/g/brief")
        return await read_children(client, path)

    monkeypatch.setattr("coordsvc_client.recipes.following.read_children", read_late)
    async with await FakeCluster().connect() as c:
        groups = follow_children(c, "/g")
        assert await anext(groups) == {}
        following = asyncio.create_task(anext(groups))
        await c.create("/g/a")
        assert list(await following) == ["/g/a"]
        await groups.aclose()


@virtual
async def test_a_caller_who_has_let_too_much_pile_up_is_not_shown_the_past():
    async with await FakeCluster().connect() as c:
        await c.create("/g")
        groups = follow_children(c, "/g")
        assert await anext(groups) == {}
        await asyncio.gather(*(c.put("/g/a", b"") for _ in range(QUEUE_MAX)))
        await c.delete("/g/a")
        assert await anext(groups) == {}
        await groups.aclose()
