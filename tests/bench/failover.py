"""Outage of writes when the leader dies, or falls silent.

A client with all addresses writes one after another. The outage is the longest time after the
signal in which nothing was answered.
"""

from __future__ import annotations

import argparse
import random
import time
from itertools import pairwise
from pathlib import Path
from statistics import median
from typing import Literal, TypeAlias, cast

from tests.bench.generator import LoadGenerator
from tests.bench.nodes import Nodes
from tests.bench.workloads import VALUE_BYTES, fill_keys

BEFORE_S = 1.5
AFTER_S = 6.0
SETTLE_S = 1.0

Change: TypeAlias = Literal["kill -9", "silence", "hand-over", "stop"]


def outage_s(signalled: float, moments: list[float], ended: float) -> float:
    """Return the longest time without an answer between the signal and the end of the watch.

    Nothing else counts from the signal on: a later hiccup, longer than a short outage, would
    be taken for seconds of it.
    """
    after = sorted((signalled, *(moment for moment in moments if moment > signalled), ended))
    return max(later - earlier for earlier, later in pairwise(after))


def outages(folder: Path, *, rounds: int, silent: bool) -> list[float]:
    """Return the outages of `rounds` deaths of leaders, in seconds."""
    found = []
    change: Change = "silence" if silent else "kill -9"
    with Nodes(folder / "failover") as nodes, LoadGenerator() as generator:
        fill_keys(generator, nodes)
        for _ in range(rounds):
            leader = nodes.leader()
            begin_writing(generator, nodes.endpoints, AFTER_S)
            found.append(outage_seen(generator, unseat(nodes, leader, change)))
            bring_back(nodes, leader, change)
    return found


def begin_writing(generator: LoadGenerator, where: str, after_s: float) -> None:
    """Start the writer; return when it has written for a while, at any moment of a heartbeat."""
    generator.start("steady", where=where, measure_s=BEFORE_S + after_s, value_bytes=VALUE_BYTES)
    time.sleep(BEFORE_S + random.random() / 4)


def unseat(nodes: Nodes, leader: str, change: Change) -> float:
    """Have the leader lead no more; return when that was begun, in seconds since 1970."""
    signalled = time.time()
    if change == "silence":
        nodes.pause(leader)
    elif change == "kill -9":
        nodes.kill(leader)
    elif change == "stop":
        nodes.terminate(leader)
    else:
        nodes.http(leader, "/v1/cluster/leader", method="POST", body={})
    return signalled


def outage_seen(generator: LoadGenerator, signalled: float) -> float:
    """Wait for the writer to end; return its outage, in seconds."""
    answer = generator.answer()
    return outage_s(signalled, cast("list[float]", answer["moments"]), float(str(answer["ended"])))


def bring_back(nodes: Nodes, name: str, change: Change) -> None:
    """Undo what `unseat` did to a node."""
    if change == "silence":
        nodes.resume(name)
    elif change != "hand-over":
        nodes.restart(name)
    time.sleep(SETTLE_S)
    nodes.leader()


def main(options: argparse.Namespace) -> None:
    """Print the outages of writes."""
    found = outages(options.folder, rounds=options.rounds or 5, silent=options.stop)
    how = "SIGSTOP" if options.stop else "kill -9"
    print(
        f"outage of writes after {how} of the leader: median {median(found):.3f} s,"
        f" max {max(found):.3f} s, {len(found)} rounds: "
        + " ".join(f"{seconds:.3f}" for seconds in found)
    )
