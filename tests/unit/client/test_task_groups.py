"""Locks whose bodies have task groups in which something fails."""

import asyncio
import contextlib
from unittest.mock import Mock

import anyio
import pytest

from coordsvc_client import LockLost, LockNotAcquired, task_groups
from coordsvc_client.interruption import AGAIN_S, Interruption, is_interruption
from coordsvc_client.task_groups import ARE_CARELESS
from tests.unit.client.fakecluster import FakeCluster
from tests.unit.client.virtual_loop import virtual


async def fail_at_last():
    try:
        await asyncio.sleep(1)
    finally:
        raise ValueError


async def outlive_a_failure():
    with contextlib.suppress(ExceptionGroup):
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(fail_at_last())


@pytest.mark.parametrize("where", ["at its end", "within", "cleaning up", "in another group"])
@virtual
async def test_a_child_that_fails_does_not_keep_the_loss_from_the_body(where):
    cluster, unlocked = FakeCluster(), 0

    async def do_a_round():
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(fail_at_last())
            if where == "in another group":
                async with asyncio.TaskGroup() as inner:
                    inner.create_task(fail_at_last())
            elif where != "at its end":
                try:
                    await asyncio.sleep(1)
                finally:
                    if where == "cleaning up":
                        await asyncio.sleep(0)
                        await asyncio.sleep(0.1)

    async with await cluster.connect() as c:
        with pytest.raises(LockLost):
            async with c.lock("/l") as held:
                c.loop.call_later(0.5, cluster.do_break, 0, "/l", "")
                while not unlocked:
                    with contextlib.suppress(ExceptionGroup):
                        await do_a_round()
                    await asyncio.sleep(0.01)
                    unlocked += held.lost
        assert unlocked == 0
        await asyncio.sleep(60)  # no cancellation is left over


@contextlib.asynccontextmanager
async def in_a_generator(group):
    async with group() as tasks:
        yield tasks


async def rounds(group):
    async with group() as tasks:
        begin(tasks, fail_at_last)
    yield


def begin(tasks, child):
    if isinstance(tasks, asyncio.TaskGroup):
        tasks.create_task(child())
    else:
        tasks.start_soon(child)


@pytest.mark.parametrize("group", [asyncio.TaskGroup, anyio.create_task_group])
@pytest.mark.parametrize("where", ["at its end", "within", "left", "thrown", "iterated", "anext"])
@virtual
async def test_nor_in_a_group_of_anyio_or_within_a_generator(where, group):
    cluster, unlocked = FakeCluster(), 0

    async def do_a_round():
        if where == "iterated":
            return [each async for each in rounds(group)]
        if where == "anext":
            return await anext(rounds(group), None)
        async with in_a_generator(group) if where in ("left", "thrown") else group() as tasks:
            begin(tasks, fail_at_last)
            return await asyncio.sleep(where in ("within", "thrown"))

    async with await cluster.connect() as c:
        with pytest.raises(LockLost):
            async with c.lock("/l") as held:
                c.loop.call_later(0.5, cluster.do_break, 0, "/l", "")
                while not unlocked:
                    with contextlib.suppress(ExceptionGroup):
                        await do_a_round()
                    await asyncio.sleep(0.01)
                    unlocked += held.lost
        assert unlocked == 0
        await asyncio.sleep(60)


@virtual
async def test_a_scope_of_anyio_that_ends_while_a_body_cleans_up_gets_its_own_cancellation():
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        with anyio.move_on_after(1) as scope:
            async with c.lock("/l"):
                c.loop.call_later(0.5, cluster.do_break, 0, "/l", "")
                try:
                    await asyncio.sleep(60)
                finally:
                    with anyio.CancelScope(shield=True):
                        await asyncio.sleep(1)
        assert scope.cancelled_caught


@pytest.mark.parametrize("group", [asyncio.TaskGroup, anyio.create_task_group])
@virtual
async def test_a_group_in_which_nothing_fails_leaves_the_body_its_time_to_clean_up(group):
    cluster, cleaned = FakeCluster(), []
    async with await cluster.connect() as c:
        with pytest.raises(LockLost):
            async with c.lock("/l"):
                c.loop.call_later(0.5, cluster.do_break, 0, "/l", "")
                try:
                    async with group() as tasks:
                        begin(tasks, lambda: asyncio.sleep(1))
                finally:
                    cleaned.append(await asyncio.sleep(4, "all"))
    assert cleaned == ["all"]


@virtual
async def test_a_failure_that_the_body_has_dealt_with_does_not_keep_the_loss_silent(caplog):
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        with pytest.raises(asyncio.CancelledError if ARE_CARELESS else LockLost):
            async with c.lock("/outer"), c.lock("/inner"):
                await outlive_a_failure()
                cluster.expire(c.session)
                cluster.drop()
                await asyncio.sleep(1_000)
    warned = [each.args for each in caplog.records if "TaskGroup" in each.msg]
    assert warned == [("/outer",)] * ARE_CARELESS


@pytest.mark.parametrize("outside", ["cleaning up", "on its way", "not yet raised", "later"])
@virtual
async def test_a_cancellation_from_outside_comes_first_all_the_same(outside):
    cluster = FakeCluster()
    c = await cluster.connect()
    awaited = c.loop.create_future()

    async def work():
        async with c.lock("/l"):
            await outlive_a_failure()
            try:
                await awaited
            finally:
                if outside in ("cleaning up", "later"):
                    await asyncio.sleep(1)

    working = asyncio.ensure_future(work())
    await asyncio.sleep(2)
    if outside == "not yet raised":
        awaited.set_result(None)
    if outside != "later":
        working.cancel()
    if outside == "cleaning up":
        await asyncio.sleep(0.5)
    if outside == "later":
        c.loop.call_later(0.5, working.cancel)
    await c.close()
    await asyncio.wait([working])
    assert working.cancelled()


@virtual
async def test_after_a_failure_a_lock_is_waited_for_as_before():
    cluster = FakeCluster()
    async with await cluster.connect() as a, await cluster.connect() as b, a.lock("/l"):
        await outlive_a_failure()
        with pytest.raises(LockNotAcquired):
            await b.lock("/l", wait=1).__aenter__()


async def fail_when(told):
    await told.wait()
    raise ValueError


async def begun_while_cleaning_up(group):
    try:
        await asyncio.sleep(60)
    finally:
        async with group() as tasks:
            begin(tasks, fail_at_last)


async def closed_while_cleaning_up(group):
    told, stack = asyncio.Event(), contextlib.AsyncExitStack()
    begin(await stack.enter_async_context(group()), lambda: fail_when(told))
    try:
        await asyncio.sleep(60)
    finally:
        told.set()
        await stack.aclose()


async def left_without_waiting(group):
    told = asyncio.Event()
    async with group() as tasks:
        begin(tasks, lambda: fail_when(told))
        try:
            await asyncio.sleep(60)
        finally:
            told.set()
            await asyncio.sleep(0.1)


async def left_through_a_generator(group):
    await left_without_waiting(lambda: in_a_generator(group))


@pytest.mark.parametrize("group", [asyncio.TaskGroup, anyio.create_task_group])
@pytest.mark.parametrize(
    "step",
    [
        begun_while_cleaning_up,
        closed_while_cleaning_up,
        left_without_waiting,
        left_through_a_generator,
    ],
)
@virtual
async def test_a_group_that_fails_while_the_body_cleans_up_does_not_let_it_go_on(step, group):
    went_on = []

    async def body():
        with contextlib.suppress(ExceptionGroup):
            await step(group)
        went_on.append(await asyncio.sleep(0.01))

    task = asyncio.create_task(body())
    await asyncio.sleep(1)
    Interruption(task).begin()
    await asyncio.wait([task])
    assert (task.cancelled(), went_on) == (True, [])


@pytest.mark.parametrize("group", [asyncio.TaskGroup, anyio.create_task_group])
@pytest.mark.parametrize("turns", range(6))
@virtual
async def test_nor_does_an_only_child_that_fails_as_the_lock_is_lost(turns, group):
    told, went_on = asyncio.Event(), []

    async def body():
        with contextlib.suppress(ExceptionGroup):
            async with group() as tasks:
                begin(tasks, lambda: fail_when(told))
                await asyncio.sleep(60)
        went_on.append(await asyncio.sleep(0.01))

    task = asyncio.create_task(body())
    await asyncio.sleep(1)
    told.set()
    for _ in range(turns):
        await asyncio.sleep(0)
    Interruption(task).begin()
    await asyncio.wait([task])
    assert (task.cancelled(), went_on) == (True, [])


@virtual
async def test_the_failure_of_another_tasks_group_does_not_cut_cleaning_up_short():
    told, cleaned = asyncio.Event(), []

    async def body(_tasks):
        try:
            await asyncio.sleep(60)
        finally:
            told.set()
            for _ in range(3):
                cleaned.append(await asyncio.sleep(0.1))

    with contextlib.suppress(ExceptionGroup):
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(fail_when(told))
            task = asyncio.create_task(body(tasks))
            await asyncio.sleep(1)
            Interruption(task).begin()
    await asyncio.wait([task])
    assert len(cleaned) == 3


@pytest.mark.parametrize("group", [asyncio.TaskGroup, anyio.create_task_group])
@pytest.mark.parametrize("cancelled", ["by itself", "again"])
@virtual
async def test_a_group_that_is_begun_later_is_followed_if_a_cancellation_meets_it(cancelled, group):
    async def body():
        if cancelled == "by itself":
            Interruption(asyncio.current_task()).begin()
        else:
            loop.call_soon(Interruption(asyncio.current_task()).begin)
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.sleep(60)
            await asyncio.sleep(AGAIN_S - 0.5)
        with contextlib.suppress(ExceptionGroup):
            async with group() as tasks:
                begin(tasks, fail_at_last)
        await asyncio.sleep(60)

    loop = asyncio.get_running_loop()
    began = loop.time()
    await asyncio.wait([asyncio.create_task(body())])
    assert loop.time() - began < 0.1 + AGAIN_S * (cancelled == "again")


@virtual
async def test_the_loss_of_an_outer_lock_is_not_given_up_for_a_scope_between_the_two():
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        with pytest.raises(LockLost):
            async with c.lock("/outer"):
                with pytest.raises(asyncio.CancelledError) as seen, anyio.move_on_after(1):
                    async with c.lock("/inner"):
                        c.loop.call_later(0.5, c.link.conversation.claims.lose_lease)
                        try:
                            await asyncio.sleep(60)
                        finally:
                            with anyio.CancelScope(shield=True):
                                await asyncio.sleep(1)
                assert is_interruption(seen.value), "older scopes would swallow their own"


@virtual
async def test_a_task_that_has_lost_many_locks_is_looked_at_once_for_each(monkeypatch):
    looks = Mock(wraps=task_groups.frames_of)
    monkeypatch.setattr(task_groups, "frames_of", looks)
    async with await FakeCluster().connect() as c:
        with pytest.raises(LockLost):
            async with contextlib.AsyncExitStack() as stack:
                for number in range(50):
                    await stack.enter_async_context(c.lock(f"/l{number}"))
                c.loop.call_soon(c.link.conversation.claims.lose_lease)
                await asyncio.sleep(60)
        for _ in range(10):
            await asyncio.sleep(1)
    assert 50 <= looks.call_count <= 55


@pytest.mark.parametrize("ended", ["the first", "the second", "the first, before the second"])
@virtual
async def test_a_task_is_followed_for_one_lost_lock_when_it_has_left_another(ended):
    async def body():
        for _ in range(2):
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.sleep(60)
        with contextlib.suppress(ExceptionGroup):
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(fail_at_last)
        await asyncio.sleep(0.01)

    task = asyncio.create_task(body())
    first, second = Interruption(task), Interruption(task)
    await asyncio.sleep(0.1)
    first.begin()
    if ended == "the first, before the second":
        first.end()
    await asyncio.sleep(0.1)
    second.begin()
    (second if ended == "the second" else first).end()
    await asyncio.wait([task])
    assert task.cancelled()
