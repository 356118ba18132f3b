"""Our ZooKeeper door beside a real ZooKeeper: one load generator drives both, in one run."""

from __future__ import annotations

import argparse
import contextlib
import logging
import os
import signal
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from types import TracebackType
from typing import Final, Self

from kazoo.client import KazooClient
from kazoo.exceptions import ConnectionLoss, SessionExpiredError
from kazoo.retry import KazooRetry

from tests.bench import failover
from tests.bench.against import Theirs, require_alike
from tests.bench.comparison import OURS, Comparison
from tests.bench.driven import Driven
from tests.bench.goals import Figure, Load, Row
from tests.bench.load import STEADY_PAUSE_S
from tests.bench.nodes import Nodes
from tests.bench.peers import Peer, find_folder
from tests.bench.report import print_comparisons, write_results
from tests.bench.turns import ROUNDS, SECONDS, Progress, Turns, comparison_of
from tests.bench.workloads import VALUE_BYTES

THEIRS: Final = "zookeeper"
SESSION_S: Final = 30  # outlasts any outage here
QUIET: Final = logging.getLogger("outage")
QUIET.setLevel(logging.ERROR)  # kazoo tells of every attempt
TITLES: Final = {
    "write": "write",
    "churn": "create + delete",
    "local": "read",
    "read": "sync + read",
    "lock": "lock recipe",
}
"""Each workload in ZooKeeper's words."""


def _rates(subject: str, *outstanding: int) -> list[Row]:
    return [Row(TITLES[subject], Load(subject, w), Figure.RATE, times=1.0) for w in outstanding]


LOOP_ROWS: Final = [
    *_rates("write", 1, 16, 64, 256),
    *(Row("write, p99", Load("write", w), Figure.P99, times=1.0) for w in (16, 64, 256)),
    *_rates("churn", 64, 256),
    *_rates("local", 1, 16, 64, 256),
    *_rates("read", 1, 16, 64, 256),
    *_rates("lock", 1, 64, 256),
    *(
        Row(f"{title}, {n:,} connections", Load(subject, n, n), Figure.RATE, times=1.0)
        for n in (64, 1_000)
        for subject, title in TITLES.items()
    ),
    Row("last of N watchers, p50", Load("watch", 1_000), Figure.P50, times=1.0),
]
OUTAGE_ROWS: Final = [
    Row("outage after kill -9 of the leader", Load("kill"), Figure.SECONDS, times=1.0),
    Row("outage when the leader falls silent", Load("silence"), Figure.SECONDS, times=1.0),
]


class Door(Driven):
    """Three nodes of ours, driven as a ZooKeeper. Use as a context manager."""

    def __init__(self, folder: Path, peers: Path) -> None:
        super().__init__(THEIRS, peers)
        self._nodes = Nodes(folder)

    def __enter__(self) -> Self:
        self._nodes.__enter__()
        self._look()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        at: TracebackType | None,
    ) -> None:
        self._nodes.__exit__(kind, error, at)

    def _look(self) -> None:
        """Note who leads."""
        leader = self._nodes.leader()
        self.pids = [self._nodes.pid(name) for name in self._nodes.nodes]
        self.addresses = self._nodes.addresses
        self.leader_address = self._nodes.address_of(leader)
        self.leader_pid = self._nodes.pid(leader)

    def start_leader_again(self) -> None:
        """Start the node that was killed as leader."""
        for name, node in self._nodes.nodes.items():
            if node.pid == self.leader_pid:
                self._nodes.kill(name)
                self._nodes.restart(name)
        self._look()


class OursAtTheDoor:
    """The door in turns with a peer: it is not forgiven a round in which it answers nothing."""

    name = OURS

    def __init__(self, door: Door) -> None:
        self.pids = door.pids
        self.drive = door.drive


def compare_loops(rows: list[Row], peers: Path, options: argparse.Namespace) -> list[Comparison]:
    """Return the closed loops of both, interleaved."""
    if not rows:
        return []
    progress = Progress()
    with Peer(THEIRS, peers) as theirs, Door(options.folder / "loops", peers) as ours:
        require_alike([theirs], options.folder)
        ours.warm_up()
        theirs.warm_up()
        turns = Turns([OursAtTheDoor(ours), Theirs(theirs, progress)], options, progress)
        turns.take(list(dict.fromkeys(row.load for row in rows)))
    return [comparison_of(row, turns.measures) for row in rows]


def compare_outages(
    rows: list[Row], folder: Path, peers: Path, *, rounds: int
) -> Iterator[Comparison]:
    """Yield the outages of both, one cluster at a time."""
    found = {row.load.subject: Comparison(row) for row in rows}
    sides: list[tuple[str, Driven]] = [
        (THEIRS, Peer(THEIRS, peers)),
        (OURS, Door(folder / "outages", peers)),
    ]
    for service, side in sides if found else ():
        with side:
            side.warm_up_writes()
            for subject, comparison in found.items():
                for _ in range(rounds):
                    comparison.add(service, _outage_s(side, silent=subject == "silence"))
        print(f"  outages of {service}: done", flush=True)
    yield from found.values()


def _outage_s(side: Driven, *, silent: bool) -> float:
    """Return the outage that kazoo sees at the followers; then start the leader again.

    The load generator would miss one through which a write is held, as our followers do it.
    """
    at_once = KazooRetry(max_tries=-1, delay=0.01, backoff=1, max_jitter=0)
    followers = ",".join(a for a in side.addresses if a != side.leader_address)
    client = KazooClient(followers, timeout=SESSION_S, connection_retry=at_once, logger=QUIET)
    client.start()
    try:
        client.ensure_path("/outage")
        seconds = outage_of(
            lambda: client.set_async("/outage", b"v" * VALUE_BYTES).get(timeout=SESSION_S),
            lambda: os.kill(side.leader_pid, signal.SIGSTOP if silent else signal.SIGKILL),
        )
    finally:
        client.stop()
        client.close()
    side.start_leader_again()
    return seconds


def outage_of(write: Callable[[], object], end_leader: Callable[[], None]) -> float:
    """Return the longest time without an answer after `end_leader`, which comes at any moment."""
    signalled, moments = time.time() + failover.BEFORE_S, list[float]()
    ending = threading.Timer(failover.BEFORE_S, end_leader)
    ending.start()
    while not moments or moments[-1] < signalled + failover.AFTER_S:
        if time.time() > signalled + SESSION_S:
            raise TimeoutError(f"writes were not taken again within {SESSION_S} s")
        with contextlib.suppress(ConnectionLoss, SessionExpiredError):
            write()
            moments.append(time.time())
        time.sleep(STEADY_PAUSE_S)
    ending.join()
    return failover.outage_s(signalled, moments, moments[-1])


def main(options: argparse.Namespace) -> None:
    """Compare, print, and write what was found."""
    peers = find_folder()
    rounds, seconds = options.rounds or ROUNDS, options.seconds or SECONDS

    def chosen(rows: list[Row]) -> list[Row]:
        return [row for row in rows if options.only in row.title]

    found = compare_loops(chosen(LOOP_ROWS), peers, options)
    found += compare_outages(chosen(OUTAGE_ROWS), options.folder, peers, rounds=rounds)
    services = [OURS, THEIRS]
    print_comparisons(found, services)
    if options.out:
        write_results(options.out, found, services, rounds=rounds, seconds=seconds)
