import asyncio
import contextlib
from itertools import pairwise

import pytest

from coordsvc_client import (
    Closed,
    EventKind,
    inbox,
)
from coordsvc_client.wire import codes, ops
from tests.unit.client.fakecluster import FakeCluster
from tests.unit.client.virtual_loop import virtual


@virtual
async def test_a_watch_goes_on_after_a_lost_connection_without_gap_or_repetition():
    cluster = FakeCluster(("n1", "n2"))
    async with await cluster.connect() as c, await cluster.connect(first=1) as writer:
        async with c.watch("/", recursive=True) as events:
            await writer.create("/a", b"1")
            assert (await anext(events)).path == "/a"
            for pipe in list(cluster.pipes):
                if pipe.session == c.session:
                    pipe.close()
            for name in ("/b", "/c"):
                await writer.create(name, b"")
            seen = [await anext(events) for _ in range(2)]
            assert [event.path for event in seen] == ["/b", "/c"]
            await writer.set("/a", b"2")
            event = await anext(events)
            assert (event.kind, event.data) == (EventKind.CHANGED, b"2")
            assert events.pending() == 0


@virtual
async def test_a_history_that_was_cut_gives_a_resync_and_later_events_follow():
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        await c.create("/a")
        cluster.compacted = cluster.revision + 1
        events = c.watch("/", recursive=True, since=50)
        event = await anext(events)
        assert (event.kind, event.path) == (EventKind.RESYNC, "/")
        assert event.revision == cluster.revision
        await c.create("/b")
        assert (await anext(events)).path == "/b"


def create_many(cluster, client, count):
    for number in range(count):
        cluster.revision += 1
        cluster.do_create(client.session, f"/n{number}", b"", 0, False, False, 0, [])


@virtual
async def test_a_consumer_that_is_too_slow_gets_what_fitted_and_then_a_resync():
    cluster = FakeCluster()
    async with await cluster.connect() as c, c.watch("/", recursive=True) as events:
        create_many(cluster, c, inbox.QUEUE_MAX + 5)
        await asyncio.sleep(0.1)
        assert events.pending() == inbox.QUEUE_MAX
        for _ in range(inbox.QUEUE_MAX):
            assert (await anext(events)).kind is EventKind.CREATED
        assert (await anext(events)).kind is EventKind.RESYNC
        await c.create("/later")
        assert (await anext(events)).path == "/later"


@virtual
async def test_no_event_follows_a_gap_while_the_client_closes():
    cluster = FakeCluster()
    c = await cluster.connect()
    events = await c.watch("/", recursive=True).__aenter__()
    create_many(cluster, c, inbox.QUEUE_MAX - 1)
    await asyncio.sleep(0.1)
    cluster.intercept = lambda _pipe, request: request[0] == ops.CLOSE
    closing, seen = asyncio.create_task(c.close()), []
    for names in ((), ("/fits", "/does-not"), ("/fits-again",)):
        for name in names:
            cluster.revision += 1
            cluster.do_create(c.session, name, b"", 0, False, False, 0, [])
        await asyncio.sleep(0.1)
        if names:
            seen.append(await anext(events))
    await closing
    with contextlib.suppress(Closed):
        while True:
            seen.append(await anext(events))
    assert {later.revision - event.revision for event, later in pairwise(seen)} == {1}


async def polled(events):
    """Return the kinds of the events that come within a moment, without waiting for one."""
    kinds = []
    for _ in range(2):
        await asyncio.sleep(0.1)
        while events.pending():
            kinds.append((await anext(events)).kind)
    return kinds


@virtual
async def test_who_only_polls_hears_of_a_cut_and_of_the_end():
    cluster = FakeCluster()
    async with await cluster.connect() as c, c.watch("/", recursive=True) as events:
        create_many(cluster, c, inbox.QUEUE_MAX + 1)
        assert await polled(events) == [EventKind.CREATED] * inbox.QUEUE_MAX + [EventKind.RESYNC]
        await c.delete("/n0")
        assert await polled(events) == [EventKind.DELETED]
        await c.close()
        with pytest.raises(Closed):
            await polled(events)
    assert events.pending() == 0


@virtual
async def test_the_data_of_waiting_events_is_bounded_and_not_that_of_those_taken():
    cluster, data = FakeCluster(), bytes(1024 * 1024)
    fit = inbox.QUEUE_BYTES_MAX // len(data)
    async with await cluster.connect() as c:
        await c.create("/a")
        async with c.watch("/a") as events:
            for count, behind in ((2, []), (fit + 1, [EventKind.RESYNC])):
                for _ in range(count):
                    cluster.revision += 1
                    cluster.do_set(c.session, "/a", data, -1, [])
                    await asyncio.sleep(0.001)
                assert await polled(events) == [EventKind.CHANGED] * min(count, fit) + behind


@virtual
async def test_a_watch_on_a_path_the_server_refuses_fails():
    cluster = FakeCluster()
    async with await cluster.connect() as c:

        def deny(pipe, request):
            if request[0] == ops.WATCH:
                pipe.send([request[1], codes.DENIED, cluster.revision, "no"])
            return request[0] == ops.WATCH

        cluster.intercept = deny
        with pytest.raises(PermissionError):
            async with c.watch("/secret"):
                pass


@virtual
async def test_who_gives_up_waiting_keeps_no_event_from_the_next():
    cluster = FakeCluster()
    async with await cluster.connect() as c, c.watch("/", recursive=True) as events:
        given_up = asyncio.ensure_future(anext(events))
        await asyncio.wait({given_up}, timeout=1)
        given_up.cancel()
        asyncio.get_running_loop().call_later(1, lambda: asyncio.ensure_future(c.create("/a")))
        async with asyncio.timeout(60):
            assert (await anext(events)).path == "/a"


@virtual
async def test_several_may_share_the_events_of_one_watch():
    cluster = FakeCluster()
    async with await cluster.connect() as c, c.watch("/", recursive=True) as events:
        waiting = [asyncio.ensure_future(anext(events)) for _ in range(3)]
        await asyncio.sleep(1)
        for name in ("/a", "/b", "/c"):
            await c.create(name)
        async with asyncio.timeout(60):
            assert [event.path for event in await asyncio.gather(*waiting)] == ["/a", "/b", "/c"]


@virtual
async def test_who_looks_for_events_with_a_timeout_leaves_nothing_behind():
    cluster = FakeCluster()
    async with await cluster.connect() as c, c.watch("/") as events:
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(anext(events), 1)
        assert events._inbox.waiting == []


@virtual
async def test_events_that_come_together_wake_who_waits_once():
    cluster = FakeCluster()
    async with await cluster.connect() as c, c.watch("/", recursive=True) as events:
        first = asyncio.ensure_future(anext(events))
        await asyncio.sleep(1)
        for path in ("/a", "/b"):
            events._inbox.deliver(ops.CREATED, path, 9, None, None)
        assert [(await first).path, (await anext(events)).path] == ["/a", "/b"]


@virtual
async def test_closing_a_stream_ends_the_wait_for_a_server_that_takes_it_up():
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        cluster.intercept = lambda _pipe, request: request[0] == ops.WATCH
        events = c.watch("/")
        entering = asyncio.create_task(events.__aenter__())
        await asyncio.sleep(0.1)
        await events.aclose()
        async with asyncio.timeout(1):
            assert [event async for event in await entering] == []


@virtual
async def test_a_batch_holds_what_waits_and_no_more_than_is_asked_for():
    cluster = FakeCluster()
    async with await cluster.connect() as c, c.watch("/", recursive=True) as events:
        batches = events.batches(3)
        create_many(cluster, c, 5)
        await asyncio.sleep(0.1)
        paths = [[event.path for event in await anext(batches)] for _ in range(2)]
        assert paths == [["/n0", "/n1", "/n2"], ["/n3", "/n4"]]
        await batches.aclose()
        await c.create("/later")
        assert [event async for event in events] == [], "the stream has ended with them"


@virtual
async def test_batches_tell_of_an_overflow_and_of_the_end_behind_what_came_before():
    cluster = FakeCluster()
    async with await cluster.connect() as c, c.watch("/", recursive=True) as events:
        batches = events.batches(2 * inbox.QUEUE_MAX)
        create_many(cluster, c, inbox.QUEUE_MAX + 5)
        await asyncio.sleep(0.1)
        assert len(await anext(batches)) == inbox.QUEUE_MAX
        assert [event.kind for event in await anext(batches)] == [EventKind.RESYNC]
        await c.create("/last")
        await c.close()
        assert [event.path for event in await anext(batches)] == ["/last"]
        with pytest.raises(Closed):
            await anext(batches)
