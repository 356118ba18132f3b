"""The same workloads on other services and on ours, side by side in one run.

Closed loops and fan-outs take turns (turns.py). What ends or fills a cluster has one to itself.
"""

from __future__ import annotations

import argparse
import contextlib
from collections.abc import Iterator, Sequence
from pathlib import Path

from tests.bench import alone, fanout, proc, report, workloads
from tests.bench.comparison import OURS, Comparison
from tests.bench.driven import PeersError, unless_it_stands_still
from tests.bench.figures import Measure
from tests.bench.generator import LoadGenerator
from tests.bench.goals import (
    AMONG_SESSIONS_ROWS,
    FANOUT_ROWS,
    LOOP_ROWS,
    SINGLE_ROWS,
    VARIANT_ROWS,
    Load,
    Row,
)
from tests.bench.nodes import Nodes
from tests.bench.peers import Peer, find_folder
from tests.bench.turns import ROUNDS, SECONDS, Holder, Progress, Turns, comparison_of
from tests.bench.watchers import Receiver

WARM_S = 0.3
CLIENTS_OPEN_MAX = 256
"""Our load generator keeps connections for the next round of a row; more are dropped."""


def require_alike(peers: Sequence[Peer], folder: Path) -> None:
    """Refuse to compare services that do not do the same on the same disk.

    Raises:
        PeersError: saying in what they differ.

    """
    ours = proc.disk_of(folder)
    found = [
        f"{peer.name} writes to {theirs.device} ({theirs.system}), we to {ours.device}"
        f" ({ours.system}): give --folder on the same disk"
        for peer in peers
        if (theirs := proc.disk_of(peer.data)) != ours
    ]
    for peer in peers:
        found += peer.unlike()
        found += [
            f"{peer.name} listens beyond this machine at {address}"
            for address in peer.addresses
            if not address.startswith("127.")
        ]
    if found:
        raise PeersError("unlike settings, not comparable:\n  " + "\n  ".join(found))


def compare_loops(
    rows: Sequence[Row], peers: Sequence[Peer], options: argparse.Namespace, progress: Progress
) -> list[Comparison]:
    """Return closed loops and fan-outs of everybody, interleaved."""
    if not rows:
        return []
    loads = list(dict.fromkeys(row.load for row in rows))
    plain = [load for load in loads if not load.idle_sessions]
    among = [load for load in loads if load.idle_sessions]
    with (
        contextlib.ExitStack() as running,
        Nodes(options.folder / "side") as nodes,
        LoadGenerator(event_loop=options.event_loop) as generator,
        LoadGenerator() as holder,
    ):
        for peer in peers:
            running.enter_context(peer)
            peer.warm_up()
            progress.say(f"{peer.name} is up and warm")
        require_alike(peers, options.folder)
        workloads.fill_keys(generator, nodes)
        drivers: list[Holder] = [
            Ours(nodes, generator, holder, awaited=options.awaited),
            *(Theirs(peer, progress) for peer in peers),
        ]
        turns = Turns(drivers, options, progress)
        turns.take(plain)
        turns.take_among_sessions(among, drivers)
    return [comparison_of(row, turns.measures) for row in rows]


class Ours:
    """Our three nodes, driven through our client library."""

    name = OURS

    def __init__(
        self, nodes: Nodes, generator: LoadGenerator, holder: LoadGenerator, *, awaited: bool
    ) -> None:
        self._awaited = awaited
        self._nodes = nodes
        self._generator = generator
        self._holder = holder
        self.pids = list(nodes.roles().values())

    def drive(self, load: Load, seconds: float) -> Measure:
        """Return one round of one load."""
        nodes, generator = self._nodes, self._generator
        if load.subject == "watch":
            receiver: Receiver = "awaited" if self._awaited else "called back"
            wanted = fanout.Fanout(load.outstanding, load.door, receiver)
            return fanout.run_fanout(generator, nodes, wanted, seconds=seconds)[0]
        loop = workloads.Loop(
            load.subject, load.outstanding, load.connections or 1, load.door, self._awaited
        )
        found = workloads.run_loop(generator, nodes, loop, seconds=seconds, warm_s=WARM_S)
        if loop.connections > CLIENTS_OPEN_MAX:
            generator.run("drop_clients")
        return found

    @contextlib.contextmanager
    def idle_sessions(self, count: int) -> Iterator[None]:
        """Hold so many sessions meanwhile."""
        addresses = self._nodes.addresses
        self._holder.run("hold_sessions", addresses=addresses, sessions=count)
        yield
        lost = self._holder.run("hold_sessions", addresses=addresses, sessions=count)["lost"]
        self._holder.run("hold_sessions", addresses=addresses, sessions=0)
        if lost:
            raise PeersError(f"{lost} of {count} idle sessions were lost: not comparable")


class Theirs:
    """Another service, driven by its load generator."""

    def __init__(self, peer: Peer, progress: Progress) -> None:
        self.name = peer.name
        self.pids = peer.pids
        self._peer = peer
        self._progress = progress

    def drive(self, load: Load, seconds: float) -> Measure:
        """Return one round of one load; one in which it stood still is not held against it.

        Raises:
            NothingAnsweredError: it does nothing else.

        """
        return unless_it_stands_still(
            lambda longer: self._peer.drive(load, seconds * longer), self._progress.say
        )

    def idle_sessions(self, count: int) -> contextlib.AbstractContextManager[None]:
        """Hold so many sessions meanwhile."""
        return self._peer.idle_sessions(count)


def main(options: argparse.Namespace) -> None:
    """Compare, print, and write what was found."""
    folder = find_folder()
    peers = [Peer(name, folder) for name in options.against.split(",")]
    progress = Progress()

    def chosen(rows: Sequence[Row]) -> list[Row]:
        named = (row for row in rows if options.only in row.title)
        return [row for row in named if not any(text in row.title for text in options.without)]

    loops = [*LOOP_ROWS, *VARIANT_ROWS, *FANOUT_ROWS, *AMONG_SESSIONS_ROWS]
    services = [OURS, *(peer.name for peer in peers)]
    found = compare_loops(chosen(loops), peers, options, progress)
    try:
        if singles := chosen(SINGLE_ROWS):
            found += alone.compare_singles(singles, peers, options, progress.say, require_alike)
    finally:  # a quarter of an hour is not thrown away because a service did not start again
        _tell(found, services, options)
    progress.say("done")


def _tell(
    found: Sequence[Comparison], services: Sequence[str], options: argparse.Namespace
) -> None:
    report.print_comparisons(found, services)
    way = "awaited their calls" if options.awaited else "asked by `submit`"
    print(f"our closed loops {way}, on the event loop of {options.event_loop}")
    if options.out:
        rounds, seconds = options.rounds or ROUNDS, options.seconds or SECONDS
        report.write_results(
            options.out,
            found,
            services,
            rounds=rounds,
            seconds=seconds,
            awaited=options.awaited,
            event_loop=options.event_loop,
        )
