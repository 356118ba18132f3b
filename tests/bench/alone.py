"""What can be measured on one cluster at a time only: outages, sizes, restarts."""

from __future__ import annotations

import argparse
import random
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from statistics import mean
from typing import TypeVar

from tests.bench import calm, failover, memory, proc, start, workloads
from tests.bench.comparison import OURS, Comparison
from tests.bench.driven import NothingAnsweredError, PeersError, unless_it_stands_still
from tests.bench.generator import LoadGenerator
from tests.bench.goals import Row
from tests.bench.nodes import Nodes
from tests.bench.peers import Peer

NODES_OF_TREE = memory.SMALL
SESSIONS = 5_000
PEER_SESSION_TTL_S = 30
CALM_S_MAX = 15.0
"""A JVM that has just started goes on compiling."""

T = TypeVar("T")


def compare_singles(
    rows: Sequence[Row],
    peers: Sequence[Peer],
    options: argparse.Namespace,
    say: Callable[[str], None],
    require_alike: Callable[[Sequence[Peer], Path], None],
) -> list[Comparison]:
    """Return what can be measured on one cluster at a time only."""
    found = {row.load.subject: Comparison(row) for row in rows}
    wanted = frozenset(found)

    def take(values: Iterator[Values]) -> None:
        for service, subject, figures in values:
            for figure in figures:
                found[subject].add(service, figure)
            say(f"{service} alone, {subject}: done")

    take(_ours_alone(wanted, options))
    for peer in peers:
        take(_peer_alone(peer, wanted, options, say, require_alike))
    if "restart" in wanted:
        take(_restarts(peers, options, say))
    return list(found.values())


Values = tuple[str, str, list[float]]


def _ours_alone(wanted: frozenset[str], options: argparse.Namespace) -> Iterator[Values]:
    rounds = options.rounds or 3
    for subject in ("kill", "silence"):
        if subject in wanted:
            seconds = failover.outages(
                options.folder / subject, rounds=rounds, silent=subject == "silence"
            )
            yield OURS, subject, seconds
    for number in range(rounds):
        yield from _ours_weighed(wanted, options.folder / f"weights{number}")


def _ours_weighed(wanted: frozenset[str], folder: Path) -> Iterator[Values]:
    if "session" in wanted:
        with Nodes(folder / "sessions") as nodes, LoadGenerator() as generator:
            yield OURS, "session", [memory.weigh_sessions(nodes, generator, SESSIONS)]
    if wanted & {"idle", "node"}:
        with Nodes(folder / "nodes") as nodes, LoadGenerator() as generator:
            idle, per_node = memory.weigh_nodes(nodes, generator, NODES_OF_TREE)
        weighed = {"idle": idle / 1e6, "node": per_node}
        yield from ((OURS, name, [value]) for name, value in weighed.items() if name in wanted)


def _peer_alone(
    peer: Peer,
    wanted: frozenset[str],
    options: argparse.Namespace,
    say: Callable[[str], None],
    require_alike: Callable[[Sequence[Peer], Path], None],
) -> Iterator[Values]:
    rounds = options.rounds or 3
    with peer:
        require_alike([peer], options.folder)
        idle = _sizes(peer)
        peer.warm_up_writes()
        if "idle" in wanted:
            yield peer.name, "idle", [max(idle) / 1e6]
        for subject in ("kill", "silence"):
            if subject in wanted:
                pause = failover.BEFORE_S
                seconds = [
                    peer.outage_s(silent=subject == "silence", before_s=pause)
                    for _ in range(rounds)
                ]
                yield peer.name, subject, seconds
    for subject, weigh in (("node", _node_bytes), ("session", _session_bytes)):
        if subject in wanted:
            with ExitStack() as running:
                yield peer.name, subject, [on_a_new_cluster(running, peer, weigh, say)]


def on_a_new_cluster(
    running: ExitStack, peer: Peer, do: Callable[[Peer], T], say: Callable[[str], None]
) -> T:
    """Start a peer, to run until `running` ends, and return what `do` finds there.

    ZooKeeper now and then stands still while it is filled. Then all is begun anew: what is left of
    a first attempt would weigh on its memory and its restart.

    Raises:
        NothingAnsweredError: it fails each time.

    """

    def attempt(_: int) -> T:
        with ExitStack() as trying:
            try:
                found = do(trying.enter_context(peer))
            except PeersError as error:
                raise NothingAnsweredError(str(error)) from error
            running.push(trying.pop_all())
            return found

    return unless_it_stands_still(attempt, say)


def _session_bytes(peer: Peer) -> float:
    """Return by how many bytes a node grows for each session."""
    peer.load("fill", "-n", workloads.KEYS)
    before = _sizes(peer)
    ttl = ("-ttl", PEER_SESSION_TTL_S)
    answer = peer.load(
        "sessions", "-n", SESSIONS, *ttl, "-warm", 1, "-dur", 1, addresses=peer.addresses
    )
    after = answer["srv_rss_MB"]
    assert isinstance(after, list)
    return mean(float(a) * 2**20 - b for a, b in zip(after, before, strict=True)) / SESSIONS


def _node_bytes(peer: Peer) -> float:
    """Return by how many bytes a node grows for each node of the tree."""
    peer.load("fill", "-n", workloads.KEYS)
    before = _sizes(peer)
    peer.load("fill", "-n", workloads.KEYS + NODES_OF_TREE)  # it begins with the same names again
    time.sleep(memory.SETTLE_S)
    return mean(a - b for a, b in zip(_sizes(peer), before, strict=True)) / NODES_OF_TREE


def _restarts(
    peers: Sequence[Peer], options: argparse.Namespace, say: Callable[[str], None]
) -> Iterator[Values]:
    """Restart one service after the other, in changing order, while the others are calm.

    Ours is timed until all three nodes serve; a peer until it takes a write, for which two do.
    """
    with ExitStack() as running:
        for peer in peers:
            on_a_new_cluster(running, peer, lambda up: up.load("fill", "-n", NODES_OF_TREE), say)
        nodes, generator = running.enter_context(start.filled(options.folder))
        turns: dict[str, Callable[[], float]] = {
            OURS: lambda: start.restart_time(nodes, generator)[1],
            **{peer.name: partial(_restart_again_if_need_be, peer, say) for peer in peers},
        }
        for _ in range(options.rounds or 3):
            for name in random.sample(list(turns), len(turns)):
                pids = [*nodes.roles().values(), *(pid for peer in peers for pid in peer.pids)]
                calm.wait(
                    pids, cores=calm.CALM_CORES, look_s=calm.LOOK_S, looks=3, within_s=CALM_S_MAX
                )
                yield name, "restart", [turns[name]()]


def _restart_again_if_need_be(peer: Peer, say: Callable[[str], None]) -> float:
    return unless_it_stands_still(lambda _: restart_s(peer), say)


def restart_s(peer: Peer) -> float:
    """Kill all nodes of a peer and start them; return seconds until a write is taken.

    Raises:
        NothingAnsweredError: one did not come up: now and then a port is not free again at once.

    """
    peer.down("KILL")
    began = time.time()
    starting = peer.start_up(keep=True)
    try:
        try:
            return peer.first_write_after(began)
        finally:
            peer.settled(starting)
    except PeersError as error:
        raise NothingAnsweredError(str(error)) from error


def _sizes(peer: Peer) -> list[float]:
    return [float(proc.rss_bytes(pid)) for pid in peer.pids]
