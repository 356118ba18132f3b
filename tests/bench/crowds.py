"""A change of the leader among many clients, which all come back at once.

The outage is that of `failover`, as a writer in a process of its own sees it. The crowd is another
process, on the same cores. Right behind the change a node is written that all watchers watch.
"""

from __future__ import annotations

import argparse
import asyncio
from collections.abc import Callable, Sequence
from dataclasses import asdict
from pathlib import Path
from statistics import median
from typing import Final, NamedTuple, cast

from coordsvc_client import connect
from tests.bench import calm, failover
from tests.bench.crowd import REQUEST_S
from tests.bench.failover import Change
from tests.bench.figures import print_table
from tests.bench.generator import Json, LoadError, LoadGenerator
from tests.bench.nodes import Nodes
from tests.bench.secure import SecureNodes
from tests.bench.throng import NEWS, Crowd
from tests.bench.workloads import fill_keys

AIMS_S: Final[dict[Change, float]] = {"kill -9": 0.3, "silence": 1.5, "hand-over": 0.3, "stop": 0.3}
LOSSES: Final = ("sessions lost", "writes failed", "told to read anew")
CALM_CORES: Final = 0.5
"""Ten thousand clients that only ping take less."""
CALM_S_MAX: Final = 15.0
IDLE_AFTER_S: Final = 13.0
"""How long the writer goes on among idle clients: they notice a silence at their next ping."""


class Scene(NamedTuple):
    """Among whom the leader changes."""

    crowd: Crowd
    at_follower: bool = False
    """Whether the writer knows only a follower."""
    cluster: Callable[[Path], Nodes] = Nodes


SCENES: Final = {
    "nobody": Scene(Crowd(0)),
    "nobody, through a follower": Scene(Crowd(0), at_follower=True),
    "64 who write": Scene(Crowd(64, writing=True)),
    "1,000 who write": Scene(Crowd(1000, writing=True)),
    "10,000 idle sessions": Scene(Crowd(10_000)),
    "1,000 with 100 watches": Scene(Crowd(1000, watches=100)),
    "10,000 with 10 watches": Scene(Crowd(10_000, watches=10)),
    "1,000 over TLS": Scene(Crowd(1000, watches=1), cluster=SecureNodes),
    "1,000 who write over TLS": Scene(Crowd(1000, writing=True), cluster=SecureNodes),
    "3,000 over TLS": Scene(Crowd(3000, watches=1), cluster=SecureNodes),
}


class Seen(NamedTuple):
    """At one change of the leader."""

    outage_s: float
    heard_s: float
    """Until the last watcher had the event of the write behind it; 0 if nobody watches."""
    terms: int
    """How many have begun: one, if nothing went wrong."""


def measure(
    folder: Path, scene: Scene, changes: Sequence[Change], *, rounds: int
) -> tuple[dict[Change, list[Seen]], Json]:
    """Return what each change of each round came to, and the crowd's `LOSSES` in all of them.

    Raises:
        LoadError: the leader has not changed, or a watcher has not heard of it.

    """
    found: dict[Change, list[Seen]] = {change: [] for change in changes}
    with scene.cluster(folder) as nodes, LoadGenerator() as writer, LoadGenerator() as throng:
        fill_keys(writer, nodes)
        throng.run("gather", where=nodes.endpoints, crowd=asdict(scene.crowd))
        fared: Json = {}
        for change in list(changes) * rounds:
            if not scene.crowd.writing:
                pids = [throng.pid, *nodes.roles().values()]
                calm.wait(pids, cores=CALM_CORES, look_s=0.5, looks=2, within_s=CALM_S_MAX)
            seen, fared = _change(nodes, writer, throng, scene, change)
            found[change].append(seen)
        throng.run("disperse")
    return found, {name: fared[name] for name in LOSSES}


def _change(
    nodes: Nodes, writer: LoadGenerator, throng: LoadGenerator, scene: Scene, change: Change
) -> tuple[Seen, Json]:
    leader = nodes.leader()
    term = _term(nodes)
    where = nodes.door("follower") if scene.at_follower else nodes.endpoints
    are_idle = scene.crowd.clients and not scene.crowd.writing
    failover.begin_writing(writer, where, IDLE_AFTER_S if are_idle else failover.AFTER_S)
    signalled = asyncio.run(_change_and_announce(nodes, leader, change))
    outage_s = failover.outage_seen(writer, signalled)
    fared = throng.run("fared")
    terms = _term(nodes) - term
    if not terms:
        raise LoadError(f"{leader} still leads after a {change}: there was no outage to measure")
    failover.bring_back(nodes, leader, change)
    heard_s = cast("float", fared["heard"]) - signalled if scene.crowd.watches else 0.0
    return Seen(outage_s, heard_s, terms), fared


async def _change_and_announce(nodes: Nodes, leader: str, change: Change) -> float:
    async with connect(nodes.endpoints, timeout=REQUEST_S) as herald:
        signalled = await asyncio.to_thread(failover.unseat, nodes, leader, change)
        await herald.put(NEWS, b"")
    return signalled


def _term(nodes: Nodes) -> int:
    return int(nodes.metric(nodes.leader(), "coordsvc_raft_term"))


def row_of(title: str, change: Change, seen: Sequence[Seen], losses: Json) -> list[str]:
    """Return a row of the table. No aim is met among clients that have lost something."""
    outages = sorted(one.outage_s for one in seen)
    heard_s = median(one.heard_s for one in seen)
    lost = ", ".join(f"{count} {name}" for name, count in losses.items() if count)
    met = median(outages) <= AIMS_S[change] and not lost
    return [
        title,
        change,
        f"{median(outages):.3f}",
        f"{outages[0]:.3f} to {outages[-1]:.3f}",
        f"≤ {AIMS_S[change]}",
        "met" if met else "MISSED",
        f"{heard_s:.2f}" if heard_s else "",
        str(max(one.terms for one in seen)),
        lost,
    ]


def rows_of(title: str, folder: Path, *, rounds: int) -> list[list[str]]:
    """Measure a scene. One that breaks down has missed its aims, and the others are still told."""
    try:
        found, losses = measure(folder, SCENES[title], list(AIMS_S), rounds=rounds)
    except LoadError as error:
        return [[title, "", "", "", "", "MISSED", "", "", str(error)]]
    return [row_of(title, change, seen, losses) for change, seen in found.items()]


def main(options: argparse.Namespace) -> None:
    """Print a row for each kind of change among each crowd."""
    rows = []
    for number, title in enumerate(SCENES):
        if options.only in title:
            rows += rows_of(title, options.folder / f"crowd{number}", rounds=options.rounds or 3)
            print(f"  among {title}: done", flush=True)
    print_table(
        ("among", "change", "outage, s", "from, to", "aim", "", "all have heard, s", "terms", ""),
        rows,
    )
