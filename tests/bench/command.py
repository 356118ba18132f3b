"""The command line of the benchmarks."""

from __future__ import annotations

import argparse
import os
import signal
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from types import FrameType
from typing import NoReturn

from coordsvc.base.compiled import is_compiled
from tests.bench import (
    against,
    builds,
    busy,
    crowds,
    failover,
    fanout,
    growth,
    kinds,
    large,
    listings,
    machine,
    memory,
    mixed,
    pauses,
    replay,
    stages,
    start,
    workloads,
    zookeeper,
)
from tests.bench.driven import PeersError
from tests.bench.generator import EVENT_LOOPS, LoadError, LoadGenerator
from tests.bench.nodes import Nodes, NotDurableError
from tests.bench.proc import describe_machine, raise_file_limit

Action = Callable[[argparse.Namespace], None]

LOOPS = {
    "write": workloads.matrix(["write"]),
    "read": workloads.matrix(["read", "local"]),
    "lock": workloads.matrix(["lock"]),
    "churn": workloads.matrix(["churn"]),
    "client": workloads.both_ways(),
}


def quick(options: argparse.Namespace) -> None:
    """The most telling of everything, in two minutes."""
    machine.print_limits(options.folder, seconds=0.5)
    with Nodes(options.folder) as nodes, LoadGenerator() as generator:
        workloads.fill_keys(generator, nodes)
        rounds = options.rounds or 3
        found = workloads.rounds_of(
            generator, nodes, workloads.selection(), rounds=rounds, seconds=options.seconds or 0.7
        )
        workloads.print_loops(found)
        fans = fanout.rounds_of(
            generator, nodes, fanout.FANOUTS[:3], rounds=1, seconds=options.seconds
        )
        print()
        fanout.print_fanouts(fans)


def loops(options: argparse.Namespace) -> None:
    """The closed loops of one subject."""
    with Nodes(options.folder) as nodes, LoadGenerator() as generator:
        workloads.fill_keys(generator, nodes)
        found = workloads.rounds_of(
            generator,
            nodes,
            LOOPS[options.subject],
            rounds=options.rounds or 3,
            seconds=options.seconds or 1.0,
        )
        workloads.print_loops(found)


def values(options: argparse.Namespace) -> None:
    """One size after the other: what large values leave to the disk would slow small ones."""
    rounds, seconds = options.rounds or 3, options.seconds or 2.0
    with Nodes(options.folder) as nodes, LoadGenerator() as generator:
        workloads.fill_keys(generator, nodes)
        found = []
        for loop in workloads.sizes():
            found += workloads.rounds_of(generator, nodes, [loop], rounds=rounds, seconds=seconds)
        workloads.print_loops(found)


def watch(options: argparse.Namespace) -> None:
    """Watch fan-out in all forms."""
    with Nodes(options.folder) as nodes, LoadGenerator() as generator:
        workloads.fill_keys(generator, nodes)
        found = fanout.rounds_of(
            generator,
            nodes,
            fanout.FANOUTS,
            rounds=options.rounds or 3,
            seconds=options.seconds,
        )
        fanout.print_fanouts(found)


SUBJECTS: dict[str, tuple[Action, str]] = {
    "all": (quick, "the most telling of everything, in about two minutes (default)"),
    "write": (loops, "durable writes of existing keys"),
    "values": (values, "the same with values of up to a megabyte"),
    "read": (loops, "linearizable and local reads"),
    "lock": (loops, "lock and unlock, uncontended"),
    "churn": (loops, "create and delete"),
    "kinds": (
        kinds.main,
        "versions, guards, users, transactions and more, beside plain requests",
    ),
    "client": (loops, "what it costs to await calls, beside asking through `submit`"),
    "mixed": (mixed.main, "writes at the leader beside other loads: whether all nodes keep up"),
    "busy": (busy.main, "what a busy leader still gets done: newcomers, events, a snapshot sent"),
    "listings": (listings.main, "one or many list a wide node whose children come and go"),
    "watch": (watch, "one write to the last of many watchers"),
    "sessions": (memory.sessions, "10,000 idle sessions: memory, cost while writing"),
    "failover": (failover.main, "outage of writes when the leader is killed, or falls silent"),
    "crowds": (crowds.main, "that outage among many clients, who write, idle or watch"),
    "replay": (replay.main, "that outage, and new clients, while a member applies its log"),
    "quorum": (start.quorum, "a second node comes back to one that was left alone"),
    "restart": (start.restart, "all three restarted with 100,000 nodes"),
    "memory": (memory.nodes, "idle memory; memory per node of 100 bytes"),
    "start": (start.start, "from exec to the first write"),
    "growth": (growth.main, "cost of a write as everything grows; then as `large`"),
    "large": (large.main, "bytes, pauses and a snapshot of a large tree (--large: a million)"),
    "pauses": (pauses.main, "collector and snapshot in a running cluster (--large: a million)"),
    "zookeeper": (zookeeper.main, "our ZooKeeper door beside a real ZooKeeper (needs the peers)"),
    "stages": (stages.main, "where the CPU goes: microseconds by stage; the machine's limits"),
    "limits": (machine.main, "what this machine can do: echo, fan-out, fdatasync, calls"),
}


def path_from_where_one_stands(text: str) -> Path:
    """Return a path of the command line: the compiled copy runs in a folder of its own."""
    return Path(os.environ.get("DEV_STANDS_IN", ""), text)


def parser() -> argparse.ArgumentParser:
    """Return what the command line may say."""
    told = "\n".join(f"  {name:9} {text}" for name, (_, text) in SUBJECTS.items())
    found = argparse.ArgumentParser(
        prog="./dev bench",
        description=f"{__doc__}\n\nsubjects:\n{told}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    found.add_argument("subject", nargs="?", default="all", choices=SUBJECTS, metavar="subject")
    found.add_argument("--rounds", type=int, default=0, help="rounds, interleaved")
    found.add_argument("--seconds", type=float, default=0.0, help="measured time of each row")
    found.add_argument(
        "--folder",
        type=path_from_where_one_stands,
        help="where data goes (default: a temporary folder)",
    )
    found.add_argument("--large", action="store_true", help="also a million nodes")
    found.add_argument("--stop", action="store_true", help="failover: SIGSTOP instead of SIGKILL")
    others = found.add_mutually_exclusive_group()
    others.add_argument(
        "--against", metavar="PEERS", help="compare with other services: etcd,zookeeper"
    )
    others.add_argument(
        "--beside",
        metavar="TREE",
        type=path_from_where_one_stands,
        help="compare with another checkout of this one, in many short turns",
    )
    found.add_argument(
        "--awaited", action="store_true", help="comparisons: our clients await calls and events"
    )
    found.add_argument(
        "--event-loop",
        choices=EVENT_LOOPS,
        default=EVENT_LOOPS[0],
        help="comparisons: what our clients run on in closed loops and as watchers",
    )
    found.add_argument("--only", default="", help="tables: only rows whose name contains this")
    found.add_argument(
        "--without",
        nargs="+",
        default=[],
        metavar="TEXT",
        help="with --against or --beside: no rows whose name contains one of these",
    )
    found.add_argument(
        "--out",
        type=path_from_where_one_stands,
        help="with --against, and `zookeeper`: write OUT.json and OUT.svg",
    )
    return found


def _end(number: int, _frame: FrameType | None) -> NoReturn:
    """Leave by the way of an exception, so that every process that was started is stopped."""
    sys.exit(128 + number)


def main() -> int:
    """Run what the command line asks for; return the exit code."""
    options = parser().parse_args()
    action = SUBJECTS[options.subject][0]
    if options.against:
        action = against.main
    elif options.beside:
        action = builds.main
    elif options.awaited:
        parser().error("--awaited goes with --against or --beside; `client` shows both ways")
    elif options.event_loop != EVENT_LOOPS[0]:
        parser().error("--event-loop goes with --against or --beside")
    if options.folder is not None and not options.folder.is_dir():
        parser().error(f"--folder {options.folder} is no folder: make it first")
    raise_file_limit()
    signal.signal(signal.SIGTERM, _end)
    print(describe_machine() + ("; compiled" if is_compiled() else ""), flush=True)
    try:
        with tempfile.TemporaryDirectory(prefix="coordsvc-bench-", dir=options.folder) as folder:
            options.folder = Path(folder)
            action(options)
    except (NotDurableError, LoadError, PeersError, builds.BuildError) as error:
        print(f"bench: {error}", file=sys.stderr)
        return 2
    return 0
