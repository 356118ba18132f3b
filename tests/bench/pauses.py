"""What holds up a running cluster with a large tree: the garbage collector, and a snapshot.

One thing after the other is done to it, while a client of this process reads from the leader. The
time of a read includes waiting for a core and behind the load; that of the collector is its CPU.
"""

from __future__ import annotations

import argparse
import asyncio
import time
from collections.abc import Callable
from functools import partial
from typing import NamedTuple
from urllib.request import ProxyHandler, build_opener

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
WATCHES = 100_000
CONNECTIONS = 10_000
BURST = 10_000
"""New nodes behind each step: what has piled up for the collector shows when objects get more."""
WRITING_S = 5.0
PROBE_PAUSE_S = 0.002
SNAPSHOT_S_MAX = 300.0
SNAPSHOT = "the leader takes a snapshot"


class Seen(NamedTuple):
    """Of the leader, during one step."""

    slowest_read_ms: float
    before_bytes: int
    most_bytes: int


async def _probe(nodes: Nodes, step: Callable[[], object]) -> Seen:
    pid = nodes.roles()["leader"]
    before = most = proc.rss_bytes(pid)
    slowest_s = 0.0
    async with connect(nodes.door("leader")) as client:
        doing = asyncio.create_task(asyncio.to_thread(step))
        while not doing.done():
            began = time.perf_counter()
            await client.get(key(0), consistency="stale")
            slowest_s = max(slowest_s, time.perf_counter() - began)
            most = max(most, proc.rss_bytes(pid))
            await asyncio.sleep(PROBE_PAUSE_S)
        await doing
    return Seen(slowest_s * 1000, before, most)


def _take_snapshot(nodes: Nodes) -> None:
    """Ask for a backup: its answer begins when a snapshot of the present state is written."""
    leader = nodes.leader()
    before = nodes.metric(leader, SNAPSHOTS)
    url = f"http://{nodes.nodes[leader].plan.http_address}/v1/snapshot"
    build_opener(ProxyHandler({})).open(url, timeout=SNAPSHOT_S_MAX).close()
    assert nodes.metric(leader, SNAPSHOTS) > before, "no snapshot was taken"


def _steps(nodes: Nodes, generator: LoadGenerator, count: int) -> dict[str, Callable[[], object]]:
    run = partial(generator.run, addresses=[nodes.door("leader")])
    writes = workloads.Loop("write", 64, 1)
    tree = {"template": TREE, "first": 0, "last": count, "fan": workloads.KEYS}
    return {
        f"{count:,} nodes are made": lambda: workloads.fill(generator, nodes, TREE, count=count),
        "writes": lambda: workloads.run_loop(generator, nodes, writes, seconds=WRITING_S),
        SNAPSHOT: lambda: _take_snapshot(nodes),
        "all nodes are replaced": lambda: run(
            "replace_nodes", value_bytes=workloads.VALUE_BYTES, **tree
        ),
        f"{CONNECTIONS:,} connections are": lambda: run("replace_connections", count=CONNECTIONS),
        f"{WATCHES:,} watches are": lambda: run("replace_watches", watches=WATCHES),
    }


def _verdict(what: str, figure: float, aim: float) -> str:
    return f"{what}: {figure:.1f} (aim: at most {aim:.0f}) {'ok' if figure <= aim else 'MISSED'}"


def main(options: argparse.Namespace) -> None:
    """Print a row for each step, and whether the aims are met."""
    seen: dict[str, Seen] = {}
    gc_ms: dict[str, float] = {}
    with Nodes(options.folder) as nodes, LoadGenerator() as generator:
        workloads.fill_keys(generator, nodes)
        for name, step in _steps(nodes, generator, LARGE if options.large else SMALL).items():
            seen[name] = asyncio.run(_probe(nodes, step))
            workloads.fill(generator, nodes, f"/burst{len(seen)}/{{number}}", count=BURST)
            gc_ms[name] = max(nodes.metric(each, LONGEST_GC) for each in nodes.nodes) * 1000
    print_table(
        ("step", "longest GC so far, ms", "slowest read, ms", "leader, MiB"),
        (
            [name, f"{gc_ms[name]:.1f}", f"{it.slowest_read_ms:.1f}", str(it.most_bytes // MIB)]
            for name, it in seen.items()
        ),
    )
    snapshot = seen[SNAPSHOT]
    added = snapshot.most_bytes / snapshot.before_bytes - 1
    print(_verdict("longest pause of any node's collector, ms", max(gc_ms.values()), PAUSE_MS_MAX))
    print(_verdict("slowest read during the snapshot, ms", snapshot.slowest_read_ms, PAUSE_MS_MAX))
    print(_verdict("memory that the snapshot adds, %", added * 100, SNAPSHOT_SHARE_MAX * 100))
