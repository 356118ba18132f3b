import asyncio
import contextlib

import pytest

from coordsvc_client import Leader, LockLost, LockNotAcquired
from coordsvc_client.wire import codes, ops
from tests.unit.client.fakecluster import FakeCluster
from tests.unit.client.virtual_loop import virtual


@virtual
async def test_one_leads_at_a_time_and_everybody_sees_who():
    cluster = FakeCluster()
    async with (
        await cluster.connect() as a,
        await cluster.connect() as b,
        await cluster.connect() as watcher,
    ):
        seen = []

        async def observe():
            async for leader in watcher.election("/e").observe():
                seen.append(leader)

        observing = asyncio.create_task(observe())
        await asyncio.sleep(1)
        terms = []
        async with a.election("/e", value=b"A").campaign() as term:
            terms.append(Leader(b"A", term.token))
            with pytest.raises(LockNotAcquired):
                async with b.election("/e", value=b"B").campaign(wait=1):
                    pytest.fail("two leaders")
            assert await b.election("/e").leader() == terms[0]
        assert await b.election("/e").leader() is None
        await asyncio.sleep(1)
        async with b.election("/e", value=b"B").campaign() as term:
            terms.append(Leader(b"B", term.token))
            await asyncio.sleep(1)
        await asyncio.sleep(1)
        assert seen == [None, terms[0], None, terms[1], None]
        assert terms[0].token < terms[1].token
        observing.cancel()


@virtual
async def test_a_leader_that_lost_its_session_is_stopped_and_another_one_announces_itself():
    cluster = FakeCluster()
    async with await cluster.connect() as a, await cluster.connect() as b:
        with pytest.raises(LockLost):
            async with a.election("/e", value=b"A").campaign():
                cluster.expire(a.session)
                await asyncio.sleep(1_000)
        async with b.election("/e", value=b"B").campaign():
            assert (await b.election("/e").leader()).text == "B"


@virtual
async def test_the_announcement_of_a_leader_whose_lock_was_broken_gives_way():
    cluster = FakeCluster()
    async with await cluster.connect() as a, await cluster.connect() as b:
        with pytest.raises(LockLost):
            async with a.election("/e", value=b"A").campaign():
                await b.break_lock("/e", note="")
                async with b.election("/e", value=b"B").campaign():
                    assert (await b.election("/e").leader()).value == b"B"
                await asyncio.sleep(1_000)


@pytest.mark.parametrize("turns", range(0, 20, 2))
@virtual
async def test_a_candidate_that_gives_up_leaves_no_announcement(turns):
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        await c.create("/e")
        campaigning = asyncio.ensure_future(c.election("/e", value=b"A").campaign().__aenter__())
        for _ in range(turns):
            await asyncio.sleep(0)
        if campaigning.cancel():
            with pytest.raises(asyncio.CancelledError):
                await campaigning
            await asyncio.sleep(1)
            assert "/e/leader" not in cluster.tree
            assert not cluster.locks.get("/e")


@pytest.mark.parametrize("turns", range(4))
@virtual
async def test_a_leader_that_resigns_loses_the_lock_and_is_cancelled_is_cancelled(turns):
    cluster, resigning = FakeCluster(), asyncio.Event()
    async with await cluster.connect() as c:

        async def work():
            with contextlib.suppress(LockLost):
                async with c.election("/e").campaign():
                    await resigning.wait()
            await asyncio.sleep(1_000)

        working = asyncio.ensure_future(work())
        await asyncio.sleep(1)
        resigning.set()
        cluster.tell_lock("/e", cluster.locks.pop("/e")[0], ops.GONE)
        for _ in range(turns):
            await asyncio.sleep(0)
        working.cancel()
        with pytest.raises(asyncio.CancelledError):
            await asyncio.wait_for(working, 100)


@virtual
async def test_a_leader_that_outlives_its_lease_in_an_outage_leaves_no_announcement():
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        with pytest.raises(LockLost):
            async with c.election("/e", value=b"A").campaign():
                cluster.down.add("n1")
                cluster.drop()
                asyncio.get_running_loop().call_later(20, cluster.down.clear)
                await asyncio.sleep(1_000)
        await asyncio.sleep(20)
        assert c.session in cluster.sessions
        assert "/e/leader" not in cluster.tree


@virtual
async def test_who_observes_sees_the_next_leader_through_an_outage():
    cluster = FakeCluster()
    async with (
        await cluster.connect(timeout_ms=90_000) as a,
        await cluster.connect(timeout=2.0) as watcher,
    ):

        def fail(_pipe, request):
            if request[0] == ops.LOCK_GET:
                cluster.intercept = None
                cluster.down.add("n1")
                cluster.drop()
                asyncio.get_running_loop().call_later(5, cluster.down.clear)

        async with a.election("/e", value=b"A").campaign():
            cluster.intercept = fail
            async with asyncio.timeout(60):
                assert (await anext(watcher.election("/e").observe())).text == "A"


@virtual
async def test_who_observes_goes_on_when_the_election_itself_has_gone():
    cluster = FakeCluster()
    async with await cluster.connect() as a, await cluster.connect() as watcher:
        terms = iter([b"A", b"B"])

        async def lead():
            async with a.election("/e", value=next(terms)).campaign():
                await asyncio.sleep(60)

        def remove(pipe, request):
            if request[0] == ops.LOCK_GET:
                cluster.intercept = None
                pipe.send([request[1], codes.NO_NODE, cluster.revision, None])
                return True
            return False

        leading = asyncio.ensure_future(lead())
        await asyncio.sleep(1)
        cluster.intercept = remove
        leaders = watcher.election("/e").observe()
        assert await anext(leaders) is None
        await leading
        leading = asyncio.ensure_future(lead())
        assert (await anext(leaders)).text == "B"
        await leading


@pytest.mark.parametrize("resigns_unaware", [False, True])
@virtual
async def test_observers_hear_that_nobody_leads_when_the_lock_was_broken(resigns_unaware):
    cluster = FakeCluster()
    async with await cluster.connect() as a, await cluster.connect() as b:
        held = await a.election("/e", value=b"A").win()
        async with contextlib.aclosing(b.election("/e").observe()) as leaders:
            assert await anext(leaders) == Leader(b"A", held.token)
            if resigns_unaware:
                cluster.do_break(b.session, "/e", "")
                await held.release()
            else:
                await b.break_lock("/e", note="")
            async with asyncio.timeout(60):
                assert await anext(leaders) is None


@virtual
async def test_who_has_lost_it_before_it_was_announced_has_not_won():
    cluster = FakeCluster()

    def fail_for_longer_than_the_lease(_pipe, request):
        if request[0] != ops.CREATE or "/e/leader" not in request:
            return False
        cluster.intercept = None
        cluster.down.add("n1")
        cluster.drop()
        asyncio.get_running_loop().call_later(3, cluster.down.clear)
        return True

    async with await cluster.connect(timeout_ms=2_000, timeout=10) as c:
        cluster.intercept = fail_for_longer_than_the_lease
        with pytest.raises(LockLost):
            await c.election("/e").win()
        await asyncio.sleep(1)
        assert (cluster.locks["/e"], "/e/leader" in cluster.tree) == ([], False)


@virtual
async def test_the_value_of_one_term_is_not_shown_with_the_token_of_the_next(monkeypatch):
    cluster = FakeCluster()
    async with await cluster.connect() as a, await cluster.connect() as b:
        first, lock_info = await a.election("/e", value="first").win(), b.lock_info

        async def after_another_election(path):
            await first.release()
            await a.election("/e", value="second").win()
            return await lock_info(path)

        monkeypatch.setattr(b, "lock_info", after_another_election)
        assert await b.election("/e").leader() is None


@virtual
async def test_nor_does_one_stay_announced_whose_lock_was_broken_before_it_heard_of_that():
    cluster = FakeCluster()

    def break_before_the_answer(pipe, request):
        if request[0] != ops.CREATE or "/e/leader" not in request:
            return False
        answer = cluster.mutate(pipe.session, request)
        cluster.do_break(0, "/e", "")
        asyncio.get_running_loop().call_later(1, pipe.send, answer)
        return True

    async with await cluster.connect() as c:
        cluster.intercept = break_before_the_answer
        with pytest.raises(LockLost):
            await c.election("/e", value=b"A").campaign().__aenter__()
        assert "/e/leader" in cluster.tree
        await asyncio.sleep(2)
        assert "/e/leader" not in cluster.tree
