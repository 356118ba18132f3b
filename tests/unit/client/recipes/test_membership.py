import asyncio

import pytest

from coordsvc_client import BadRequest, NodeExists, QuotaExceeded, TooLarge
from coordsvc_client.wire import codes, ops
from tests.unit.client.fakecluster import FakeCluster
from tests.unit.client.virtual_loop import virtual


@virtual
async def test_members_come_and_go_and_everybody_sees_them():
    cluster = FakeCluster()
    async with await cluster.connect() as a, await cluster.connect() as b:
        groups = b.members("/web")
        assert await anext(groups) == ()
        async with a.join("/web", {"addr": "h:1"}) as me:
            (member,) = await anext(groups)
            assert (member.name, member.json()) == (me.name, {"addr": "h:1"})
            assert member.session == a.session
            await me.set("two")
            assert [m.text for m in await anext(groups)] == ["two"]
            async with b.join("/web", b"", name="fixed"):
                assert [m.name for m in await anext(groups)] == ["fixed", me.name]
            assert [m.name for m in await anext(groups)] == [me.name]
        assert await anext(groups) == ()
        await groups.aclose()


@virtual
async def test_a_member_comes_back_with_a_new_session():
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        async with c.join("/web", b"x", name="me"):
            first = c.session
            cluster.expire(first)
            cluster.drop()
            await asyncio.sleep(5)
            assert c.session != first
            assert cluster.tree["/web/me"][1][8] == c.session
        assert "/web/me" not in cluster.tree


@virtual
async def test_a_name_that_is_taken_is_refused():
    cluster = FakeCluster()
    async with await cluster.connect() as a, await cluster.connect() as b:
        async with a.join("/web", name="me"):
            with pytest.raises(NodeExists):
                async with b.join("/web", name="me"):
                    pytest.fail("two of one name")


@virtual
async def test_who_was_killed_and_comes_back_waits_for_the_end_of_his_session():
    cluster = FakeCluster()
    loop = asyncio.get_running_loop()
    async with await cluster.connect() as killed, await cluster.connect() as c:
        await killed.create("/web/me", b"old", ephemeral=True, parents=True)
        loop.call_later(9, cluster.expire, killed.session)
        began = loop.time()
        async with c.join("/web", b"new", name="me"):
            assert 9 <= loop.time() - began < 10
            assert cluster.tree["/web/me"][0] == b"new"


@virtual
async def test_of_two_who_wait_for_a_name_one_gets_it_and_the_other_hears_of_it():
    cluster = FakeCluster()
    loop = asyncio.get_running_loop()
    async with await cluster.connect() as killed:
        await killed.create("/web/me", ephemeral=True, parents=True)
        loop.call_later(5, cluster.expire, killed.session)
        async with await cluster.connect() as a, await cluster.connect() as b:
            began, both = loop.time(), [c.join("/web", name="me") for c in (a, b)]
            joined = await asyncio.gather(
                *(member.__aenter__() for member in both), return_exceptions=True
            )
            assert sorted(type(each).__name__ for each in joined) == ["Membership", "NodeExists"]
            assert loop.time() - began < 6


@virtual
async def test_a_name_that_nobody_will_give_back_is_refused_at_once():
    cluster = FakeCluster()
    loop = asyncio.get_running_loop()
    async with await cluster.connect() as c, c.join("/web", name="me"):
        await c.create("/web/kept")
        began = loop.time()
        for name in ("me", "kept"):  # of this very client, and of nobody
            with pytest.raises(NodeExists):
                await c.join("/web", name=name).__aenter__()
        assert loop.time() - began < 1


@virtual
async def test_who_gives_up_joining_is_no_member_afterwards():
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        answer_the_first_create_late(cluster, 3)
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(1), c.join("/web"):
                pytest.fail("it was not answered yet")
        await asyncio.sleep(10)
        assert [path for path in cluster.tree if path.startswith("/web/")] == []


@virtual
async def test_who_leaves_while_coming_back_is_no_member_afterwards():
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        async with c.join("/web"):
            answer_the_first_create_late(cluster, 3)
            cluster.expire(c.session)
            cluster.drop()
            await asyncio.sleep(1)
        await asyncio.sleep(10)
        assert [path for path in cluster.tree if path.startswith("/web/")] == []


def is_a_set(request):
    return request[0] == ops.TXN and request[4][0][0] == ops.SET


def answer_the_first_create_late(cluster, delay, answer=None):
    asked = []

    def intercept(pipe, request):
        if request[0] != ops.CREATE or asked:
            return False
        asked.append(request)
        asyncio.get_running_loop().call_later(delay, answer or cluster.answer, pipe, request)
        return True

    cluster.intercept = intercept


@virtual
async def test_who_could_not_join_in_time_may_try_again_under_the_same_name():
    cluster = FakeCluster()
    async with await cluster.connect(timeout=2.0) as c:
        answer_the_first_create_late(cluster, 3)
        with pytest.raises(TimeoutError):
            async with c.join("/web", name="me"):
                pytest.fail("it was not answered yet")
        await asyncio.sleep(10)
        assert "/web/me" not in cluster.tree
        async with c.join("/web", name="me"):
            assert "/web/me" in cluster.tree


@virtual
async def test_who_could_not_join_during_an_outage_is_not_in_his_own_way_after_it():
    cluster, changes = FakeCluster(), []
    loop = asyncio.get_running_loop()

    def let_reads_overtake(pipe, request):
        if request[0] not in ops.MUTATIONS:
            return False
        changes.append((pipe, request))
        loop.call_later(0.01, lambda: cluster.answer(*changes.pop(0)))
        return True

    async with await cluster.connect(timeout=2.0, timeout_ms=90_000) as c:
        cluster.intercept = let_reads_overtake
        cluster.down.add("n1")
        cluster.drop()
        with pytest.raises(TimeoutError):
            await c.join("/web", name="me").__aenter__()
        loop.call_later(1, cluster.down.clear)
        async with c.join("/web", name="me"):
            await asyncio.sleep(1)
            assert "/web/me" in cluster.tree


@virtual
async def test_a_member_comes_back_although_the_answer_to_that_comes_late():
    cluster = FakeCluster()
    async with await cluster.connect(timeout=2.0) as c:
        async with c.join("/web", b"old", name="me") as me:
            answer_the_first_create_late(cluster, 2.2)
            cluster.expire(c.session)
            cluster.drop()
            await asyncio.sleep(10)
            await me.set(b"new")
            assert cluster.tree["/web/me"][0] == b"new"
        assert "/web/me" not in cluster.tree


@pytest.mark.parametrize("cancelled", [False, True])
@virtual
async def test_who_leaves_during_an_outage_is_no_member_after_it(cancelled):
    cluster = FakeCluster()
    async with await cluster.connect(timeout=2.0, timeout_ms=90_000) as c:

        async def work():
            async with c.join("/web", name="me"):
                cluster.down.add("n1")
                cluster.drop()

        working = asyncio.ensure_future(work())
        await asyncio.sleep(1)
        if cancelled:
            working.cancel()
        await asyncio.wait({working})
        assert working.cancelled() == cancelled
        cluster.down.clear()
        await asyncio.sleep(10)
        assert "/web/me" not in cluster.tree


@pytest.mark.parametrize("turns", range(5))
@virtual
async def test_who_is_cancelled_while_leaving_is_cancelled(turns):
    cluster, leaving = FakeCluster(), asyncio.Event()
    async with await cluster.connect() as c:

        async def work():
            async with c.join("/web"):
                await leaving.wait()
            await asyncio.sleep(1_000)

        working = asyncio.ensure_future(work())
        await asyncio.sleep(1)
        leaving.set()
        for _ in range(turns):
            await asyncio.sleep(0)
        working.cancel()
        with pytest.raises(asyncio.CancelledError):
            await asyncio.wait_for(working, 100)


@virtual
async def test_what_is_announced_while_the_session_ends_is_announced_in_the_next():
    cluster = FakeCluster()
    async with await cluster.connect() as c, c.join("/web", b"old", name="me") as me:

        def end_the_session(_pipe, request):
            if is_a_set(request):
                cluster.expire(c.session)

        cluster.intercept = end_the_session
        await me.set(b"new")
        await asyncio.sleep(10)
        assert cluster.tree["/web/me"][0] == b"new"


@virtual
async def test_a_member_comes_back_once_although_the_connection_breaks_meanwhile():
    cluster = FakeCluster(("n1", "n2"))
    async with await cluster.connect() as c, c.join("/web"):
        answer_the_first_create_late(cluster, 5)
        cluster.expire(c.session)
        cluster.drop()
        await asyncio.sleep(1)
        cluster.drop()
        await asyncio.sleep(10)
        assert len([path for path in cluster.tree if path.startswith("/web/")]) == 1


@virtual
async def test_a_name_that_would_be_below_the_group_or_none_is_refused():
    """A member named `10.0.0.1/24` was there, and nobody saw it."""
    async with await FakeCluster().connect() as c:
        for name in ("a/b", ""):
            with pytest.raises(BadRequest, match="without a slash"):
                c.join("/web", name=name)


@virtual
async def test_who_gives_up_joining_while_he_announces_something_else_is_no_member_afterwards():
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        answer_the_first_create_late(cluster, 1)
        me = c.join("/web", b"old")
        joining = asyncio.ensure_future(me.__aenter__())
        await asyncio.sleep(0.5)
        await me.set(b"new")
        cluster.intercept = lambda _pipe, request: is_a_set(request)
        await asyncio.sleep(1)
        joining.cancel()
        with pytest.raises(asyncio.CancelledError):
            await joining
        await asyncio.sleep(1)
        assert [path for path in cluster.tree if path.startswith("/web/")] == []


@pytest.mark.parametrize("away", [False, True])
@virtual
async def test_data_that_is_too_large_does_not_keep_a_member_from_coming_back(away):
    cluster, reported = FakeCluster(), []
    asyncio.get_running_loop().set_exception_handler(lambda _, what: reported.append(what))
    async with await cluster.connect() as c, c.join("/web", b"first", name="me") as me:
        await me.set(b"fits")
        if not away:
            with pytest.raises(TooLarge):
                await me.set(bytes(5_000_000))
        cluster.expire(c.session)
        cluster.drop()
        if away:
            cluster.intercept = lambda _pipe, request: request[0] == ops.CREATE
            await asyncio.sleep(1)
            await me.set(bytes(5_000_000))
            cluster.intercept = None
            cluster.drop()
        await asyncio.sleep(5)
        assert cluster.tree["/web/me"][0] == b"fits"
        assert len(reported) == away


@virtual
async def test_nor_does_it_when_it_was_set_before_the_member_was_announced():
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        me = c.join("/web", b"first", name="me")
        await me.set(bytes(5_000_000))
        with pytest.raises(TooLarge):
            await me.__aenter__()
        async with me:
            assert cluster.tree["/web/me"][0] == b"first"
        await me.set(b"second")
        async with me:
            with pytest.raises(TooLarge):
                await me.set(bytes(5_000_000))
            cluster.expire(c.session)
            cluster.drop()
            await asyncio.sleep(5)
            assert cluster.tree["/web/me"][0] == b"second"


@virtual
async def test_nor_does_what_a_quota_has_refused():
    cluster = FakeCluster()
    cluster.do_set = lambda *_request: (codes.QUOTA_EXCEEDED, "")
    async with await cluster.connect() as c, c.join("/web", b"fits", name="me") as me:
        with pytest.raises(QuotaExceeded):
            await me.set(b"too much")
        cluster.expire(c.session)
        cluster.drop()
        await asyncio.sleep(5)
        assert cluster.tree["/web/me"][0] == b"fits"


@virtual
async def test_who_comes_again_and_is_refused_leaves_alone_who_has_the_name_now():
    cluster = FakeCluster()
    async with await cluster.connect() as a, await cluster.connect() as b:
        async with a.join("/web", name="me") as me:
            pass
        async with b.join("/web", b"b", name="me"):
            with pytest.raises(NodeExists):
                await me.__aenter__()
            await me.set(b"a")
            await asyncio.sleep(10)
            assert (me.name, cluster.tree["/web/me"][0]) == ("me", b"b")


@virtual
async def test_a_membership_is_not_entered_twice_at_a_time():
    async with await FakeCluster().connect() as c, c.join("/web") as me:
        with pytest.raises(RuntimeError, match="not left"):
            await me.__aenter__()
        assert await c.children("/web") == [me.name]


@pytest.mark.parametrize("outage", [False, True])
@virtual
async def test_what_is_announced_while_coming_back_is_the_latest(outage):
    cluster, loop = FakeCluster(), asyncio.get_running_loop()

    def answer(pipe, request):
        cluster.answer(pipe, request)
        if outage:
            cluster.down.add("n1")
            loop.call_soon(cluster.drop)
            loop.call_later(6, cluster.down.clear)

    async with await cluster.connect() as c, c.join("/web", b"old", name="me") as me:
        answer_the_first_create_late(cluster, 2, answer)
        cluster.expire(c.session)
        cluster.drop()
        await asyncio.sleep(1)
        await me.set(b"new")
        await asyncio.sleep(10)
        assert cluster.tree["/web/me"][0] == b"new"


@virtual
async def test_who_finds_his_name_taken_says_so_once_and_comes_back_when_it_is_free():
    cluster, reported = FakeCluster(), []
    asyncio.get_running_loop().set_exception_handler(lambda _, what: reported.append(what))
    async with await cluster.connect() as a, await cluster.connect() as b:
        async with a.join("/web", b"a", name="me"):
            for times in (1, 2):
                cluster.expire(a.session)
                async with b.join("/web", b"b", name="me"):
                    await asyncio.sleep(100)
                await asyncio.sleep(5)
                assert [type(each["exception"]) for each in reported] == [NodeExists] * times
                assert cluster.tree["/web/me"][0] == b"a"


@virtual
async def test_a_member_whose_node_was_deleted_leaves_alone_who_has_its_name_now():
    cluster = FakeCluster()
    async with await cluster.connect() as a, await cluster.connect() as b:
        async with a.join("/web", b"a", name="me") as me:
            await b.delete("/web/me")
            await me.set(b"into the void")
            await b.join("/web", b"b", name="me").__aenter__()
            await me.set(b"still a")
            assert cluster.tree["/web/me"][0] == b"b"
        await asyncio.sleep(10)
        assert cluster.tree["/web/me"][0] == b"b"


@virtual
async def test_a_node_that_somebody_else_has_set_is_still_the_members():
    cluster = FakeCluster()
    async with await cluster.connect(chroot="/app") as c:
        async with c.join("/web", b"a", name="me") as me:
            await c.set("/web/me", b"by hand")
            await me.set(b"b")
            assert cluster.tree["/app/web/me"][0] == b"b"
            await c.set("/web/me", b"by hand")
        assert "/app/web/me" not in cluster.tree


@virtual
async def test_what_is_announced_at_once_takes_one_write_each_and_the_last_stays():
    cluster = FakeCluster()
    async with await cluster.connect() as c, c.join("/web", name="me") as me:
        before = len(cluster.applied)
        await asyncio.gather(*(me.set(str(number)) for number in range(20)))
        assert (cluster.tree["/web/me"][0], len(cluster.applied) - before) == (b"19", 20)


@virtual
async def test_an_announcement_that_is_refused_raises_what_a_plain_write_would():
    cluster = FakeCluster()
    async with await cluster.connect() as c, c.join("/web") as me:
        cluster.do_set = lambda *_: (codes.QUOTA_EXCEEDED, None)
        with pytest.raises(QuotaExceeded, match="/web/"):
            await me.set(b"more")


@virtual
async def test_who_leaves_while_he_announces_something_else_has_left():
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        async with c.join("/web", name="me") as me:
            setting = asyncio.ensure_future(me.set(b"under way"))
            await asyncio.sleep(0)
        await setting
        assert "/web/me" not in cluster.tree
        before = len(cluster.applied)
        await me.set(b"for the next time")
        assert len(cluster.applied) == before


@virtual
async def test_a_cluster_that_does_not_know_the_condition_yet_is_asked_without_it():
    cluster = FakeCluster()
    cluster.do_txn = lambda *_: (codes.MALFORMED, "an operation that has no place there")
    async with await cluster.connect(chroot="/app") as c:
        async with c.join("/web", name="me") as me:
            await me.set(b"new")
            assert cluster.tree["/app/web/me"][0] == b"new"
        assert "/app/web/me" not in cluster.tree


@virtual
async def test_such_a_cluster_does_not_get_the_delete_after_the_next_create():
    cluster = FakeCluster()
    cluster.do_txn = lambda *_: (codes.MALFORMED, "an operation that has no place there")
    async with await cluster.connect(timeout=2.0, timeout_ms=90_000) as c:
        async with c.join("/web", name="me"):
            await c.delete("/web/me")
            cluster.down.add("n1")
            cluster.drop()
        cluster.down.clear()
        async with c.join("/web", name="me"):
            await asyncio.sleep(1)
            assert "/web/me" in cluster.tree
