"""The same workloads on other services and on ours, side by side in one run.

All clusters stand at the same time, and each row of each round drives one after another, so
that whatever else this machine does falls on all of them alike. None pays for what another does
meanwhile (calm.py), so idle sessions are held on one at a time. What ends or fills a cluster has a
cluster to itself.
"""

from __future__ import annotations

import argparse
import contextlib
import random
import time
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from tests.bench import alone, calm, fanout, machine, proc, report, workloads
from tests.bench.comparison import OURS, Comparison, figure_of
from tests.bench.driven import PeersError, unless_it_stands_still
from tests.bench.figures import Measure, Summary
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
from tests.bench.peers import IDLE_TTL_S, Peer, find_folder
from tests.bench.watchers import Receiver

ROUNDS = 3
SECONDS = 1.0
WARM_S = 0.3
CLIENTS_OPEN_MAX = 256
"""Our load generator keeps connections for the next round of a row; more are dropped."""
BRISK_LOCKS_MAX, LONGER = 256, 5
"""With more at once a peer's cycle takes up to a second: all are measured so many times as long."""
SESSIONS_SETTLED_S = 10
"""After so long a service is over the opening of its idle sessions."""
SESSIONS_GONE_S = IDLE_TTL_S + 5
"""After so long a service has ended the sessions that were let go: that keeps it busy too."""
BARE = "bare"
"""Stands for a service where the machine's own limit is measured."""

Measures = dict[tuple[Load, str], list[Measure]]
"""By load and service, one for each round."""


class Progress:
    """Says what was done and when, so that a long run can be followed."""

    def __init__(self) -> None:
        self._began = time.monotonic()

    def say(self, what: str) -> None:
        """Print one line."""
        print(f"  {time.monotonic() - self._began:5.0f} s  {what}", flush=True)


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
        drivers: list[Driver] = [
            Ours(nodes, generator, holder, awaited=options.awaited),
            *(Theirs(peer, progress) for peer in peers),
        ]
        turns = Turns(drivers, options, progress)
        turns.take(plain)
        turns.take_among_sessions(among)
    return [comparison_of(row, turns.measures) for row in rows]


class Turns:
    """Has services take turns, in changing order, and keeps what is measured."""

    def __init__(
        self, drivers: Sequence[Driver], options: argparse.Namespace, progress: Progress
    ) -> None:
        self.measures: Measures = {}
        self._drivers = drivers
        self._rounds: int = options.rounds or ROUNDS
        self._seconds: float = options.seconds or SECONDS
        self._say = progress.say

    def take(self, loads: Sequence[Load]) -> None:
        """Measure all rounds of loads without idle sessions: one load on all, then the next."""
        for number in range(self._rounds if loads else 0):
            for load in loads:
                for driver in self._shuffled():
                    self._measure(driver, load)
                self._measure_bare(load)
            self._say(f"round {number + 1} of {self._rounds} done")

    def take_among_sessions(self, loads: Sequence[Load]) -> None:
        """Measure all rounds of loads among as many idle sessions: all on one, then on the next."""
        gone_at, last = 0.0, None
        for number in range(self._rounds if loads else 0):
            (sessions,) = {load.idle_sessions for load in loads}
            for driver in self._shuffled():
                if driver is last:  # or its old sessions would be taken for the new ones
                    _sleep_until(gone_at)
                with driver.idle_sessions(sessions):
                    _sleep_until(max(gone_at, time.monotonic() + SESSIONS_SETTLED_S))
                    for load in loads:
                        self._measure(driver, load)
                gone_at, last = time.monotonic() + SESSIONS_GONE_S, driver
            self._say(f"round {number + 1} of {self._rounds} among {sessions:,} idle sessions done")

    def _shuffled(self) -> list[Driver]:
        return random.sample(self._drivers, len(self._drivers))

    def _measure(self, driver: Driver, load: Load) -> None:
        is_slow = load.subject == "lock" and load.outstanding > BRISK_LOCKS_MAX
        turn = partial(driver.drive, load, self._seconds * (LONGER if is_slow else 1))
        others = [pid for other in self._drivers if other is not driver for pid in other.pids]
        errors = 0

        def counted() -> Measure:
            nonlocal errors
            found = turn()
            errors += found.errors  # a turn that is taken again does not undo them
            return replace(found, errors=errors)

        found = calm.undisturbed(counted, others, self._say)
        self.measures.setdefault((load, driver.name), []).append(found)

    def _measure_bare(self, load: Load) -> None:
        if (load.subject, load.outstanding) == ("watch", machine.RECEIVERS):
            turn = partial(machine.bare_fanout, max(self._seconds, fanout.SECONDS_MIN))
            everybody = [pid for driver in self._drivers for pid in driver.pids]
            limit = calm.undisturbed(turn, everybody, self._say)
            self.measures.setdefault((load, BARE), []).append(limit)


def _sleep_until(moment: float) -> None:
    time.sleep(max(0.0, moment - time.monotonic()))


def comparison_of(row: Row, measures: Measures) -> Comparison:
    """Return what was measured of the load of `row`."""
    comparison = Comparison(row)
    for (load, service), taken in measures.items():
        if (load, service) == (row.load, BARE):
            comparison.bare = [figure_of(row, one) for one in taken]
        elif load == row.load:
            comparison.figures[service] = [figure_of(row, one) for one in taken]
            comparison.summaries[service] = Summary.of(taken)
    return comparison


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


Driver = Ours | Theirs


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
