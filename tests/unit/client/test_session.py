"""What every connected client can do: tell its state, ask for anything, be closed.

How requests are answered is tested with the tree (test_client.py), on the same fake server.
"""

import asyncio
import contextlib
import inspect
from unittest.mock import patch

import anyio
import pytest

from coordsvc_client import (
    BadRequest,
    Closed,
    LockLost,
    NoNode,
    State,
    TransactionFailed,
    listeners,
)
from coordsvc_client.client import TreeClient
from coordsvc_client.session import SessionClient
from coordsvc_client.wire import codes, ops
from coordsvc_client.wire.framing import FrameSplitter, decode
from tests.unit.client.fakecluster import FakeCluster
from tests.unit.client.virtual_loop import virtual


def test_a_tree_client_is_a_session_client_and_adds_only_operations():
    assert issubclass(TreeClient, SessionClient)
    assert "__init__" not in vars(TreeClient)
    public = {name for name in vars(SessionClient) if not name.startswith("_")}
    assert {"state", "session", "close", "submit", "request", "ready"} <= public
    assert not public & set(vars(TreeClient)), "nothing is said twice"


def test_every_public_method_says_what_it_does():
    for name, member in inspect.getmembers(SessionClient):
        if not name.startswith("_"):
            assert inspect.getdoc(member), name


@virtual
async def test_whoever_follows_the_states_sees_the_end():
    cluster = FakeCluster()
    c = await cluster.connect()
    cluster.down.add("n1")
    cluster.drop()
    await asyncio.sleep(60)  # there is no state to come

    async def follow():
        return [state async for state in c.states()]

    following = asyncio.ensure_future(follow())
    await asyncio.sleep(1)
    await c.close()
    assert await asyncio.wait_for(following, 10) == [State.LOST]


@pytest.mark.parametrize("kind", [KeyError, asyncio.CancelledError, SystemExit])
@virtual
async def test_an_error_in_a_callback_keeps_nothing_from_being_heard(kind):
    cluster = FakeCluster()
    errors = []
    asyncio.get_running_loop().set_exception_handler(lambda _, it: errors.append(it["exception"]))

    def break_the_lock(pipe, request):
        """Answer, and tell in the same bytes that an operator took the lock away."""
        if request[0] != ops.STAT:
            return False
        (claim,) = cluster.locks.pop("/l")
        pipe.send(
            [request[1], 0, cluster.revision, None],
            [ops.LOCK_EVENT, "/l", claim[1], ops.GONE, 0, cluster.revision],
        )
        return True

    def fail(*_):
        raise kind("the caller's own")

    async with await cluster.connect() as c:
        await c.create("/l")
        with patch.object(listeners, "_raise", errors.append), pytest.raises(LockLost):
            async with c.lock("/l"):
                cluster.intercept = break_the_lock
                c.submit(ops.STAT, ("/",), fail)
                await asyncio.sleep(60)
    assert [type(each) for each in errors] == [kind]


@pytest.mark.parametrize("turns", range(10))
@virtual
async def test_who_is_cancelled_while_closing_is_cancelled(turns):
    cluster, ending = FakeCluster(), asyncio.Event()

    async def work():
        async with await cluster.connect():
            await ending.wait()
        await asyncio.sleep(1_000)

    working = asyncio.ensure_future(work())
    await asyncio.sleep(1)
    ending.set()
    for _ in range(turns):
        await asyncio.sleep(0)
    working.cancel()
    with pytest.raises(asyncio.CancelledError):
        await asyncio.wait_for(working, 100)
    await asyncio.sleep(0)
    assert cluster.pipes == []


@virtual
async def test_a_mistake_is_told_as_what_it_is():
    c = await FakeCluster().connect()
    with pytest.raises(NoNode, match=r"/no/parent: its parent is not there; parents=True"):
        await c.create("/no/parent")
    with pytest.raises(NoNode, match=r"/no/parent: its parent is not there; parents=True"):
        await c.put("/no/parent", "x")
    with pytest.raises(NoNode, match=r"/no$"):
        await c.set("/no", "x")
    with pytest.raises(TransactionFailed, match=r"^no node: /no: operation 0$"):
        await c.txn().delete("/no").commit()
    with pytest.raises(BadRequest, match="linearizable, sequential, stale"):
        await c.get("/", consistency="strong")
    await c.close()
    with pytest.raises(Closed):
        await c.ready()


@virtual
async def test_a_client_without_a_session_gets_none_by_submitting_a_write():
    cluster = FakeCluster()
    async with await cluster.connect(session=False) as c:
        heard = []
        c.on_state(heard.append)
        c.submit(ops.PUT, ("/a", b"", False, []), lambda code, *_: heard.append(code))
        await asyncio.sleep(1)
        assert (heard, cluster.sessions) == ([codes.SESSION_EXPIRED], {})


@virtual
async def test_a_client_closes_where_a_tracer_wraps_every_task():
    async def traced(steps):
        return await steps

    loop, cluster = asyncio.get_running_loop(), FakeCluster()
    loop.set_task_factory(lambda loop, steps, **how: asyncio.Task(traced(steps), loop=loop, **how))
    async with await cluster.connect():
        assert cluster.sessions
    assert not cluster.sessions


@virtual
async def test_closing_that_is_given_no_time_still_asks_for_the_end_of_the_session():
    cluster = FakeCluster()
    with anyio.move_on_after(1):
        async with await cluster.connect() as c:
            _kept = await c.watch("/").__aenter__()  # enough UNWATCHes would fill the window
            (pipe,), written = cluster.pipes, []
            pipe.write = written.append
            await asyncio.sleep(60)
    asked = [decode(body)[0] for body in FrameSplitter().split(b"".join(written))]
    assert (asked, pipe.open, c.is_closed) == ([ops.CLOSE], False, True)


@pytest.mark.parametrize("spares_closer", [True, False])
@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize("turns", range(1, 8))
@virtual
async def test_closing_goes_on_when_a_program_cancels_all_its_tasks(turns, order, spares_closer):
    cluster, before, sessions_meanwhile = FakeCluster(), asyncio.all_tasks(), []
    c = await cluster.connect()

    async def hold():
        async with c.lock("/l"):
            for _ in range(3):  # for the cancellation of closing, and for the program's
                with contextlib.suppress(asyncio.CancelledError):
                    await asyncio.sleep(0.5)
            sessions_meanwhile.append(len(cluster.sessions))

    holder = asyncio.create_task(hold())
    await asyncio.sleep(0.1)
    closer = asyncio.create_task(c.close())
    for _ in range(turns):
        await asyncio.sleep(0)
    tasks = asyncio.all_tasks() - before
    for task in sorted(tasks, key=asyncio.Task.get_name)[::order]:
        if not (spares_closer and task is closer):
            task.cancel()
    await asyncio.gather(holder, *tasks, return_exceptions=True)
    assert (sessions_meanwhile, len(cluster.sessions)) == ([1], 0)


@virtual
async def test_cancellations_do_not_make_closing_wait_longer_for_a_body():
    c, loop = await FakeCluster().connect(), asyncio.get_running_loop()
    c.bodies.runs_on("lock", 7)
    closer, began = asyncio.create_task(c.close()), loop.time()
    while not closer.done() and loop.time() < began + 10:
        await asyncio.sleep(0.3)
        c._closing.cancel()
    assert 2 < loop.time() - began < 2.5


@pytest.mark.parametrize("is_closing", [False, True])
@virtual
async def test_an_abort_waits_for_no_body_and_leaves_the_session_to_expire(is_closing):
    cluster, loop = FakeCluster(), asyncio.get_running_loop()
    c = await cluster.connect()
    c.bodies.runs_on("lock", 7)
    closers = [asyncio.create_task(c.close())] if is_closing else []
    await asyncio.sleep(0.1)
    began = loop.time()
    await asyncio.gather(c.abort(), *closers)
    assert loop.time() - began < 0.1
    assert (len(cluster.sessions), c.address) == (1, None)


@pytest.mark.parametrize(("has_body", "took_s"), [(False, 0), (True, 2)])
@virtual
async def test_closing_ends_although_it_is_cancelled_in_every_turn(has_body, took_s):
    cluster, loop = FakeCluster(), asyncio.get_running_loop()
    c = await cluster.connect()
    if has_body:
        c.bodies.runs_on("lock", 7)
    closer, began = asyncio.create_task(c.close()), loop.time()
    while not closer.done() and loop.time() < began + 10:
        await asyncio.sleep(0)
        loop.jumping.now += 0.001
        c._closing.cancel()
    assert (round(loop.time() - began), len(cluster.sessions)) == (took_s, 0)
