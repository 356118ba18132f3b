"""The blocking client in a process whose threads gevent has made greenlets."""

import subprocess
import sys

from coordsvc_client.wire import codes, ops

PATCHED = """
from gevent import monkey
monkey.patch_all()

import asyncio, os, sys, time
from coordsvc_client import sync
from coordsvc_client.loopthread import LoopThread
"""


def run(program, *arguments):
    command = [sys.executable, "-c", PATCHED + program, *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=30, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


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
