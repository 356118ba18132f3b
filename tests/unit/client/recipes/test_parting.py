import asyncio

from coordsvc_client.recipes.parting import leave, take_back, take_back_own, take_back_unchanged
from tests.unit.client.fakecluster import FakeCluster
from tests.unit.client.virtual_loop import virtual


@virtual
async def test_an_announcement_is_taken_back_after_an_outage_of_any_length():
    cluster = FakeCluster()
    loop = asyncio.get_running_loop()
    async with await cluster.connect(timeout=2.0, timeout_ms=90_000, chroot="/app") as c:
        node = await c.create("/me", ephemeral=True, parents=True)
        cluster.down.add("n1")
        cluster.drop()
        began = loop.time()
        await leave(c, node)
        assert 2 <= loop.time() - began < 3, "no longer than any call"
        await asyncio.sleep(30)
        cluster.down.clear()
        await asyncio.sleep(10)
        assert "/app/me" not in cluster.tree


@virtual
async def test_a_guard_keeps_what_is_no_longer_ours():
    cluster = FakeCluster()
    async with await cluster.connect(chroot="/app") as c:
        await c.create("/l/leader", parents=True)
        async with c.lock("/l") as before:
            pass
        async with c.lock("/l") as held:
            take_back(c, "/l/leader", guard=before)
            assert await c.exists("/l/leader")
            take_back(c, "/l/leader", guard=held)
            assert await c.exists("/l/leader") is None


@virtual
async def test_with_a_closed_client_there_is_nothing_to_take_back():
    cluster = FakeCluster()
    c = await cluster.connect()
    node = await c.create("/me")
    await c.close()
    async with asyncio.timeout(0.1):
        await leave(c, node)
    take_back_own(c, node)
    assert not c.link.conversation.requests.open


@virtual
async def test_a_node_that_was_made_anew_is_not_taken_back():
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        old = await c.create("/a")
        await c.delete("/a")
        new = await c.create("/a")
        take_back_unchanged(c, old)
        await asyncio.sleep(1)
        assert "/a" in cluster.tree
        take_back_unchanged(c, new)
        await asyncio.sleep(1)
        assert "/a" not in cluster.tree


@virtual
async def test_an_own_node_is_taken_back_by_one_request_although_it_was_set():
    cluster = FakeCluster()
    async with await cluster.connect(chroot="/app") as c:
        node = await c.create("/me", parents=True)
        await c.set("/me", b"since")
        take_back_own(c, node)
        await c.create("/me", b"the next")
        await leave(c, node)
        assert cluster.tree["/app/me"][0] == b"the next"
