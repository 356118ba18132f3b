"""From exec to service: fresh nodes, and nodes that have a tree to load."""

from __future__ import annotations

import argparse
import random
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from statistics import median
from typing import cast

from tests.bench.generator import LoadGenerator
from tests.bench.memory import SMALL, TREE
from tests.bench.nodes import Nodes
from tests.bench.workloads import fill, fill_keys

WITHIN_S = 120.0
SETTLE_S = 4.0
"""After filling, before all are killed: what a service does in quiet, it has done."""
ALONE_S = (2.0, 3.0)
"""So long a node is left without the others: at random, not to fall in with its attempts."""
KEY = "/bench/key000007"


def time_to_write(
    nodes: Nodes, generator: LoadGenerator, *, expect: str = KEY
) -> tuple[float, float]:
    """Start all nodes; return seconds until a write and a read of `expect`, and until all serve."""
    began = time.time()
    nodes.start_all()
    generator.start("once", addresses=nodes.addresses, within_s=WITHIN_S, expect=expect)
    answer = generator.answer()
    nodes.leader()
    return cast("float", answer["at"]) - began, time.time() - began


def start_times(folder: Path, rounds: int) -> list[tuple[float, float]]:
    """Return the times of fresh clusters."""
    found = []
    with LoadGenerator() as generator:
        for number in range(rounds):
            place = folder / f"start{number}"
            nodes = Nodes(place)
            try:
                found.append(time_to_write(nodes, generator))
            finally:
                nodes.stop()
    return found


@contextmanager
def filled(folder: Path) -> Iterator[tuple[Nodes, LoadGenerator]]:
    """Yield a cluster with a tree, which has had its quiet."""
    with Nodes(folder / "restart") as nodes, LoadGenerator() as generator:
        fill_keys(generator, nodes)
        fill(generator, nodes, TREE, count=SMALL)
        generator.run("drop_clients")
        time.sleep(SETTLE_S)
        yield nodes, generator


def restart_time(nodes: Nodes, generator: LoadGenerator) -> tuple[float, float]:
    """Kill all nodes of a `filled` cluster; return the times of their start."""
    nodes.kill_all()
    last = TREE.format(number=SMALL - 1, branch=(SMALL - 1) // 1000)
    return time_to_write(nodes, generator, expect=last)


def return_time(nodes: Nodes, generator: LoadGenerator, *, stays: str, returns: str) -> float:
    """Leave one node alone; return seconds from the exec of a second one until a write."""
    (third,) = set(nodes.nodes) - {stays, returns}
    nodes.kill(returns)
    nodes.kill(third)
    time.sleep(random.uniform(*ALONE_S))
    began = time.time()
    nodes.restart(returns)
    answer = generator.run("once", addresses=nodes.addresses, within_s=WITHIN_S, expect=KEY)
    nodes.restart(third)
    nodes.leader()
    return cast("float", answer["at"]) - began


def _seconds(found: Sequence[float]) -> str:
    return f"{median(found):.2f} s ({min(found):.2f} to {max(found):.2f})"


def _print(what: str, found: list[tuple[float, float]]) -> None:
    writes, ready = zip(*found, strict=True)
    print(
        f"{what}: first write accepted after {_seconds(writes)},"
        f" all three ready after {_seconds(ready)}, {len(found)} rounds"
    )


def start(options: argparse.Namespace) -> None:
    """Print how long fresh nodes take from exec to service."""
    _print("start", start_times(options.folder, options.rounds or 5))


def quorum(options: argparse.Namespace) -> None:
    """Print how soon a node that starts gives a lone one its majority back."""
    with Nodes(options.folder / "quorum") as nodes, LoadGenerator() as generator:
        fill_keys(generator, nodes)
        generator.run("drop_clients")
        first, _, last = nodes.nodes
        for stays, returns in ((first, last), (last, first)):  # who dials depends on the names
            found = [
                return_time(nodes, generator, stays=stays, returns=returns)
                for _ in range(options.rounds or 5)
            ]
            print(f"{returns} comes back to {stays}: first write accepted after {_seconds(found)}")


def restart(options: argparse.Namespace) -> None:
    """Print how long nodes with a tree take from exec to service."""
    what = f"restart of all three with {SMALL:,} nodes of 100 B"
    with filled(options.folder) as cluster:
        _print(what, [restart_time(*cluster) for _ in range(options.rounds or 3)])
