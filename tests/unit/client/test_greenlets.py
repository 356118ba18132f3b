"""The blocking client in a process whose threads gevent or eventlet has made greenlets."""

import asyncio
import subprocess
import sys

import pytest

from coordsvc_client.greenlets import end_run
from coordsvc_client.wire import codes, ops

GEVENT = """
import gevent
from gevent import monkey
monkey.patch_all()
"""
EVENTLET = """
import eventlet
eventlet.monkey_patch()
"""
COMMON = """
import asyncio, contextlib, os, signal, sys, threading, time
from coordsvc_client import Closed, sync
from coordsvc_client.loopthread import LoopThread
"""
either = pytest.mark.parametrize("patch", [GEVENT, EVENTLET], ids=["gevent", "eventlet"])


def run(program, *arguments, patch=GEVENT):
    command = [sys.executable, "-c", patch + COMMON + program, *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=30, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.fixture
def endpoint(server):
    """That of a server which has no nodes and grants every lock, by the name of its host."""
    server.answers |= {
        ops.STAT: (codes.NO_NODE, None),
        ops.ACQUIRE: (codes.OK, [ops.HELD, 9, 9, 0]),
        ops.RELEASE: (codes.OK, True),
        ops.WATCH: (codes.OK, 7),
    }
    return server.endpoint.replace("127.0.0.1", "localhost")


def test_two_clients_work_side_by_side_and_beside_a_loop_of_the_programs_own(server):
    program = """
async def own():
    beside.post(asyncio.sleep(0.01))
    await asyncio.sleep(0.1)
    return asyncio.get_running_loop()

with sync.connect(sys.argv[1]) as first, sync.connect(sys.argv[1]) as second:
    assert first.exists("/") is second.exists("/") is None
    assert asyncio._get_running_loop() is None, "or Django refuses to ask its database"
    beside = LoopThread()
    assert asyncio.run(own()).is_closed()
    assert first.exists("/") is None
"""
    server.answers[ops.STAT] = (codes.NO_NODE, None)
    run(program, server.endpoint)


def test_nothing_of_the_loop_goes_on_in_the_child_of_a_fork():
    program = """
async def tick():
    while os.getpid() == parent:
        await asyncio.sleep(0.001)
    print("goes on", flush=True)

parent, thread = os.getpid(), LoopThread()
thread.post(tick())
time.sleep(0.01)
if os.fork() == 0:
    time.sleep(0.2)
    os._exit(0)
os.wait()
thread.stop()
"""
    assert run(program) == ""


@either
def test_a_signal_in_the_midst_of_the_loop_ends_the_program_and_the_client(endpoint, patch):
    """The client may have lost what it had half read."""
    program = """
signal.signal(signal.SIGTERM, lambda *_: sys.exit(7))
client = sync.connect(sys.argv[1])
events = client.watch("/")
client.lock("/l", on_lost=lambda: print("lost")).__enter__()
try:
    client.aio.loop.call_soon_threadsafe(signal.raise_signal, signal.SIGTERM)
    time.sleep(10)
except SystemExit as error:
    print(error.code)
try:
    next(events)
except Closed:
    print("closed")
client.close()
"""
    assert sorted(run(program, endpoint, patch=patch).split()) == ["7", "closed", "lost"]


@either
@pytest.mark.parametrize("where", ["callback", "selector"])
def test_any_other_exception_there_closes_it_and_tells_the_holder(endpoint, patch, where):
    """A selector of gevent's in which something was raised can fail for good."""
    program = """
import selectors
client = sync.connect(sys.argv[1])
events = client.watch("/")
client.lock("/l", on_lost=lambda: print("lost")).__enter__()
if sys.argv[2] == "selector":
    selectors.DefaultSelector.select = lambda *_: 1 / 0
else:
    client.aio.loop.call_soon_threadsafe(lambda: 1 / 0)
try:
    next(events)
except Closed:
    print("closed")
client.close()
"""
    assert sorted(run(program, endpoint, where, patch=patch).split()) == ["closed", "lost"]


@pytest.mark.skipif(sys.version_info < (3, 13), reason="no Python before 3.13 has that method")
def test_a_run_whose_end_was_passed_by_is_in_nobodys_way():
    loop = asyncio.new_event_loop()
    loop._run_forever_setup()
    end_run(loop)
    loop.close()
    assert asyncio.run(asyncio.sleep(0, "runs")) == "runs"


def test_a_task_that_is_lost_to_such_a_signal_keeps_nobody_waiting():
    program = """
async def lost():
    while True:
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.Future()

thread = LoopThread()
thread.post(lost())
with contextlib.suppress(KeyboardInterrupt):
    thread.loop.call_soon_threadsafe(signal.default_int_handler, 2, None)
    time.sleep(10)
thread.stop()
"""
    run(program)


def test_one_that_comes_while_the_loop_winds_up_ends_the_program_too():
    program = """
async def last():
    sys.exit(7)

thread = LoopThread()
thread.last = last
try:
    thread.stop()
    time.sleep(10)
except SystemExit as error:
    print(error.code)
"""
    assert run(program) == "7\n"


@either
def test_clients_look_up_a_name_at_the_same_time(endpoint, patch):
    program = """
def work():
    with sync.connect(sys.argv[1]) as client:
        print(client.exists("/"))

threads = [threading.Thread(target=work, daemon=True) for _ in range(4)]
for thread in threads:
    thread.start()
while any(thread.is_alive() for thread in threads):
    assert asyncio._get_running_loop() is None
    time.sleep(0)
"""
    assert run(program, endpoint, patch=patch) == "None\n" * 4


def test_calls_go_on_while_a_task_of_the_programs_own_waits_as_a_greenlet_does(endpoint):
    program = """
async def own():
    task = asyncio.current_task()
    print(gevent.spawn(client.exists, "/").get(timeout=10), client.exists("/"))
    assert asyncio.current_task() is task

with sync.connect(sys.argv[1]) as client:
    asyncio.run(own())
"""
    assert run(program, endpoint) == "None None\n"


def test_a_wrapper_around_get_ident_makes_no_greenlets():
    program = """
from coordsvc_client.greenlets import are_threads_greenlets
threading.get_ident = lambda real=threading.get_ident: real()
assert not are_threads_greenlets()
"""
    run(program, patch="")
