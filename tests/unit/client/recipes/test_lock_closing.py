"""Whoever closes a client gives its locks up: first the bodies end, then others may begin."""

import asyncio
import contextlib

import pytest

from coordsvc_client import Closed, LockLost, LockNotAcquired
from coordsvc_client.recipes.lock import acquire
from coordsvc_client.wire import ops
from tests.unit.client.fakecluster import FakeCluster
from tests.unit.client.virtual_loop import virtual


class Room:
    """Where the bodies of a lock work; it notes when there are two."""

    def __init__(self):
        self.inside = []
        self.met = []

    async def work(self, client):
        async with client.lock("/l") as held:
            self.inside.append(client)
            try:
                while True:
                    held.check()
                    self.met += self.inside[1:]
                    await asyncio.sleep(0.1)
            finally:
                await asyncio.sleep(0.5)  # it takes back what it had begun
                self.inside.remove(client)


def mute_after_close(cluster, client):
    """The end of the session is applied, but its answer gets lost."""

    def intercept(pipe, request):
        pipe.muted |= request[0] == ops.CLOSE and pipe.session == client.session
        return False

    cluster.intercept = intercept


@virtual
async def test_the_body_ends_before_the_next_one_begins():
    cluster, room = FakeCluster(), Room()
    a, b = await cluster.connect(), await cluster.connect()
    first = asyncio.create_task(room.work(a))
    await asyncio.sleep(1)
    second = asyncio.create_task(room.work(b))
    await asyncio.sleep(1)
    assert room.inside == [a]
    mute_after_close(cluster, a)
    await a.close()
    with pytest.raises(LockLost):
        await first
    assert room.inside == [b]
    assert room.met == []
    second.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await second
    await b.close()


@virtual
async def test_a_lock_that_is_granted_meanwhile_starts_no_body():
    cluster, room = FakeCluster(), Room()
    cluster.tree["/l"] = [b"", [0] * 13]
    a = await cluster.connect()
    mute_after_close(cluster, a)
    working = asyncio.create_task(room.work(a))
    await asyncio.sleep(0)
    closing = asyncio.create_task(a.close())
    with pytest.raises(Closed):
        await working
    assert not closing.done()
    await closing


@virtual
async def test_a_body_may_close_its_client_and_ends_after_that():
    cluster = FakeCluster()
    c = await cluster.connect()
    with pytest.raises(LockLost):
        async with c.lock("/l"), c.lock("/m"):
            await c.close()
            assert not any(cluster.locks.values())
            await asyncio.sleep(1)
            raise AssertionError
    await asyncio.sleep(0)  # no cancellation is left over


@virtual
async def test_a_lock_given_up_while_its_state_is_asked_after_a_reconnect_is_released():
    cluster, asked = FakeCluster(), []
    cluster.tree["/l"] = [b"", [0] * 13]
    a, b = await cluster.connect(), await cluster.connect()

    def lose_the_answer(pipe, request):
        if request[0] == ops.ACQUIRE:
            cluster.mutate(pipe.session, request)
            cluster.intercept = answer_late
            pipe.close()
            return True
        return False

    def answer_late(pipe, request):
        if request[0] == ops.LOCK_STATE:
            asked.append((pipe, request))
            return True
        return False

    cluster.intercept = lose_the_answer
    with pytest.raises(LockNotAcquired):
        async with a.lock("/l", wait=2):
            raise AssertionError
    cluster.intercept = None
    for pipe, request in asked:
        cluster.answer(pipe, request)
    async with b.lock("/l", wait=5):
        pass
    await a.close()
    await b.close()


@virtual
async def test_a_timeout_that_ends_the_closing_in_a_body_leaves_no_cancellation_over():
    cluster = FakeCluster()
    c = await cluster.connect()
    cluster.intercept = lambda _pipe, request: request[0] == ops.CLOSE
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(1), c.lock("/l"), c.lock("/m"):
            await c.close()
    assert asyncio.current_task().cancelling() == 0
    await asyncio.sleep(0)


@virtual
async def test_a_lock_lost_at_the_end_of_its_body_lets_nothing_run_behind_it():
    cluster = FakeCluster()
    c = await cluster.connect()
    with pytest.raises(LockLost):
        async with c.lock("/l"):
            async with c.lock("/m"):
                await c.close()
            pytest.fail("both locks are lost")
    await asyncio.sleep(0)


@virtual
async def test_the_session_ends_although_it_was_a_child_of_a_body_that_closed():
    cluster = FakeCluster()
    c = await cluster.connect()
    with pytest.raises(LockLost):
        async with c.lock("/l"), asyncio.TaskGroup() as tasks:
            tasks.create_task(c.close())
    await asyncio.sleep(0.1)
    assert cluster.sessions == {}
    assert cluster.pipes == []


@pytest.mark.parametrize("first_gives_up", [False, True])
@virtual
async def test_who_closes_second_returns_when_the_session_has_ended(first_gives_up):
    cluster, room = FakeCluster(), Room()
    c = await cluster.connect()
    working = asyncio.create_task(room.work(c))
    await asyncio.sleep(1)
    first = asyncio.create_task(c.close())
    await asyncio.sleep(0.1)
    if first_gives_up:
        first.cancel()
    await c.close()
    assert (room.inside, cluster.sessions) == ([], {})
    assert isinstance(working.exception(), LockLost)
    await asyncio.wait([first])


@virtual
async def test_a_listener_that_closes_at_once_overtakes_no_body():
    cluster, room = FakeCluster(), Room()
    c = await cluster.connect()
    again = c.close()
    (await acquire(c, "/m")).on_lost(lambda: again.send(None))  # as an eager task would begin
    working = asyncio.create_task(room.work(c))
    await asyncio.sleep(1)
    closing = asyncio.create_task(c.close())
    await asyncio.sleep(0.1)
    assert [task.get_name() for task in asyncio.all_tasks()].count("coordsvc-close") == 1
    assert cluster.sessions
    await closing
    again.close()
    assert isinstance(working.exception(), LockLost)
