"""What else a leader gets done while clients keep it busy: newcomers, events, a follower's return.

Work of which a fixed amount is done in each round of the event loop starves when rounds are long.
"""

from __future__ import annotations

import argparse
import math
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from statistics import median
from typing import Final, TypeAlias, cast

from tests.bench.fanout import Fanout, run_fanout
from tests.bench.figures import print_table
from tests.bench.generator import LoadError, LoadGenerator
from tests.bench.memory import SMALL, TREE
from tests.bench.mixed import APPLIED, LOOK_S, WRITES
from tests.bench.nodes import Nodes
from tests.bench.pauses import take_snapshot
from tests.bench.secure import SecureNodes
from tests.bench.workloads import KEYS, Loop, fill, fill_keys

Loads: TypeAlias = tuple[Loop, ...]

LOADS: Final[dict[str, Loads]] = {
    "idle": (),
    "100 read in bulk": (WRITES, Loop("local", 20_000, 100)),
    "1,000 read": (WRITES, Loop("local", 1_000, 1_000)),
}
NEWCOMERS: Final = 300
WATCHERS: Final = 1_000
RETURN_S_MAX: Final = 60.0


@contextmanager
def kept_busy(nodes: Nodes, loads: Loads) -> Iterator[None]:
    """Keep up each load at the leader, by a process of its own.

    Raises:
        LoadError: a request of theirs has failed.

    """
    with ExitStack() as stack:
        generators = [stack.enter_context(LoadGenerator()) for _ in loads]
        door = [nodes.door("leader")]
        for generator, loop in zip(generators, loads, strict=True):
            generator.run("connect", addresses=door, connections=loop.connections)
        for generator, loop in zip(generators, loads, strict=True):
            shape = {"workload": loop.workload, "outstanding": loop.outstanding}
            generator.run("press", keys=KEYS, value_bytes=loop.value_bytes, **shape)
        yield
        if errors := [found for each in generators if (found := each.run("relent"))]:
            raise LoadError(f"the load has had errors: {errors}")


def letting_in_s(cluster: Callable[[Path], Nodes], folder: Path, loads: Loads) -> float:
    """Return how long it takes until NEWCOMERS have a session."""
    with cluster(folder) as nodes, LoadGenerator() as generator:
        fill_keys(generator, nodes)
        door = [nodes.door("leader")]
        with kept_busy(nodes, loads):
            answer = generator.run("connect", addresses=door, connections=NEWCOMERS)
    return cast("float", answer["seconds"])


def telling_s(folder: Path, loads: Loads) -> float:
    """Return the median time from a write until the last of WATCHERS has its event."""
    with Nodes(folder) as nodes, LoadGenerator() as generator:
        fill_keys(generator, nodes)
        with kept_busy(nodes, loads):
            return run_fanout(generator, nodes, Fanout(WATCHERS), seconds=0)[0].p50_us / 1e6


def return_s(folder: Path, loads: Loads) -> float:
    """Return how long a follower that has missed a large tree takes to be within LOOK_S again."""
    with Nodes(folder) as nodes, LoadGenerator() as generator:
        fill_keys(generator, nodes)
        leader = nodes.leader()
        follower = next(name for name in nodes.nodes if name != leader)
        nodes.kill(follower)
        fill(generator, nodes, TREE, count=2 * SMALL)
        take_snapshot(nodes, leader)
        with kept_busy(nodes, loads):
            began = time.monotonic()
            nodes.restart(follower)
            nodes.leader()
            while time.monotonic() < began + RETURN_S_MAX:
                applied = nodes.metric(leader, APPLIED)
                time.sleep(LOOK_S)
                if nodes.metric(follower, APPLIED) >= applied:
                    return time.monotonic() - began
    return math.inf


CHORES: Final[dict[str, Callable[[Path, Loads], float]]] = {
    f"{NEWCOMERS} connect in the clear": partial(letting_in_s, Nodes),
    f"{NEWCOMERS} connect over TLS": partial(letting_in_s, SecureNodes),
    f"an event reaches {WATCHERS:,} watchers": telling_s,
    f"a follower is sent {2 * SMALL:,} nodes": return_s,
}


def main(options: argparse.Namespace) -> None:
    """Print a row for each chore, a column for each load."""
    chosen = [title for title in CHORES if options.only in title]
    found: dict[tuple[str, str], list[float]] = {(a, b): [] for a in chosen for b in LOADS}
    for number in range(options.rounds or 3):
        for place, ((title, load), times) in enumerate(found.items()):
            times.append(CHORES[title](options.folder / f"{number}-{place}", LOADS[load]))
            print(f"  {title}; {load}: {times[-1]:.2f} s", flush=True)
    print(f"Seconds: median (from, to). With readers go {WRITES.outstanding:,} writes at a time.")
    cells = {at: f"{median(s):.2f} ({min(s):.2f}, {max(s):.2f})" for at, s in found.items()}
    print_table(("", *LOADS), ([a, *(cells[a, b] for b in LOADS)] for a in chosen))
