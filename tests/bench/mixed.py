"""Two loads at once: writes at the leader, and other clients who keep a node busy.

One closed loop alone slows down when its node does. Here the log grows whatever a follower does.
"""

from __future__ import annotations

import argparse
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from tests.bench.figures import Measure, print_table, thousands
from tests.bench.generator import LoadGenerator
from tests.bench.nodes import Nodes
from tests.bench.workloads import Loop, fill_keys, run_loop

WRITES = Loop("write", 1_024, 4)
OTHERS = (
    Loop("local", 4_000, 20, "follower"),
    Loop("local", 1_000, 1_000, "follower"),
    Loop("read", 1_000, 1_000, "follower"),
    Loop("write", 50_000, 100, "follower"),
    Loop("local", 4_000, 20),
    Loop("local", 1_000, 1_000),
)
APPLIED = "coordsvc_raft_applied_index"
LOOK_S = 0.5


@dataclass(frozen=True, slots=True)
class Mixed:
    """One round."""

    writes: Measure
    other: Measure
    behind: int
    """The most entries that a follower was seen to have applied fewer than the leader."""


def behind(nodes: Nodes, leader: str) -> int:
    """Return by how many entries a follower lags at least: the leader is asked first."""
    ahead = nodes.metric(leader, APPLIED)
    last = min(nodes.metric(name, APPLIED) for name in nodes.nodes if name != leader)
    return max(0, int(ahead - last))


def measure(folder: Path, other: Loop, *, seconds: float) -> Mixed:
    """Return a round on fresh nodes; each load has a process of its own."""
    with (
        Nodes(folder) as nodes,
        ThreadPoolExecutor(2) as threads,
        LoadGenerator() as writer,
        LoadGenerator() as others,
    ):
        fill_keys(writer, nodes)
        loads = ((writer, WRITES), (others, other))
        for generator, loop in loads:  # it stays connected, so that both begin at the same time
            run_loop(generator, nodes, loop, seconds=0.5)
        leader, most = nodes.leader(), 0
        runs = [threads.submit(run_loop, by, nodes, loop, seconds=seconds) for by, loop in loads]
        while wait(runs, LOOK_S).not_done:
            most = max(most, behind(nodes, leader))
        return Mixed(runs[0].result(), runs[1].result(), most)


def row_of(other: Loop, rounds: list[Mixed]) -> list[str]:
    """Return medians of rates and times, the worst lag, and all errors."""
    row = [other.title, f"{other.outstanding:,}", f"{other.connections:,}"]
    for found in ([each.other for each in rounds], [each.writes for each in rounds]):
        row.append(thousands(median(each.per_s for each in found)))
        row.append(thousands(median(each.p99_us for each in found) / 1000))
    errors = sum(each.writes.errors + each.other.errors for each in rounds)
    return [*row, f"{max(each.behind for each in rounds):,}", str(errors)]


def main(options: argparse.Namespace) -> None:
    """Print a row for each other load."""
    found: dict[Loop, list[Mixed]] = {other: [] for other in OTHERS}
    for number in range(options.rounds or 3):
        for place, (other, rounds) in enumerate(found.items()):
            folder = options.folder / f"{number}-{place}"
            rounds.append(measure(folder, other, seconds=options.seconds or 8.0))
    print(f"Beside {WRITES.outstanding:,} writes outstanding at the leader:")
    head = (
        "other load", "outst.", "conns", "per s", "p99 ms", "the writes, per s", "p99 ms",
        "a follower behind by", "errors",
    )  # fmt: skip
    print_table(head, (row_of(other, rounds) for other, rounds in found.items()))
