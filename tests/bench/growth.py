"""What a write costs as everything around it grows: it should cost the same.

Two clusters stand side by side. One stays small, the other grows; after each step both are
probed in turn, again and again, and the leader's CPU per write is compared, 64 outstanding on one
connection. The first size is the same on both: it shows the noise.
"""

from __future__ import annotations

import argparse
import contextlib
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from operator import methodcaller
from statistics import median

from tests.bench import calm, large
from tests.bench.figures import print_table
from tests.bench.generator import LoadGenerator
from tests.bench.memory import TREE
from tests.bench.nodes import Nodes
from tests.bench.pairs import Ratio, in_turns
from tests.bench.workloads import Loop, fill, fill_keys, renew_keys, run_loop

FLAT = 1.2
"""The large cluster may spend so many times what the small one does."""
WRITE = Loop("write", 64, 1)
CHURN = Loop("churn", 64, 1)
SCATTERED = Loop("write", 64, 1, scattered=(TREE, 0))
"""Over as many nodes as a side has at the time: no cache holds a large tree."""
WIDE = "/bench/wide{number:07d}"
"""Beside the nodes that the probe creates and deletes: all are children of one parent."""
ROUNDS = 40
SECONDS, WARM_S = 0.2, 0.05
SETTLE_S_MAX = 60.0  # a snapshot of a million nodes takes ten seconds
CALM_S, CALM_LOOKS, CALM_SHARE = 0.5, 6, 0.05
"""At rest is who uses no more than this share of a processor in so many looks."""


@dataclass(slots=True)
class Side:
    """One of the two clusters, with who drives it and who holds sessions and watches on it."""

    nodes: Nodes
    generator: LoadGenerator
    holder: LoadGenerator
    filled: int = 0

    def fill(self, template: str, first: int, count: int) -> None:
        """Create nodes `first` to `count`, and behind them those that the probe writes."""
        if count > first:
            fill(self.generator, self.nodes, template, first=first, count=count)
        self.filled = count
        renew_keys(self.generator, self.nodes)

    def hold(self, what: str, count: int) -> None:
        """Hold so many sessions or watches."""
        self.holder.run(f"hold_{what}", addresses=self.nodes.addresses, **{what: count})

    def settle(self) -> None:
        """Wait until the leader is at rest: growing ends in a snapshot, which is told apart.

        The heartbeats of many sessions may keep it from that for ever, so not without end.
        """
        pid = self.nodes.roles()["leader"]
        calm.wait([pid], cores=CALM_SHARE, look_s=CALM_S, looks=CALM_LOOKS, within_s=SETTLE_S_MAX)

    def cost(self, loop: Loop, seconds: float) -> float:
        """Return the leader's CPU µs per operation in one round."""
        if loop is SCATTERED:
            loop = replace(loop, scattered=(TREE, self.filled))
        found = run_loop(self.generator, self.nodes, loop, seconds=seconds, warm_s=WARM_S)
        assert not found.errors, "a request that fails is cheap"
        return found.cpu_us["leader"]


@dataclass(frozen=True, slots=True)
class Growth:
    """Something that grows: how, through which sizes, and what is done meanwhile."""

    subject: str
    loop: Loop
    counts: Sequence[int]
    grow: Callable[[Side, int, int], None]
    """Called with the side, the present count and the one to reach."""
    at_last: Sequence[tuple[str, Loop]] = ()
    """What else is probed at the largest size, each with its subject."""


@dataclass(frozen=True, slots=True)
class Step:
    """One size, beside the smallest."""

    subject: str
    count: int
    pairs: Sequence[tuple[float, float]]
    """Per round, CPU µs of the small and of the large cluster."""

    @property
    def verdict(self) -> str:
        """Return what the table says: ratios on both sides of the bound prove nothing."""
        _, low, high = Ratio.of(self.pairs)
        if high <= FLAT:
            return "flat"
        return "not flat" if low > FLAT else "noisy"


def growths(*, a_million: bool) -> list[Growth]:
    """Return everything that is made to grow."""
    nodes = [1_000, 10_000, 100_000] + [1_000_000] * a_million
    return [
        Growth(
            "nodes",
            WRITE,
            nodes,
            lambda side, now, to: side.fill(TREE, now, to),
            [("nodes, any of them written", SCATTERED), ("nodes, one comes or goes", CHURN)],
        ),
        Growth(
            "children of one parent",
            CHURN,
            [1, 1_000, 100_000],
            lambda side, now, to: side.fill(WIDE, now, to),
        ),
        Growth(
            "watches elsewhere",
            WRITE,
            [10, 1_000, 10_000, 100_000],
            lambda side, _now, to: side.hold("watches", to),
        ),
        Growth(
            "idle sessions",
            WRITE,
            [10, 1_000, 10_000],
            lambda side, _now, to: side.hold("sessions", to),
        ),
    ]


def measure(
    growth: Growth, small: Side, large: Side, options: argparse.Namespace
) -> Iterator[Step]:
    """Grow one side step by step; give the cost at each size beside the smallest."""
    rounds, seconds = options.rounds or ROUNDS, options.seconds or SECONDS
    growth.grow(small, 0, growth.counts[0])
    now = 0
    for count in growth.counts:
        growth.grow(large, now, count)
        now = count
        for side in (small, large):
            side.settle()
        more = growth.at_last if count == growth.counts[-1] else ()
        for subject, loop in ((growth.subject, growth.loop), *more):
            cost = methodcaller("cost", loop, seconds)
            yield Step(subject, count, in_turns(cost, small, large, rounds=rounds))
        print(f"  {growth.subject}: {count:,}", flush=True)


def main(options: argparse.Namespace) -> None:
    """Print the cost of a write at every size, and whether it is flat."""
    steps: list[Step] = []
    for number, growth in enumerate(growths(a_million=options.large)):
        if options.only not in growth.subject:
            continue
        with contextlib.ExitStack() as running:
            sides = []
            for name in ("small", "large"):
                nodes = running.enter_context(Nodes(options.folder / f"{name}{number}"))
                generator, holder = (running.enter_context(LoadGenerator()) for _ in "ab")
                fill_keys(generator, nodes)
                sides.append(Side(nodes, generator, holder))
            steps += measure(growth, sides[0], sides[1], options)
    print_table(
        ("as these grow", "count", "small µs", "large µs", "ratio", "95 % within", "verdict"),
        (
            [
                step.subject,
                f"{step.count:,}",
                *(f"{median(costs):.2f}" for costs in zip(*step.pairs, strict=True)),
                *Ratio.of(step.pairs).cells,
                step.verdict,
            ]
            for step in steps
        ),
    )
    if not options.only:
        print()
        large.main(options)
