"""What holds up a running cluster with a large tree: the garbage collector, and a snapshot.

One thing after the other is done to it, while two clients of this process read and write at the
leader. Their times include waiting for a core and behind the load; the collector's is its CPU.
Beside them one only sleeps: when that takes long, it was the machine that stood still.
"""

from __future__ import annotations

import argparse
import asyncio
import time
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import NamedTuple, TypeAlias
from urllib.request import ProxyHandler, build_opener

from coordsvc.cli.localnode import RUNNING
from coordsvc_client import connect
from tests.bench import proc, workloads
from tests.bench.figures import print_table
from tests.bench.flows import key
from tests.bench.generator import LoadGenerator
from tests.bench.large import PAUSE_MS_MAX, SNAPSHOT_SHARE_MAX
from tests.bench.memory import LARGE, MIB, SMALL, TREE
from tests.bench.nodes import Nodes

LONGEST_GC = "coordsvc_gc_pause_max_seconds"
SNAPSHOTS = "coordsvc_snapshot_duration_seconds_count"
SNAPSHOT_INDEX = "coordsvc_snapshot_index"
WATCHES = 100_000
CONNECTIONS = 10_000
BURST = 10_000
"""New nodes behind each step: what has piled up for the collector shows when objects get more."""
WRITING_S = 5.0
IDLE_S = 15.0
"""About as long as a snapshot of a million nodes: it shows what the machine does by itself."""
AFTERMATH_S = 4.0
LOOK_S = 0.01
PROBE_PAUSE_S = 0.002
SNAPSHOT_S_MAX = 300.0
ROUNDS = 3
SNAPSHOT = "all take a snapshot"
WITHOUT = "the leader takes one meanwhile"
"""And with it forgets the entries that it has held for who is left behind."""
SENDING = "it is sent a snapshot"

Step: TypeAlias = tuple[str, Callable[[], object]]


class Seen(NamedTuple):
    """During one step."""

    slowest_read_ms: float
    slowest_write_ms: float
    longest_sleep_ms: float
    leader_bytes: int
    growth: float
    """The most that a node's memory has grown, as a share of what it was."""


async def _slowest_ms(ask: Callable[[], Awaitable[object]], doing: asyncio.Task[object]) -> float:
    slowest_s = 0.0
    while not doing.done():
        began = time.perf_counter()
        await ask()
        slowest_s = max(slowest_s, time.perf_counter() - began)
        await asyncio.sleep(PROBE_PAUSE_S)
    return slowest_s * 1000


async def _longest_sleep_ms(doing: asyncio.Task[object]) -> float:
    longest_s = 0.0
    while not doing.done():
        began = time.perf_counter()
        await asyncio.sleep(PROBE_PAUSE_S)
        longest_s = max(longest_s, time.perf_counter() - began)
    return longest_s * 1000


async def _most_bytes(pids: list[int], doing: asyncio.Task[object]) -> dict[int, int]:
    most = dict.fromkeys(pids, 0)
    while not doing.done():
        most = {pid: max(most[pid], proc.rss_bytes(pid)) for pid in pids}
        await asyncio.sleep(LOOK_S)
    return most


async def _probe(leader: int, pids: list[int], door: str, step: Callable[[], object]) -> Seen:
    before = {pid: proc.rss_bytes(pid) for pid in pids}
    async with connect(door) as reader, connect(door) as writer:
        doing = asyncio.create_task(asyncio.to_thread(step))
        read_ms, write_ms, sleep_ms, most = await asyncio.gather(
            _slowest_ms(partial(reader.get, key(0), consistency="stale"), doing),
            _slowest_ms(partial(writer.put, key(0), bytes(workloads.VALUE_BYTES)), doing),
            _longest_sleep_ms(doing),
            _most_bytes(pids, doing),
        )
        await doing
    growth = max(most[pid] / before[pid] for pid in pids) - 1
    return Seen(read_ms, write_ms, sleep_ms, most[leader], growth)


def _ask_for_backup(nodes: Nodes, name: str) -> None:
    """Its answer begins when a snapshot of the present state is written."""
    url = f"http://{nodes.nodes[name].plan.http_address}/v1/snapshot"
    build_opener(ProxyHandler({})).open(url, timeout=SNAPSHOT_S_MAX).close()


def take_snapshot(nodes: Nodes, *names: str) -> None:
    """Have these nodes take one, all at once.

    Their metrics are read one after the other: three at once keep both cores for 10 ms.
    """
    before = {name: nodes.metric(name, SNAPSHOTS) for name in names}
    with ThreadPoolExecutor() as pool:
        list(pool.map(partial(_ask_for_backup, nodes), names))
    for name in names:
        assert nodes.metric(name, SNAPSHOTS) > before[name], "no snapshot was taken"


def _take_snapshots(nodes: Nodes, *names: str) -> None:
    """All at once, as they do by themselves; it is over when the log behind them has gone."""
    take_snapshot(nodes, *names)
    time.sleep(AFTERMATH_S)


def _leave_behind(nodes: Nodes, generator: LoadGenerator, leader: str, follower: str) -> None:
    nodes.pause(follower)
    generator.run("replace_nodes", addresses=[nodes.address_of(leader)], **_tree(SMALL))


def _send_snapshot(nodes: Nodes, leader: str, follower: str) -> None:
    index, until = nodes.metric(leader, SNAPSHOT_INDEX), time.monotonic() + SNAPSHOT_S_MAX
    nodes.resume(follower)
    while nodes.metric(follower, SNAPSHOT_INDEX) < index:
        assert time.monotonic() < until, "no snapshot was installed"
        time.sleep(1)
    time.sleep(AFTERMATH_S)


def _tree(count: int) -> dict[str, object]:
    shape = {"template": TREE, "fan": workloads.KEYS, "value_bytes": workloads.VALUE_BYTES}
    return {"first": 0, "last": count, **shape}


def _steps(nodes: Nodes, generator: LoadGenerator, count: int, rounds: int) -> list[Step]:
    leader = nodes.leader()
    follower = next(name for name in nodes.nodes if name != leader)
    run = partial(generator.run, addresses=[nodes.address_of(leader)])
    writes = workloads.Loop("write", 64, 1)
    taking: list[Step] = [
        ("writes", lambda: workloads.run_loop(generator, nodes, writes, seconds=WRITING_S)),
        ("nothing", lambda: time.sleep(IDLE_S)),
        (SNAPSHOT, lambda: _take_snapshots(nodes, *nodes.nodes)),
    ]
    sending: list[Step] = [
        ("a follower is left behind", lambda: _leave_behind(nodes, generator, leader, follower)),
        (WITHOUT, lambda: _take_snapshots(nodes, leader)),
        (SENDING, lambda: _send_snapshot(nodes, leader, follower)),
    ]
    return [
        (f"{count:,} nodes are made", lambda: workloads.fill(generator, nodes, TREE, count=count)),
        *taking * rounds,
        ("all nodes are replaced", lambda: run("replace_nodes", **_tree(count))),
        (f"{CONNECTIONS:,} connections are", lambda: run("replace_connections", count=CONNECTIONS)),
        (f"{WATCHES:,} watches are", lambda: run("replace_watches", watches=WATCHES)),
        *sending * rounds,
    ]


def verdict(what: str, figures: list[float], aim: float) -> str:
    """Return a line that has the figure of each round, and is judged by the worst."""
    missed = sum(figure > aim for figure in figures)
    told = ", ".join(f"{figure:.1f}" for figure in figures)
    outcome = f"MISSED in {missed} of {len(figures)}" if missed else "ok"
    return f"{what}: {told} (aim: at most {aim:.0f}) {outcome}"


def _tell(seen: list[tuple[str, Seen]], gc_ms: list[float]) -> None:
    print_table(
        (
            "step",
            "longest GC so far, ms",
            "slowest read, ms",
            "write, ms",
            "sleep, ms",
            "leader, MiB",
        ),
        (
            [
                name,
                *(f"{ms:.1f}" for ms in (gc, it.slowest_read_ms, it.slowest_write_ms)),
                f"{it.longest_sleep_ms:.1f}",
                str(it.leader_bytes // MIB),
            ]
            for (name, it), gc in zip(seen, gc_ms, strict=True)
        ),
    )
    print(verdict("longest pause of any node's collector, ms", [max(gc_ms)], PAUSE_MS_MAX))
    for step in (SNAPSHOT, WITHOUT, SENDING):
        rounds = [it for name, it in seen if name == step]
        for what, figures, aim in (
            ("slowest read, ms", [it.slowest_read_ms for it in rounds], PAUSE_MS_MAX),
            ("slowest write, ms", [it.slowest_write_ms for it in rounds], PAUSE_MS_MAX),
            ("a node grows by, %", [it.growth * 100 for it in rounds], SNAPSHOT_SHARE_MAX * 100),
        ):
            print(verdict(f"{step}: {what}", figures, aim))


def main(options: argparse.Namespace) -> None:
    """Print a row for each step, and whether the aims are met."""
    seen: list[tuple[str, Seen]] = []
    gc_ms: list[float] = []
    count, rounds = LARGE if options.large else SMALL, options.rounds or ROUNDS
    with Nodes(options.folder) as nodes, LoadGenerator() as generator:
        workloads.fill_keys(generator, nodes)
        roles, door = nodes.roles(), nodes.door("leader")
        for name, step in _steps(nodes, generator, count, rounds):
            found = asyncio.run(_probe(roles["leader"], list(roles.values()), door, step))
            seen.append((name, found))
            workloads.fill(generator, nodes, f"/burst{len(seen)}/{{number}}", count=BURST)
            running = (each for each, node in nodes.nodes.items() if node.state == RUNNING)
            gc_ms.append(max(nodes.metric(each, LONGEST_GC) for each in running) * 1000)
    _tell(seen, gc_ms)
