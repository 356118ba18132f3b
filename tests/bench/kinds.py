"""Requests as programs make them, in turns with the plain ones that comparisons are made of."""

from __future__ import annotations

import argparse
from dataclasses import replace
from functools import partial
from typing import Final, NamedTuple

from coordsvc_client import sync
from tests.bench.figures import print_table
from tests.bench.flows import ruled
from tests.bench.generator import LoadError, LoadGenerator
from tests.bench.nodes import Nodes
from tests.bench.pairs import HEAD, Pairs, cells_of, in_turns
from tests.bench.workloads import Loop, fill_keys, run_loop

OUTSTANDING: Final = 64
ROUNDS: Final = 30
SECONDS: Final = 0.25
WARM_S: Final = 0.05
USER: Final = "bench:secret"


class Kind(NamedTuple):
    """A closed loop, and the plain one that it stands beside."""

    title: str
    plain: Loop
    loop: Loop


WRITE: Final = Loop("write", OUTSTANDING, 1)
CHURN: Final = Loop("churn", OUTSTANDING, 1)
LOCK: Final = Loop("lock", OUTSTANDING, 1)
READ: Final = Loop("read", OUTSTANDING, 1, awaited=True)
LONE_LOCK: Final = Loop("lock", 1, 1, awaited=True)
KINDS: Final = (
    Kind("write, once more: the noise", WRITE, WRITE),
    Kind("write of a version", WRITE, replace(WRITE, workload="versioned")),
    Kind("write under a guard", WRITE, replace(WRITE, workload="guarded")),
    Kind("write by a user", WRITE, replace(WRITE, user=USER)),
    Kind("write by a user, with access rules", WRITE, replace(WRITE, workload="ruled", user=USER)),
    Kind("write in a transaction", WRITE, replace(WRITE, workload="transaction")),
    Kind("two writes in a transaction", WRITE, replace(WRITE, workload="pair")),
    Kind("create + delete, in sequence", CHURN, replace(CHURN, workload="sequence")),
    Kind("lock + unlock cycle by a user", LOCK, replace(LOCK, user=USER)),
    Kind("a lock that 64 want, beside one", LONE_LOCK, Loop("contended", 64, 64, awaited=True)),
    Kind("exists, beside a read", READ, replace(READ, workload="exists")),
)


def prepare(generator: LoadGenerator, nodes: Nodes) -> None:
    """Make the nodes that all kinds write."""
    fill_keys(generator, nodes)
    with sync.connect(f"{USER}@{nodes.door('leader')}") as client:
        for number in range(OUTSTANDING):
            client.create(ruled(number), acl={"me": "all"})


def compare(
    generator: LoadGenerator, nodes: Nodes, kind: Kind, *, rounds: int, seconds: float
) -> Pairs:
    """Return rounds of the plain workload and of this kind.

    Raises:
        LoadError: requests have failed, which costs less than to carry them out.

    """
    measure = partial(run_loop, generator, nodes, seconds=seconds, warm_s=WARM_S)
    pairs = in_turns(measure, kind.plain, kind.loop, rounds=rounds)
    if errors := sum(found.errors for pair in pairs for found in pair):
        raise LoadError(f"{kind.title}: {errors} requests failed")
    return pairs


def main(options: argparse.Namespace) -> None:
    """Print each kind as a ratio to its plain one."""
    rounds, seconds = options.rounds or ROUNDS, options.seconds or SECONDS
    rows = []
    with Nodes(options.folder) as nodes, LoadGenerator() as generator:
        prepare(generator, nodes)
        for kind in KINDS:
            if options.only in kind.title:
                pairs = compare(generator, nodes, kind, rounds=rounds, seconds=seconds)
                rows.append([kind.title, *cells_of(pairs)])
    print(f"As a ratio to the plain one; medians of {rounds} pairs")
    print_table(("kind", *HEAD), rows)
