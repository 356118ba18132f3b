import asyncio
import contextlib
from unittest.mock import patch

import pytest

from coordsvc_client import (
    Closed,
    LockNotAcquired,
    State,
    Timeout,
)
from coordsvc_client.conversation import Conversation
from coordsvc_client.requests import WINDOW, ignore
from coordsvc_client.wire import codes, ops
from coordsvc_client.wire.framing import FrameSplitter, decode, encode_frame
from tests.unit.client.fakecluster import FakeCluster
from tests.unit.client.virtual_loop import virtual


@virtual
async def test_without_a_server_the_state_is_suspended_and_lost_when_the_lease_is_over():
    cluster = FakeCluster()
    c = await cluster.connect(timeout_ms=10_000)
    loop = asyncio.get_running_loop()
    states = []
    c.on_state(lambda state: states.append((state, round(loop.time() - began, 1))))
    began = loop.time()
    cluster.down.add("n1")
    cluster.drop()
    await asyncio.sleep(20)
    assert [state for state, _ in states] == [State.SUSPENDED, State.LOST]
    assert states[1][1] <= 9.0, "a tenth before the servers may expire it"
    cluster.down.clear()
    await asyncio.sleep(5)
    assert c.state is State.CONNECTED
    await c.close()


@virtual
async def test_another_cluster_in_the_place_of_its_own_is_warned_of_once_each_time(caplog):
    cluster = FakeCluster(("n1", "n2"))
    c = await cluster.connect(session=False)
    for code in (codes.BAD_ARGUMENTS, codes.BEHIND, codes.BAD_ARGUMENTS):
        cluster.refuse_hello = code
        cluster.drop()
        await asyncio.sleep(10)
        cluster.refuse_hello = None
        await asyncio.sleep(10)
        assert c.state is State.CONNECTED
    await c.close()
    assert [each.levelname for each in caplog.records] == ["WARNING"] * 2


@virtual
async def test_a_dead_address_does_not_hide_that_another_cluster_was_met():
    cluster = FakeCluster(("n1", "n2"))
    c = await cluster.connect(session=False)
    cluster.refuse_hello = codes.BAD_ARGUMENTS
    cluster.drop()
    await asyncio.sleep(5)
    cluster.down.update(cluster.nodes)
    with pytest.raises(Timeout, match=r"2181: n\d; refused before: not now"):
        await c.get("/")
    await c.close()


@virtual
async def test_a_lock_and_a_member_that_time_out_say_what_keeps_them_from_the_cluster():
    cluster = FakeCluster()
    c = await cluster.connect()
    cluster.refuse_hello = codes.BAD_ARGUMENTS
    cluster.drop()
    with pytest.raises(LockNotAcquired, match=r"waited 2\.0 s; .*not now"):
        async with c.lock("/l", wait=2):
            pass
    with pytest.raises(Timeout, match=r"not joined in time; .*not now"):
        async with c.join("/group"):
            pass
    await c.close()


@virtual
async def test_to_wait_until_ready_looks_at_no_listener():
    """Each of 10,000 members has one, and waits so when it comes back: that took seconds."""

    class Listener:
        __hash__ = None

        def __call__(self, _state):
            pass

        def __eq__(self, _other):
            pytest.fail("it was looked at")

    c = await FakeCluster().connect()
    c.on_state(Listener())
    await c.ready()
    await c.close()


@virtual
async def test_a_server_that_falls_silent_is_left_for_another_before_the_lease_ends():
    cluster = FakeCluster(("n1", "n2"))
    c = await cluster.connect(timeout_ms=9_000)
    states = []
    c.on_state(states.append)
    assert c.address.host == "n1"
    cluster.frozen.add("n1")
    await asyncio.sleep(8)
    assert c.address.host == "n2"
    assert State.LOST not in states
    await c.close()


@virtual
async def test_an_idle_session_lives_by_its_pings():
    cluster = FakeCluster()
    c = await cluster.connect(timeout_ms=4_000)
    states = []
    c.on_state(states.append)
    await asyncio.sleep(60)
    assert states == []
    pings = [request for request in cluster.requests if request[0] == ops.PING]
    assert 50 <= len(pings) <= 70
    await c.close()


@virtual
async def test_the_error_of_a_callback_does_not_stop_the_clock():
    cluster = FakeCluster()
    c = await cluster.connect(timeout_ms=4_000)
    asyncio.get_running_loop().set_exception_handler(lambda *_: None)
    states = []
    c.on_state(states.append)

    def wrong(*_):
        raise KeyError("the user's own")

    cluster.frozen.add("n1")
    c.submit(ops.GET, ("/",), wrong, timeout_ms=100)
    await asyncio.sleep(60)
    assert State.LOST in states
    await c.close()


@virtual
async def test_what_a_callback_asks_leaves_before_the_loop_turns():
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        (pipe,) = cluster.pipes
        answers = []

        def answered(code, _revision, _value):
            answers.append(code)
            if len(answers) == 1:
                c.submit(ops.GET, ("/",), answered)

        c.submit(ops.GET, ("/",), answered)
        written = []
        pipe.write = written.append
        await asyncio.sleep(0)
        await asyncio.sleep(0)
        (request,) = written
        (serial,) = [decode(body)[1] for body in FrameSplitter().split(request)]
        pipe.protocol.data_received(encode_frame([[serial, 0, 200, None]]))
        assert (answers, len(written)) == ([0], 2)
        pipe.protocol.data_received(encode_frame([[serial + 1, 0, 200, None]]))
        del pipe.write


@virtual
async def test_a_request_that_is_due_before_the_timer_has_it_set_anew():
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        await asyncio.sleep(0.1)
        cluster.frozen.add("n1")
        answers = []
        c.submit(ops.GET, ("/",), lambda code, *_: answers.append(code), timeout_ms=20)
        await asyncio.sleep(0.025)
        assert answers == [codes.TIMED_OUT]
        cluster.frozen.clear()


@virtual
async def test_a_limit_of_silence_that_is_shorter_than_the_timer_holds():
    cluster = FakeCluster(("n1", "n2"))
    async with await cluster.connect() as c:
        c.link.conversation.silence.limit_ms = 100
        await asyncio.sleep(0.7)
        cluster.frozen.add("n1")
        began = asyncio.get_running_loop().time()
        await c.get("/")
        assert asyncio.get_running_loop().time() - began == pytest.approx(0.1, abs=0.02)


@virtual
async def test_a_timer_is_not_looked_at_for_each_answer():
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        await c.get("/")
        asked = patch.object(
            Conversation, "deadline", autospec=True, side_effect=Conversation.deadline
        )
        with asked as deadline:
            for _ in range(100):
                await c.get("/")
        assert deadline.call_count <= 2


@virtual
async def test_a_callback_that_takes_its_time_does_not_put_the_end_of_the_lease_off():
    cluster = FakeCluster()
    c = await cluster.connect(timeout_ms=2_000)
    loop = asyncio.get_running_loop()
    lost_at = []

    def slow(*_):
        loop.jumping.now += 0.4

    cluster.frozen.add("n1")
    cluster.down.add("n1")
    await asyncio.sleep(0.1)
    over_at = loop.time() + c.lease_left()
    c.on_state(lambda state: state is State.LOST and lost_at.append(loop.time()))
    c.submit(ops.GET, ("/",), slow, timeout_ms=round(1000 * (c.lease_left() - 0.5)))
    await asyncio.sleep(10)
    assert lost_at == [pytest.approx(over_at, abs=0.01)]
    await c.close()


@virtual
async def test_a_closed_client_sets_no_timer_any_more():
    cluster = FakeCluster()
    c = await cluster.connect()
    await c.close()
    await asyncio.sleep(1)
    c.link.poke()  # as a recipe does that gives something up late
    with patch.object(Conversation, "wake", autospec=True) as wake:
        await asyncio.sleep(60)
    assert wake.call_count == 0
    answers = []
    c.submit(ops.GET, ("/",), lambda *answer: answers.append(answer), timeout_ms=700)
    await asyncio.sleep(1)
    assert [code for code, *_ in answers] == [codes.TIMED_OUT]


@pytest.mark.parametrize("kind", [KeyError, asyncio.CancelledError])
@virtual
async def test_the_error_of_a_callback_does_not_keep_others_from_hearing_that_all_is_over(kind):
    cluster, errors = FakeCluster(), []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: errors.append(context))
    c = await cluster.connect()
    held = await c.lock("/l").__aenter__()
    lost = []
    held.on_lost(lambda: lost.append(1))

    def wrong(*_):
        raise kind("the user's own")

    cluster.intercept = lambda _pipe, request: request[0] == ops.GET
    c.submit(ops.GET, ("/",), wrong)
    asking = asyncio.ensure_future(c.get("/"))
    await asyncio.sleep(0.1)
    await c.close()
    assert [type(each["exception"]) for each in errors] == [kind]
    assert lost == [1]
    with pytest.raises(Closed):
        await asyncio.wait_for(asking, 1)
    with contextlib.suppress(asyncio.CancelledError):  # that of the body of the lock
        await asyncio.sleep(1)


@virtual
async def test_the_error_of_a_callback_at_a_new_connection_does_not_end_the_client():
    cluster, errors = FakeCluster(("n1", "n2")), []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: errors.append(context))

    def wrong(*_):
        raise KeyError("the user's own")

    async with await cluster.connect(timeout_ms=9_000) as c:
        cluster.frozen.add("n1")
        c.submit(ops.PUT, ("/a", b"", False, []), wrong, timeout_ms=60_000)
        cluster.sessions.clear()
        await asyncio.sleep(30)
        assert c.state is State.CONNECTED
        assert [error["exception"].args for error in errors] == [("the user's own",)]


@pytest.mark.parametrize(
    ("tasks", "writer", "sends"),
    [(32, None, [32]), (100, None, [32, 68]), (100, 7, [100])],
)
@virtual
async def test_reads_of_many_woken_tasks_leave_early_and_mutations_together(tasks, writer, sends):
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        (pipe,) = cluster.pipes

        async def ask_twice(number):
            await c.request(ops.PING, ())
            await (c.put("/a", b"") if number == writer else c.get("/"))

        await c.get("/")  # earlier answers do not count
        cluster.intercept = lambda _pipe, request: request[0] == ops.PING
        asking = asyncio.gather(*map(ask_twice, range(tasks)))
        await asyncio.sleep(0.01)
        with patch.object(pipe, "write", wraps=pipe.write) as write:
            pipe.send(*([ping[1], codes.OK, 100, None] for ping in cluster.requests[-tasks:]))
            await asking
        assert [len(FrameSplitter().split(*each.args)) for each in write.mock_calls] == sends


@virtual
async def test_the_socket_is_not_asked_what_is_left_while_that_cannot_be_much():
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        with patch.object(cluster.pipes[0], "get_write_buffer_size", return_value=0) as look:
            await c.put("/a", bytes(100_000))
            await asyncio.sleep(60)
        assert look.call_count == 1


@pytest.mark.parametrize(("backlog", "sent_early"), [(WINDOW, WINDOW), (WINDOW + 1, 0)])
@virtual
async def test_more_than_a_window_is_not_looked_through_to_send_reads_early(backlog, sent_early):
    async with await FakeCluster().connect() as c:
        for _ in range(backlog):
            c.submit(ops.GET, ("/",), ignore)
        c.link._send_reads()
        assert c.link.conversation.requests.in_flight == sent_early


@virtual
async def test_what_is_asked_as_the_connection_ends_waits_for_the_next_one():
    cluster = FakeCluster()
    async with await cluster.connect() as c:
        await asyncio.sleep(0.1)
        pipe = cluster.pipes[0]
        with patch.object(pipe, "write") as write:  # uvloop's would raise
            pipe.close()
            await c.put("/a", b"")
        write.assert_not_called()
