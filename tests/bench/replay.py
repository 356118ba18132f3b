"""Clients beside a member that has started again and still applies its log.

It has its ports open and votes, but can answer nobody until it is through. All clients know all
addresses, and two members could serve them.
"""

from __future__ import annotations

import argparse
import asyncio
import time
from collections.abc import Iterator
from contextlib import AsyncExitStack, contextmanager
from pathlib import Path
from statistics import median
from typing import NamedTuple

from coordsvc.cli.localnode import HOST
from coordsvc_client import Client, connect
from tests.bench.failover import outage_s
from tests.bench.generator import LoadGenerator
from tests.bench.memory import TREE
from tests.bench.nodes import Nodes
from tests.bench.start import SETTLE_S, WITHIN_S
from tests.bench.workloads import fill

ENTRIES = 150_000
CLIENTS = 12
PAUSE_S = 0.005
AFTER_S = 0.5
JOINED_S = 0.3
"""From when its port opens: by then it has heard of the leader, and of what is decided."""


class Round(NamedTuple):
    """One start of a member."""

    waits_s: list[float]
    busy_s: float
    """Until the member answered a read over HTTP: below a second, the waits show nothing."""


@contextmanager
def with_a_long_log(folder: Path, entries: int) -> Iterator[Nodes]:
    """Yield a cluster with so many entries behind its snapshot: too few for another, in quiet."""
    before = entries * 4 // 3
    with Nodes(folder / "replay") as nodes:
        with LoadGenerator() as generator:
            fill(generator, nodes, TREE, count=before)
            time.sleep(2 * SETTLE_S)
            fill(generator, nodes, TREE, first=before, count=before + entries)
        yield nodes


async def _restart_a_follower(nodes: Nodes, leader: str) -> str:
    """Return its name, soon after it has begun to listen."""
    name = next(name for name in nodes.nodes if name != leader)
    await asyncio.to_thread(nodes.kill, name)
    nodes.restart(name)
    async with asyncio.timeout(WITHIN_S):
        while True:
            try:
                _, writer = await asyncio.open_connection(HOST, nodes.nodes[name].plan.client_port)
            except OSError:
                await asyncio.sleep(PAUSE_S)
            else:
                writer.close()
                await asyncio.sleep(JOINED_S)
                return name


def _wait_until_it_reads(nodes: Nodes, name: str) -> None:
    until = time.monotonic() + WITHIN_S
    while nodes.http(name, "/health") != {"health": "true", "reason": ""}:
        if time.monotonic() > until:
            raise TimeoutError(f"{name} answers no read after {WITHIN_S} s")
        time.sleep(0.05)


async def _arrive(nodes: Nodes) -> float:
    began = time.time()
    async with connect(nodes.endpoints, timeout=WITHIN_S) as client:
        await client.put("/arrived", b"")
        return time.time() - began


async def arrivals(nodes: Nodes) -> Round:
    """Return the time that each of some new clients takes to its first write."""
    name = await _restart_a_follower(nodes, await nodes.wait_leader())
    began = time.time()
    found = await asyncio.gather(*(_arrive(nodes) for _ in range(CLIENTS)))
    await asyncio.to_thread(_wait_until_it_reads, nodes, name)
    return Round(found, time.time() - began)


async def _write(client: Client, moments: list[float]) -> None:
    while True:
        await client.put("/written", b"")
        moments.append(time.time())
        await asyncio.sleep(2 * PAUSE_S)


async def outages(nodes: Nodes) -> Round:
    """Kill the leader; return for how long each of some clients had no answer."""
    leader = await nodes.wait_leader()
    answered: list[list[float]] = [[] for _ in range(CLIENTS)]
    async with AsyncExitStack() as stack:
        clients = [
            await stack.enter_async_context(connect(nodes.endpoints, timeout=WITHIN_S))
            for _ in answered
        ]
        name = await _restart_a_follower(nodes, leader)
        for client, moments in zip(clients, answered, strict=True):
            stack.callback(asyncio.create_task(_write(client, moments)).cancel)
        signalled = time.time()
        await asyncio.to_thread(nodes.kill, leader)
        await asyncio.to_thread(_wait_until_it_reads, nodes, name)
        busy_s = time.time() - signalled
        await asyncio.sleep(AFTER_S)
        ended = time.time()
    nodes.restart(leader)
    await asyncio.to_thread(_wait_until_it_reads, nodes, leader)
    return Round([outage_s(signalled, moments, ended) for moments in answered], busy_s)


def _print(what: str, rounds: list[Round]) -> None:
    print(
        f"{what}: median {median(each for found in rounds for each in found.waits_s):.2f} s;"
        f" the slowest of {CLIENTS} in each round: "
        + " ".join(f"{max(found.waits_s):.2f}" for found in rounds)
        + "; it answered over HTTP after "
        + " ".join(f"{found.busy_s:.1f}" for found in rounds)
    )


def main(options: argparse.Namespace) -> None:
    """Print how long clients wait while a member applies its log."""
    rounds = range(options.rounds or 5)
    with with_a_long_log(options.folder, ENTRIES) as nodes:
        print(f"while a restarted member applies {ENTRIES:,} entries")
        _print("a new client's first write", [asyncio.run(arrivals(nodes)) for _ in rounds])
        _print("outage after kill -9 of the leader", [asyncio.run(outages(nodes)) for _ in rounds])
