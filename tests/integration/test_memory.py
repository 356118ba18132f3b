"""What a burst of load takes of a real node's memory is given back."""

from __future__ import annotations

import asyncio
import os
import socket
import time
from contextlib import ExitStack

import pytest

from coordsvc.base import limits
from coordsvc.base.vocabulary import codes, ops
from coordsvc_client import connect
from coordsvc_client.dialing import host_and_port
from tests.bench.proc import rss_bytes
from tests.integration.cluster import Cluster
from tests.integration.raw import Raw

pytestmark = [pytest.mark.integration, pytest.mark.slow]
LOAD_BYTES = 120 * limits.MIB
CLIENTS = 300
WATCHES = 10
KEPT = limits.HISTORY_BYTES_MAX + limits.LOG_BYTES_KEPT_BEHIND + 24 * limits.MIB
"""What a node may go on holding: history, log entries, and what the allocator does not return."""
SETTLE_S = 60.0
"""A snapshot under way holds what it has yet to write; after it the holes are given back."""


def rss_with_a_crowd(address: str, pid: int) -> int:
    """Return a node's resident bytes while many clients watch; they are gone afterwards."""
    with ExitStack() as sockets:
        crowd = []
        for _ in range(CLIENTS):
            each = sockets.enter_context(Raw(address))
            # At once, or a node hangs up; and with a session that outlasts the coming of the rest.
            each.hello(timeout_ms=limits.SESSION_TIMEOUT_MS_MAX)
            for _ in range(WATCHES):
                assert each.ask(ops.WATCH, "/big", ops.WATCH_SUBTREE, 0, False)[1] == codes.OK
            crowd.append(each)
        peak = rss_bytes(pid)
        for each in crowd:
            assert each.ask(ops.CLOSE)[1] == codes.OK
    return peak


@pytest.mark.parametrize("kib", [512, 200, 60, 20])
async def test_memory_returns_after_load(tmp_path, kib):
    value = os.urandom(kib * limits.KIB)
    with Cluster(tmp_path, nodes=1, options=("--snapshot-every-bytes", "16777216")) as cluster:
        pid = cluster.nodes["n1"].pid
        async with await connect(cluster.endpoints) as client:
            await client.create("/warm", b"")
            await client.create("/big", b"")
            start = rss_bytes(pid)
            for number in range(LOAD_BYTES // len(value)):
                await client.put(f"/big/{number}", value)
            # In a thread: our own session needs its heartbeats meanwhile.
            peak = await asyncio.to_thread(rss_with_a_crowd, cluster.plans[0].client_address, pid)
            assert peak > start + LOAD_BYTES, "the load was felt"
            await client.delete("/big", recursive=True)
            # Small changes move the history and the log on, as time does.
            for number in range(200):
                await client.put("/warm", b"%d" % number)
            until = time.monotonic() + SETTLE_S
            while rss_bytes(pid) > start + KEPT and time.monotonic() < until:
                await asyncio.sleep(0.5)
                await client.put("/warm", b"")
            took = time.monotonic() - until + SETTLE_S
            end = rss_bytes(pid)
            print(f"start {start >> 20} MiB, peak {peak >> 20} MiB, end {end >> 20} MiB")
            print(f"settled in {took:.1f} s; the node said:", cluster.logs(), sep="\n")
            assert end <= start + KEPT


def hang_up_on(address: str, page: str, times: int) -> None:
    """Ask for more than the kernel's buffers take, and leave while the node waits for room."""
    for _ in range(times):
        with socket.create_connection(host_and_port(address), timeout=30) as line:
            line.sendall(f"GET {page} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode() * 12)
            assert b"200" in line.recv(20)
            time.sleep(0.15)


@pytest.mark.parametrize("page", ["/v1/snapshot", "/v1/tree/0?data"])
async def test_answers_that_were_broken_off_are_not_kept(tmp_path, page):
    with Cluster(tmp_path, nodes=1) as cluster:
        pid, address = cluster.nodes["n1"].pid, cluster.plans[0].http_address
        async with connect(cluster.endpoints) as client:
            for number in range(12):
                await client.put(f"/{number}", os.urandom(1_000_000))
        hang_up_on(address, page, 10)
        start = rss_bytes(pid)
        hang_up_on(address, page, 50)
        assert rss_bytes(pid) - start < 25 * limits.MIB, "each would be more than a MiB"
