import asyncio
import multiprocessing
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import patch

import pytest
import uvloop

from coordsvc_client import Closed, LockLost, loopthread, sync
from coordsvc_client.loopthread import LoopThread
from coordsvc_client.wire import codes, ops
from tests.unit.fakeserver import STAT


def test_closing_ends_what_other_threads_wait_for():
    thread = LoopThread()
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(thread.call, asyncio.sleep(1_000))
        thread.call(asyncio.sleep(0.01))
        thread.stop()
        with pytest.raises(Closed):
            waiting.result(timeout=10)
    with pytest.raises(Closed):
        thread.call(asyncio.sleep(0))


def use_what_was_left_behind(client, listing):
    with pytest.raises(RuntimeError, match="connect after a fork"):
        next(listing)
    with pytest.raises(RuntimeError, match="connect after a fork"):
        client.exists("/")
    with pytest.raises(RuntimeError), client.lock("/l"):
        pytest.fail("nobody would keep it")
    client.close()


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")  # that is what it is about
def test_the_child_of_a_fork_is_told_that_the_client_stayed_behind(server):
    server.answers[ops.CHILDREN] = (codes.OK, [[["a", b"", STAT], ["b", b"", STAT]], 0])
    server.answers[ops.STAT] = (codes.NO_NODE, None)
    with sync.connect(server.endpoint) as c:
        listing = c.nodes("/")
        next(listing)
        child = multiprocessing.get_context("fork").Process(
            target=use_what_was_left_behind, args=(c, listing)
        )
        child.start()
        child.join(10)
        child.kill()
        assert child.exitcode == 0
        assert c.exists("/") is None, "the parent goes on"


def work_below_the_parent_s_lock(held, lock):
    assert held.lost, "the parent may give it back, and nobody would hear of it here"
    with pytest.raises(LockLost):
        held.check()
    lock.__exit__(SystemExit, SystemExit(), None)  # whoever ends here unwinds the body as well


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_the_child_of_a_fork_has_none_of_its_parent_s_locks(server):
    server.answers[ops.ACQUIRE] = (codes.OK, [ops.HELD, 11, 12, 0])
    with sync.connect(server.endpoint) as c:
        lock = c.lock("/l")
        with lock as held:
            child = multiprocessing.get_context("fork").Process(
                target=work_below_the_parent_s_lock, args=(held, lock)
            )
            child.start()
            child.join(10)
            child.kill()
            assert child.exitcode == 0
            held.check()


GARBAGE = """
import gc
def work():
    with client.lock("/l"):
        yield from client.nodes("/")
def forget():
    left = work(); next(left)
    ring = [left]; ring.append(ring)
gc.disable(); forget()
"""
LEFT_OPEN = {
    "a listing": "left = client.nodes('/'); next(left)",
    "a lock in a generator": """
def work():
    with client.lock("/l"):
        yield 1
left = work(); next(left)
""",
    "a client in a generator": """
def work():
    with sync.connect(sys.argv[1]):
        yield 1
left = work(); next(left)
""",
    "garbage that a call comes upon": f"""{GARBAGE}
hand_over = client._thread.loop.call_soon_threadsafe
client._thread.loop.call_soon_threadsafe = lambda *call: (gc.collect(), hand_over(*call))
client.exists("/")
""",
    "garbage that the client's thread comes upon": f"""{GARBAGE}
client._thread.loop.call_soon_threadsafe(gc.collect)
client.exists("/")
""",
}


@pytest.mark.parametrize("left_open", LEFT_OPEN.values(), ids=LEFT_OPEN)
def test_a_program_ends_whatever_it_has_left_open(server, left_open):
    """Python closes generators when it has stopped the client's thread: nobody would answer."""
    server.answers[ops.CHILDREN] = (codes.OK, [[["a", b"1", STAT]], 7])
    server.answers[ops.ACQUIRE] = (codes.OK, [ops.HELD, 11, 12, 0])
    server.answers[ops.STAT] = (codes.NO_NODE, None)
    program = f"""
import sys
from coordsvc_client import sync
client = sync.connect(sys.argv[1])
{left_open}
print("end")
"""
    done = subprocess.run(
        [sys.executable, "-c", program, server.endpoint],
        capture_output=True,
        text=True,
        timeout=10,
        check=False,
    )
    assert (done.returncode, done.stdout, done.stderr) == (0, "end\n", "")


def test_a_callback_that_wants_to_exit_does_not_end_the_thread():
    thread, reported = LoopThread(), []
    thread.loop.set_exception_handler(lambda _, what: reported.append(what))
    thread.loop.call_soon_threadsafe(sys.exit, 1)
    asyncio.run_coroutine_threadsafe(asyncio.sleep(0.01), thread.loop).result(10)
    thread.stop()
    assert "cannot end the program" in reported[0]["message"]


def test_an_interruption_at_any_point_of_a_call_leaves_nothing_running_and_nothing_held():
    """Python looks for signals when it enters a function, and when one written in C returns."""
    thread, points = LoopThread(), 0

    def interrupt(_frame, event, _argument):
        nonlocal left
        left -= event in ("call", "c_return")
        if left < 0:
            raise KeyboardInterrupt  # which also ends the profiling

    while True:
        left, waiting = points, asyncio.sleep(0.002)
        try:
            sys.setprofile(interrupt)
            thread.call(waiting)
            sys.setprofile(None)
        except KeyboardInterrupt:
            points += 1
        else:
            break
        asyncio.run_coroutine_threadsafe(asyncio.sleep(0.005), thread.loop).result(10)
        assert not asyncio.all_tasks(thread.loop)
        waiting.close()  # it may not have been handed over
    assert points > 10
    thread.stop()


@pytest.mark.parametrize("handed_over", [True, False])
def test_an_interruption_while_a_call_is_handed_over_leaves_nothing_running(
    monkeypatch, handed_over
):
    thread = LoopThread()
    hand_over = thread.loop.call_soon_threadsafe

    def interrupted(*call):
        monkeypatch.undo()
        if handed_over:
            hand_over(*call)
        raise KeyboardInterrupt

    monkeypatch.setattr(thread.loop, "call_soon_threadsafe", interrupted)
    waiting = asyncio.sleep(1_000)
    with pytest.raises(KeyboardInterrupt):
        thread.call(waiting)
    thread.call(asyncio.sleep(0.01))
    assert waiting.cr_frame is None
    thread.stop()


def test_so_does_one_while_its_answer_is_waited_for(monkeypatch):
    thread, waiting = LoopThread(), asyncio.sleep(1_000)

    def interrupted(_outcome):
        monkeypatch.undo()
        raise KeyboardInterrupt

    monkeypatch.setattr(loopthread._Outcome, "wait", interrupted)
    with pytest.raises(KeyboardInterrupt):
        thread.call(waiting)
    thread.call(asyncio.sleep(0.01))
    assert waiting.cr_frame is None
    thread.stop()


SIGNALLED = """
import asyncio, sys, threading
from coordsvc_client import Closed
from coordsvc_client.loopthread import LoopThread

def wait_for_another_caller():
    other = threading.Thread(target=thread.call, args=(asyncio.sleep(0),), daemon=True)
    other.start()
    other.join()

def stop():
    thread.stop()

def signal(_frame, event, _argument):
    global left
    left -= event in ("call", "c_return")
    if left == 0:
        sys.setprofile(None)
        globals()[sys.argv[1]]()

for point in range(1, 1_000):
    thread, left, waiting = LoopThread(), point, asyncio.sleep(0)
    sys.setprofile(signal)
    try:
        thread.call(waiting)
    except Closed:
        assert sys.argv[1] == "stop"
    sys.setprofile(None)
    thread.stop()
    if left > 0:
        break
assert point > 10
"""


@pytest.mark.parametrize("handler", ["wait_for_another_caller", "stop"])
def test_a_signal_s_handler_at_any_point_of_a_call_hangs_nobody(handler):
    command = [sys.executable, "-c", SIGNALLED, handler]
    done = subprocess.run(command, capture_output=True, text=True, timeout=30, check=False)
    assert (done.returncode, done.stderr) == (0, "")


def test_two_that_stop_it_at_once_do_not_end_the_winding_up(monkeypatch):
    monkeypatch.setattr(asyncio, "new_event_loop", uvloop.new_event_loop)
    thread, ended = LoopThread(), []

    async def last():
        ended.append(await asyncio.sleep(0.01, "all"))

    def stop_twice():
        thread._leave()
        thread.loop.call_soon(thread._leave)
        thread._leave()

    thread.last = last
    thread.loop.call_soon_threadsafe(stop_twice)
    thread.stop()
    assert ended == ["all"]


def test_a_call_is_not_wrapped_by_a_tracer_which_would_hide_it_from_an_interruption():
    async def traced(steps):
        return await steps

    async def own():
        return asyncio.current_task().get_coro()

    thread, asked = LoopThread(), own()
    thread.loop.set_task_factory(lambda loop, steps, **_: asyncio.Task(traced(steps), loop=loop))
    assert thread.call(asked) is asked
    thread.stop()


@pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")
def test_nobody_waits_for_a_loop_that_cannot_run():
    with patch.object(LoopThread, "_run_until_stopped", side_effect=RuntimeError("another runs")):
        thread = LoopThread()
        thread._thread.join()
    with pytest.raises(Closed):
        thread.call(asyncio.sleep(0))
