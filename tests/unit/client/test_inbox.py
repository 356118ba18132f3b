"""A stream that calls a listener does what its iteration does."""

import asyncio

import pytest

from coordsvc_client import (
    BadRequest,
    Closed,
    EventKind,
    LockLost,
    State,
    WatchStream,
    inbox,
    precedence,
)
from coordsvc_client.wire import ops
from coordsvc_client.wire.framing import encode_frame
from tests.unit.client.fakecluster import FakeCluster
from tests.unit.client.virtual_loop import virtual


async def listening(events, listener):
    task = asyncio.ensure_future(events.each(listener))
    await asyncio.sleep(0.1)
    return task


def arrive(cluster, client, *paths):
    """Hand the client's only watch an event for each path, in one frame and at once."""
    (pipe,) = (pipe for pipe in cluster.pipes if pipe.session == client.session)
    (watch,) = pipe.watches
    messages = []
    for path in paths:
        cluster.revision += 1
        messages.append([ops.EVENT, watch, ops.CREATED, path, cluster.revision, None, None])
    pipe.protocol.data_received(encode_frame(messages))


@virtual
async def test_what_has_waited_comes_first_and_later_events_at_once():
    cluster, heard = FakeCluster(), []
    async with await cluster.connect() as c:
        async with c.watch("/", recursive=True) as events:
            arrive(cluster, c, "/a", "/b")
            task = await listening(events, lambda event: heard.append(event.path))
            arrive(cluster, c, "/c")
            assert heard == ["/a", "/b", "/c"]
        assert await task is None


@virtual
async def test_an_error_of_the_listener_is_the_callers_and_no_later_event_is_lost():
    cluster = FakeCluster()
    async with await cluster.connect() as c, c.watch("/", recursive=True) as events:
        task = await listening(events, lambda event: {"/a": 1}[event.path])
        arrive(cluster, c, "/a", "/b", "/c")
        with pytest.raises(KeyError, match="/b"):
            await task
        assert (events.pending(), (await anext(events)).path) == (1, "/c")


@virtual
async def test_who_is_cancelled_hears_no_more_from_that_moment():
    cluster, heard = FakeCluster(), []
    async with await cluster.connect() as c, c.watch("/", recursive=True) as events:
        task = await listening(events, heard.append)
        task.cancel()
        arrive(cluster, c, "/a")
        await asyncio.wait({task})
        assert (heard, (await anext(events)).path) == ([], "/a")


@virtual
async def test_the_holder_of_a_lock_hears_nothing_when_it_wakes_after_its_lease():
    cluster, heard = FakeCluster(), []
    loop = asyncio.get_running_loop()

    def wake_late():
        loop.jumping.now += 60
        arrive(cluster, c, "/a")

    async with await cluster.connect() as c, c.watch("/a") as events:
        loop.call_later(1, wake_late)
        with pytest.raises(LockLost):
            async with c.lock("/lock"):
                await events.each(heard.append)
        assert (heard, events.pending()) == ([], 1)


@virtual
async def test_nor_does_a_task_that_it_has_started_when_the_lock_is_broken():
    cluster, heard = FakeCluster(), []

    def break_it(held):
        (pipe,) = cluster.pipes
        request = cluster.locks["/lock"][0][1]
        gone = [ops.LOCK_EVENT, "/lock", request, ops.GONE, 0, cluster.revision]
        pipe.protocol.data_received(encode_frame([gone]))
        assert held.lost
        arrive(cluster, c, "/a")

    async def hold():
        async with c.lock("/lock") as held, asyncio.TaskGroup() as group:
            group.create_task(events.each(heard.append))
            asyncio.get_running_loop().call_later(1, break_it, held)

    async with await cluster.connect() as c, c.watch("/a") as events:
        with pytest.raises(LockLost):
            await hold()
        assert (heard, events.pending()) == ([], 1)
        await listening(events, heard.append)
        arrive(cluster, c, "/a")
        assert len(heard) == 2, "afterwards events come at once again"


async def iterate(events, listener):
    async for event in events:
        listener(event)


BOTH_WAYS = pytest.mark.parametrize("consume", [WatchStream.each, iterate])


@BOTH_WAYS
@pytest.mark.parametrize("depth", [1, 3])
@virtual
async def test_nor_one_that_wakes_with_it_before_the_cancellation_is_passed_on(consume, depth):
    cluster, heard = FakeCluster(), []
    loop = asyncio.get_running_loop()

    def wake_late():
        loop.jumping.now += 60
        arrive(cluster, c, "/a")

    async def start(depth):
        async with asyncio.TaskGroup() as group:
            group.create_task(start(depth - 1) if depth > 1 else consume(events, heard.append))

    async with await cluster.connect() as c, c.watch("/a") as events:
        loop.call_later(1.2, wake_late)
        with pytest.raises(LockLost):
            async with c.lock("/lock"):
                await start(depth)
        assert (heard, events.pending()) == ([], 1)


@BOTH_WAYS
@pytest.mark.parametrize("backlog", [False, True])
@virtual
async def test_a_holder_that_is_too_slow_is_cancelled_before_its_next_event(consume, backlog):
    cluster, lost = FakeCluster(), []
    loop = asyncio.get_running_loop()

    def slowly(_event):
        lost.append(held.lost)
        loop.jumping.now += 60

    async def hold():
        if backlog:
            arrive(cluster, c, "/a", "/a", "/a")
        else:
            loop.call_later(1.2, arrive, cluster, c, "/a", "/a", "/a")
        await consume(events, slowly)

    async with await cluster.connect() as c, c.watch("/a") as events:
        with pytest.raises(LockLost):
            async with c.lock("/lock") as held:
                await hold()
        assert (lost, events.pending()) == ([False], 2)


@BOTH_WAYS
@virtual
async def test_who_holds_no_lock_hears_on_while_another_task_cleans_up(consume):
    cluster, heard = FakeCluster(), []

    async def hold():
        async with c.lock("/lock"):
            try:
                await c.break_lock("/lock", note="")
                await asyncio.sleep(60)
            finally:
                await asyncio.sleep(3)

    async with await cluster.connect() as c, c.watch("/a") as events:
        holding, _hearing = map(asyncio.ensure_future, (hold(), consume(events, heard.append)))
        await asyncio.sleep(1)
        arrive(cluster, c, *["/a"] * 100)
        for _ in range(2 * precedence.TURNS_MAX):
            await asyncio.sleep(0)
        assert (len(heard), holding.done()) == (100, False)
        with pytest.raises(LockLost):
            await holding


@BOTH_WAYS
@virtual
async def test_who_has_his_task_cancelled_himself_hears_no_more_either(consume):
    cluster, seen = FakeCluster(), []

    def slowly(_event):
        seen.append("event")
        asyncio.get_running_loop().jumping.now += 60

    async with await cluster.connect() as c, c.watch("/a") as events:
        held = await c.election("/e").win()
        arrive(cluster, c, "/a", "/a")
        working = asyncio.ensure_future(consume(events, slowly))
        held.on_lost(working.cancel)
        held.on_lost(lambda: seen.append(c.state))
        await asyncio.wait({working})
        assert seen == ["event", State.LOST]


@virtual
async def test_nothing_is_held_back_from_a_client_without_locks_whose_lease_is_over():
    cluster, heard = FakeCluster(), []
    async with await cluster.connect() as c, c.watch("/a") as events:
        await listening(events, heard.append)
        asyncio.get_running_loop().jumping.now += 60
        arrive(cluster, c, "/a")
        assert len(heard) == 1


@virtual
async def test_an_error_that_a_cancellation_overtakes_goes_to_the_loop():
    cluster, reported = FakeCluster(), []
    asyncio.get_running_loop().set_exception_handler(lambda _, said: reported.append(said))
    async with await cluster.connect() as c, c.watch("/a") as events:
        task = await listening(events, lambda event: {}[event.path])
        arrive(cluster, c, "/a")
        task.cancel()
        await asyncio.wait({task})
        assert task.cancelled()
        assert [type(said["exception"]) for said in reported] == [KeyError]


@virtual
async def test_a_stream_that_had_overflowed_goes_on_with_a_resync():
    cluster, heard = FakeCluster(), []
    async with await cluster.connect() as c, c.watch("/", recursive=True) as events:
        arrive(cluster, c, *["/a"] * (inbox.QUEUE_MAX + 1))
        await listening(events, lambda event: heard.append(event.kind))
        assert heard == [EventKind.CREATED] * inbox.QUEUE_MAX + [EventKind.RESYNC]


@virtual
async def test_the_end_of_the_client_is_raised():
    async with await FakeCluster().connect() as c:
        events = c.watch("/")
        task = await listening(events, print)
    with pytest.raises(Closed):
        await task


@virtual
async def test_a_listener_that_would_miss_events_is_refused():
    cluster = FakeCluster()
    async with await cluster.connect() as c, c.watch("/") as events:
        for wait_s in (0, 1):  # an event that was there, and one that comes
            asyncio.get_running_loop().call_later(wait_s, arrive, cluster, c, "/a")
            await asyncio.sleep(0.1)
            with pytest.raises(BadRequest, match="async for"):
                await events.each(lambda _event: asyncio.sleep(1))
        await listening(events, print)
        with pytest.raises(BadRequest, match="one listener"):
            await events.each(print)
