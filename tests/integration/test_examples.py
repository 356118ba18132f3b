"""The examples do what they say, with a real cluster."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import signal
import subprocess
import sys
import time

import pytest

from coordsvc_client.wire import ops
from examples import worker_pool
from examples.fenced_job import COMPUTE_S, RefusedError, Storage
from examples.worker_pool import share_out
from tests.integration.programs import ROOT, Program, coordctl, environment, programs
from tests.unit.client.fakecluster import FakeCluster
from tests.unit.client.virtual_loop import virtual

pytestmark = [pytest.mark.integration, pytest.mark.slow]
EXAMPLES = ROOT / "examples"
FREEZING = f"""
import itertools, runpy, signal, sys, time
lines, sleep = itertools.count(1), time.sleep
def compute(seconds):
    sleep(seconds)
    if seconds == {COMPUTE_S} and next(lines) == 2:
        signal.raise_signal(signal.SIGSTOP)
time.sleep = compute
del sys.argv[0]
runpy.run_path(sys.argv[0], run_name="__main__")
"""
"""Runs the fenced job, frozen just before it writes its second line."""


def test_shards_are_shared_out_evenly_and_completely():
    shares = share_out(7, ["a", "b", "c"])
    assert sorted(shard for share in shares.values() for shard in share) == list(range(7))
    assert {len(share) for share in shares.values()} == {2, 3}
    assert share_out(3, []) == {}


@virtual
async def test_a_worker_that_comes_while_shards_are_shared_out_gets_some_too():
    cluster = FakeCluster()

    def come(_pipe, request):
        """Another worker announces itself just before the assignment is written."""
        if request[0] == ops.PUT:
            cluster.intercept = None
            cluster.revision += 1
            cluster.do_create(0, f"{worker_pool.WORKERS}/ben", b"", 0, False, False, 0, [])

    async with await cluster.connect() as client:
        await client.create(worker_pool.SHARDS, "2", parents=True)
        await client.create(f"{worker_pool.WORKERS}/anna", parents=True)
        async with client.election(worker_pool.ELECTION).campaign() as term:
            cluster.intercept = come
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(10):
                    await worker_pool.assign_for_ever(client, term)
        assignment = (await client.get(worker_pool.ASSIGNMENT)).text
        assert json.loads(assignment) == {"anna": [0], "ben": [1]}


def test_the_workers_go_on_without_a_node_and_without_their_leader(cluster):
    with programs() as started:

        def worker(name):
            script = EXAMPLES / "worker_pool.py"
            started.append(Program(sys.executable, script, name, env=environment(cluster)))
            return started[-1]

        anna = worker("anna")
        anna.wait_for("anna works on [0, 1, 2, 3, 4, 5]")
        ben = worker("ben")
        ben.wait_for("ben works on [1, 3, 5]")
        coordctl(cluster, "put", "/pool/shards", "2")
        ben.wait_for("ben works on [1]")

        cluster.kill(cluster.leader())
        coordctl(cluster, "put", "/pool/shards", "4")
        ben.wait_for("ben works on [1, 3]")
        anna.wait_for("anna works on [0, 2]")

        leads = "leads with token"
        first = next(line for line in anna.lines if leads in line)
        anna.end(signal.SIGKILL)
        second = ben.wait_for(f"ben {leads}")
        assert int(second.split()[-1]) > int(first.split()[-1])
        ben.wait_for("ben works on [0, 1, 2, 3]")

        assert ben.end(signal.SIGTERM) == 0
        assert coordctl(cluster, "ls", "/pool/workers") == "", "he has left, not fallen silent"


def test_a_storage_refuses_a_token_that_is_too_old(tmp_path):
    storage = Storage(str(tmp_path / "db"))
    storage.append("a", token=3)
    storage.append("b", token=3)
    storage.append("c", token=7)
    with pytest.raises(RefusedError):
        Storage(str(tmp_path / "db")).append("late", token=3)
    assert storage.lines() == [(3, "a"), (3, "b"), (7, "c")]


def wait_for_line(storage: Storage, token: int) -> None:
    """Wait until one more line is written with this token."""
    until, seen = time.monotonic() + 20, len(storage.lines())
    while token not in {each for each, _ in storage.lines()[seen:]}:
        assert time.monotonic() < until, "nothing was written"
        time.sleep(0.05)


def test_what_a_frozen_holder_sends_late_is_refused(shared_cluster, tmp_path):
    place = str(tmp_path / "report.db")
    storage = Storage(place)
    script = EXAMPLES / "fenced_job.py"
    env = environment(shared_cluster, chroot="/fenced")
    holds = "working with token "
    with programs() as started:
        first = Program(sys.executable, "-c", FREEZING, script, place, env=env)
        started.append(first)
        old = int(first.wait_for(holds).removeprefix(holds))
        second = Program(sys.executable, script, place, env=env)
        started.append(second)

        new = int(second.wait_for(holds).removeprefix(holds))
        assert new > old
        wait_for_line(storage, new)
        assert storage.lines()[0][0] == old
        first.send(signal.SIGCONT)
        # The thread and the loop wake at the same time.
        said = {first.wait_for("refused", "stopped") for _ in range(2)}
        assert said == {
            f"refused: token {old} is too old",
            f"stopped: the lock with token {old} is lost",
        }

        second.end(signal.SIGKILL)
        newest = int(first.wait_for(holds).removeprefix(holds))
        assert newest > new
        wait_for_line(storage, newest)
    tokens = [token for token, _ in storage.lines()]
    assert tokens == sorted(tokens)


@pytest.mark.parametrize(
    ("event", "first_answer", "code"), [("changed", 124, 0), ("changed", 4, 4), ("", 5, 5)]
)
def test_only_for_a_change_an_outage_is_waited_out(tmp_path, event, first_answer, code):
    (tmp_path / "coordctl").write_text(f"#!/bin/sh\nmkdir asked && exit {first_answer}; printf new")
    (tmp_path / "coordctl").chmod(0o700)
    variables = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "COORDSVC_EVENT": event}
    command = (EXAMPLES / "config_reload.sh", "/config/web", "web.conf", "true")
    assert subprocess.call(command, env=variables, cwd=tmp_path, timeout=30) == code
    assert [file.read_text() for file in tmp_path.glob("web.conf")] == ([] if code else ["new"])


def test_a_file_follows_a_node(shared_cluster, tmp_path):
    file = tmp_path / "web.conf"
    file.touch(0o400)
    coordctl(shared_cluster, "put", "/config/web", "workers = 4")
    command = (EXAMPLES / "config_reload.sh", "/config/web", file, "sh", "-c")
    with programs() as started:
        script = Program(*command, f"cat {file}; echo", env=environment(shared_cluster))
        started.append(script)
        script.wait_for("workers = 4")
        for count in (5, 6, 7):
            coordctl(shared_cluster, "put", "/config/web", f"workers = {count}")
        script.wait_for("workers = 7")
        coordctl(shared_cluster, "rm", "/config/web")
        script.wait_for("is gone")
        coordctl(shared_cluster, "put", "/config/web", "workers = 8")
        script.wait_for("workers = 8")
    assert file.read_text() == "workers = 8"
    assert file.stat().st_mode & 0o777 == 0o600
