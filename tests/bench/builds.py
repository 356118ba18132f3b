"""This build in turns with another: whether a change has made anything faster or slower.

Each has its own three nodes and load generator. Two clusters of one build can differ by a few per
cent for as long as they run, so the rounds are spread over several fresh ones.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final
from unittest.mock import patch

from coordsvc.base.compiled import is_compiled
from tests.bench.figures import Measure, print_table
from tests.bench.generator import EVENT_LOOPS, ROOT, LoadGenerator
from tests.bench.nodes import Nodes
from tests.bench.pairs import HEAD, Pairs, cells_of, in_turns
from tests.bench.workloads import TITLES, Loop, fill_keys, run_loop

CLUSTERS: Final = 3
ROUNDS: Final = 14
"""With each of the clusters."""
SECONDS: Final = 0.25
WARM_S: Final = 0.05
SHAPES: Final = ((1, 1), (64, 1), (64, 64), (1000, 1000))
"""Outstanding, and over how many connections."""
CROWD: Final = 1_000
CROWD_LONGER: Final = 4
"""So many outstanding are answered in waves, of which a round is to hold several."""
TELLS_IF_COMPILED: Final = "from coordsvc.base.compiled import is_compiled; print(is_compiled())"


class BuildError(Exception):
    """The two builds cannot be compared; the text says why."""


@dataclass(frozen=True, slots=True)
class Build:
    """The running processes of one tree."""

    nodes: Nodes
    generator: LoadGenerator

    def measure(self, loop: Loop, seconds: float) -> Measure:
        """Return one round. Raises BuildError if a request has failed, or none was answered."""
        longer = CROWD_LONGER if loop.outstanding >= CROWD else 1
        found = run_loop(
            self.generator, self.nodes, loop, seconds=seconds * longer, warm_s=WARM_S * longer
        )
        if found.errors or not found.per_s:
            raise BuildError(
                f"{name_of(loop)}: {found.errors} requests failed, and {found.per_s:.0f} a second"
                " were answered: if the machine is busy, give more --seconds"
            )
        return found


@contextmanager
def _importing_from(tree: Path) -> Iterator[None]:
    """Have the processes that are started meanwhile run the code of `tree`."""
    with patch.dict(os.environ, PYTHONPATH=os.pathsep.join((str(tree), str(tree / "client")))):
        yield


def require_alike(tree: Path) -> None:
    """Raise BuildError unless `tree` is a whole one, and compiled just if this one is."""
    for part in ("coordsvc", "client/coordsvc_client", "tests/bench"):
        if not (tree / part).is_dir():  # Python would take the installed one in its place
            raise BuildError(f"{tree} has no {part}: give the root of another checkout")
    with _importing_from(tree):
        told = subprocess.check_output([sys.executable, "-P", "-c", TELLS_IF_COMPILED], text=True)
    if told.strip() != str(is_compiled()):
        raise BuildError("only one build is compiled: with --compiled, give its build/compiled")


@contextmanager
def running(tree: Path, folder: Path, event_loop: str = EVENT_LOOPS[0]) -> Iterator[Build]:
    """Run the nodes and the load generator of `tree`, with their data in `folder`."""
    with ExitStack() as processes:
        with _importing_from(tree):
            nodes = processes.enter_context(Nodes(folder))
            generator = processes.enter_context(LoadGenerator(tree, event_loop=event_loop))
        fill_keys(generator, nodes)
        yield Build(nodes, generator)


def name_of(loop: Loop) -> str:
    """Return how the table names a loop, and `--only` finds it."""
    return f"{TITLES[loop.workload]}, {loop.outstanding:,} over {loop.connections:,}"


def chosen(options: argparse.Namespace) -> list[Loop]:
    """Return the loops that the command line asks for; like shapes share their connections."""
    loops = [Loop(kind, *shape, awaited=options.awaited) for shape in SHAPES for kind in TITLES]
    return [
        loop
        for loop in loops
        if options.only in name_of(loop)
        and not any(text in name_of(loop) for text in options.without)
    ]


def main(options: argparse.Namespace) -> None:
    """Print, for each loop, how this build does beside the one at `--beside`."""
    tree = options.beside.resolve()
    require_alike(tree)
    rounds, seconds = options.rounds or ROUNDS, options.seconds or SECONDS
    found: dict[Loop, Pairs] = {loop: [] for loop in chosen(options)}
    if not found:
        raise BuildError(f'no row is chosen: they have names like "{name_of(Loop("lock", 1, 1))}"')
    for number in range(1, CLUSTERS + 1):
        with (
            running(tree, options.folder / f"other{number}", options.event_loop) as other,
            running(ROOT, options.folder / f"this{number}", options.event_loop) as this,
        ):
            for loop, pairs in found.items():
                measure = partial(Build.measure, loop=loop, seconds=seconds)
                pairs.extend(in_turns(measure, other, this, rounds=rounds))
        print(f"  clusters: {number} of {CLUSTERS}", flush=True)
    print(f"This build as a ratio to {tree}; medians of {CLUSTERS * rounds} pairs")
    rows = ([name_of(loop), *cells_of(pairs)] for loop, pairs in found.items())
    print_table(("outstanding over connections", *HEAD), rows)
