"""How rounds are driven: in which order, for how long, and that what is counted was done."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import threading
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import cast
from unittest.mock import AsyncMock, MagicMock, Mock

import pytest

from coordsvc_client import connect, sync
from tests.bench import (
    against,
    alone,
    builds,
    calm,
    fanout,
    growth,
    load,
    machine,
    peers,
    proc,
    report,
    watchers,
    workloads,
    zookeeper,
)
from tests.bench.command import main, parser
from tests.bench.comparison import OURS
from tests.bench.driven import PeersError
from tests.bench.figures import Measure
from tests.bench.generator import ROOT, LoadGenerator
from tests.bench.goals import FANOUT_ROWS, Load
from tests.bench.load import Generator
from tests.bench.memory import TREE
from tests.bench.nodes import Nodes
from tests.bench.tally import Tally
from tests.bench.turns import SESSIONS_SETTLED_S, Progress, Turns, comparison_of


class Clock:
    """Stands for `time`, and for the CPU of processes that are busy until a given moment."""

    def __init__(self) -> None:
        self.now = 0.0
        self.busy: list[tuple[int, float, float]] = []
        """Which process keeps a core busy, from when, until when."""

    def monotonic(self) -> float:
        return self.now

    def sleep(self, seconds: float) -> None:
        self.now += seconds

    def cpu_s(self, pid: int) -> float:
        spans = [(begin, end) for whose, begin, end in self.busy if whose == pid]
        return sum(max(0, min(self.now, end) - begin) for begin, end in spans)


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    clock = Clock()
    for name in ("turns.time", "calm.time", "calm.proc"):
        monkeypatch.setattr(f"tests.bench.{name}", clock)
    return clock


class Noting:
    """A service of one process that only notes what is done with it, and when."""

    def __init__(self, name: str, pid: int, clock: Clock, *, p50_us: float = 1) -> None:
        self.name, self.pids = name, [pid]
        self.turns: list[tuple[float, float]] = []
        self.held: list[tuple[float, float]] = []
        self._clock, self._p50_us = clock, p50_us

    def drive(self, _load: Load, seconds: float) -> Measure:
        began = self._clock.now
        self._clock.busy.append((self.pids[0], began, began + seconds + 0.5))  # it clears up
        self._clock.sleep(seconds)
        self.turns.append((began, self._clock.now))
        return Measure(1, self._p50_us, self._p50_us)

    @contextlib.contextmanager
    def idle_sessions(self, _count: int) -> Iterator[None]:
        began = self._clock.now
        yield
        self.held.append((began, self._clock.now))


def turns_of(services: list[Noting], rounds: int) -> Turns:
    options = parser().parse_args(["--rounds", str(rounds)])
    return Turns(services, options, Progress())


def test_no_turn_begins_while_another_service_clears_up(clock: Clock) -> None:
    one, other = services = [Noting("a", 1, clock), Noting("b", 2, clock)]
    turns_of(services, 5).take([Load("write", 64)])
    assert len(one.turns) == len(other.turns) == 5
    for (begin, end), (other_begin, other_end) in itertools.product(one.turns, other.turns):
        assert other_begin >= end + 0.5 or begin >= other_end + 0.5


@pytest.mark.parametrize(
    ("busy_until", "taken", "complaints"), [(0.6, 1, 0), (1, 2, 0), (99, 3, 1)]
)
def test_a_turn_that_another_service_disturbs_is_taken_again_but_not_for_ever(
    clock: Clock, busy_until: float, taken: int, complaints: int
) -> None:
    clock.busy.append((2, 0.5, busy_until))
    service, said = Noting("a", 1, clock), list[str]()

    def turn() -> int:
        service.drive(Load("write", 64), 1)
        return len(service.turns)

    assert calm.undisturbed(turn, [2], said.append) == taken
    assert len(said) == complaints


def test_calm_is_waited_for_in_looks_in_a_row_and_not_for_ever(clock: Clock) -> None:
    clock.busy += [(1, 2, 3), (2, 0, 999)]
    calm.wait([1], cores=0.1, look_s=1, looks=3, within_s=60)
    assert clock.now == 6
    calm.wait([2], cores=0.1, look_s=1, looks=3, within_s=60)
    assert clock.now == 66


def test_what_failed_in_a_turn_that_is_taken_again_is_not_forgotten(clock: Clock) -> None:
    ours, other = services = [Noting(OURS, 1, clock), Noting("b", 2, clock)]
    drive, errors, load = ours.drive, [3, 0], Load("write", 64)

    def disturbed_at_first(load: Load, seconds: float) -> Measure:
        if errors[0]:
            other.drive(load, seconds)
        return replace(drive(load, seconds), errors=errors.pop(0))

    ours.drive = disturbed_at_first
    turns = turns_of(services, 1)
    turns.take([load])
    assert (len(ours.turns), turns.measures[load, OURS][0].errors) == (2, 3)


def test_each_service_is_measured_among_its_own_idle_sessions_and_no_others(clock: Clock) -> None:
    services = [Noting("a", 1, clock), Noting("b", 2, clock)]
    loads = [Load("write", 64, idle_sessions=9), Load("read", 64, idle_sessions=9)]
    turns_of(services, 20).take_among_sessions(loads, services)
    all_held = [held for service in services for held in service.held]
    for service in services:
        assert len(service.turns) == 40
        for number, (begin, end) in enumerate(service.turns):
            own = service.held[number // 2]
            assert own[0] + SESSIONS_SETTLED_S <= begin < end <= own[1]
            for held in set(all_held) - {own}:
                assert held[0] >= end or held[1] + peers.IDLE_TTL_S < begin
        for (_, let_go), (opened, _) in itertools.pairwise(service.held):
            assert let_go + peers.IDLE_TTL_S < opened, "the old ones would be counted"


def test_a_thousand_locks_at_once_are_measured_longer_for_everybody(clock: Clock) -> None:
    services = [Noting("a", 1, clock), Noting("b", 2, clock)]
    turns_of(services, 2).take([Load("lock", 1000, 1000)])
    assert [round(end - begin) for each in services for begin, end in each.turns] == [5] * 4


def test_so_they_are_at_the_zookeeper_door(
    monkeypatch: pytest.MonkeyPatch, clock: Clock, tmp_path: Path
) -> None:
    services = {"Door": Noting("zookeeper", 1, clock), "Peer": Noting("zookeeper", 2, clock)}
    for kind, service in services.items():
        service.warm_up = Mock()
        monkeypatch.setattr(zookeeper, kind, Mock(return_value=contextlib.nullcontext(service)))
    monkeypatch.setattr(zookeeper, "require_alike", Mock())
    rows = [row for row in zookeeper.LOOP_ROWS if row.load == Load("lock", 1000, 1000)]
    options = parser().parse_args(["--rounds", "1", "--folder", str(tmp_path)])
    (found,) = zookeeper.compare_loops(rows, tmp_path, options)
    assert set(found.figures) == {OURS, "zookeeper"}
    assert [round(end - begin) for each in services.values() for begin, end in each.turns] == [5, 5]


def test_the_bare_fan_out_takes_its_turn_and_is_no_peer(
    monkeypatch: pytest.MonkeyPatch, clock: Clock
) -> None:
    monkeypatch.setattr(machine, "bare_fanout", lambda s: clock.sleep(s) or Measure(1, 7, 7))
    turns = turns_of([Noting(OURS, 1, clock, p50_us=10), Noting("peer", 2, clock, p50_us=40)], 2)
    turns.take([FANOUT_ROWS[0].load])
    found = comparison_of(FANOUT_ROWS[0], turns.measures)
    assert (found.bare, found.ratio) == ([7, 7], 0.25)
    assert report.beside_the_limit(found).endswith("ours is 1.43 times that, the goal 2.86")


@pytest.mark.parametrize(("awaited", "receiver"), [(False, "called back"), (True, "awaited")])
def test_our_watchers_in_a_comparison_are_clients_of_the_library(
    monkeypatch: pytest.MonkeyPatch, awaited: bool, receiver: str
) -> None:
    monkeypatch.setattr(fanout, "measure_of", Mock())
    generator = MagicMock()
    against.Ours(MagicMock(), generator, Mock(), awaited=awaited).drive(FANOUT_ROWS[0].load, 1)
    assert generator.run.call_args.kwargs["receiver"] == receiver


def test_restarts_take_turns_in_changing_order_and_wait_for_the_others_to_calm_down(
    monkeypatch: pytest.MonkeyPatch, clock: Clock
) -> None:
    def restart(pid: int) -> float:
        assert all(end <= clock.now for _, _, end in clock.busy)
        clock.busy.append((pid, clock.now, clock.now + 5))  # a JVM goes on compiling
        return pid

    nodes, peer = Mock(roles=lambda: {"leader": 1}), MagicMock(pids=[2])
    peer.name = "peer"
    ours = Mock(filled=lambda _: contextlib.nullcontext((nodes, None)))
    ours.restart_time = lambda *_: ("first write", restart(1))
    monkeypatch.setattr(alone, "start", ours)
    monkeypatch.setattr(alone, "restart_s", lambda _: restart(2))
    turns = list(alone._restarts([peer], parser().parse_args(["--rounds", "40"]), print))
    first, second = (OURS, "restart", [1]), ("peer", "restart", [2])
    rounds = [turns[at : at + 2] for at in range(0, 80, 2)]
    assert all(each in ([first, second], [second, first]) for each in rounds)
    assert 0 < rounds.count([first, second]) < 40


def test_a_write_that_is_held_through_an_outage_shows_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(zookeeper.failover, "BEFORE_S", 0.05)
    monkeypatch.setattr(zookeeper.failover, "AFTER_S", 0.1)
    ended = threading.Event()

    def write() -> None:
        ended.wait()
        time.sleep(0.3)

    assert zookeeper.outage_of(write, ended.set) >= 0.3


def test_an_outage_that_does_not_end_is_given_up(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(zookeeper.failover, "BEFORE_S", 0)
    monkeypatch.setattr(zookeeper, "SESSION_S", 0.05)
    with pytest.raises(TimeoutError):
        zookeeper.outage_of(Mock(side_effect=zookeeper.ConnectionLoss), Mock())


def test_the_small_and_the_large_cluster_go_first_in_turn() -> None:
    both = Mock(**{"small.cost.return_value": 10, "large.cost.return_value": 15})
    grown = growth.Growth("nodes", growth.WRITE, [1], Mock())
    (step,) = growth.measure(grown, both.small, both.large, parser().parse_args(["--rounds", "2"]))
    assert step.pairs == [(10, 15), (10, 15)]
    probes = [name for name, *_ in both.mock_calls if name.endswith("cost")]
    assert probes == ["small.cost", "large.cost", "large.cost", "small.cost"]


def test_the_largest_tree_is_probed_in_more_ways() -> None:
    side = Mock(cost=lambda loop, _seconds: 2 if loop is growth.CHURN else 1)
    grown = growth.Growth("nodes", growth.WRITE, [1, 9], Mock(), [("churn", growth.CHURN)])
    assert list(growth.measure(grown, side, side, parser().parse_args(["--rounds", "1"]))) == [
        growth.Step("nodes", 1, [(1, 1)]),
        growth.Step("nodes", 9, [(1, 1)]),
        growth.Step("churn", 9, [(2, 2)]),
    ]


@pytest.mark.slow
def test_scattered_writes_go_to_the_tree_that_was_grown(tmp_path: Path) -> None:
    if not proc.disk_of(tmp_path).keeps:
        pytest.skip("temporary files are not on a disk")
    with builds.running(ROOT, tmp_path) as build, sync.connect(build.nodes.endpoints) as client:
        side = growth.Side(build.nodes, build.generator, Mock())
        side.fill(TREE, 0, 3)
        side.cost(growth.SCATTERED, 0.2)
        assert all(client.get(TREE.format(branch=0, number=n)).stat.version for n in range(3))


def test_a_peer_is_not_measured_before_its_sessions_are_open(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "goload").touch()
    monkeypatch.setenv("PEERS_STATE", str(tmp_path))
    monkeypatch.setattr(peers, "LOOK_S", 0)
    peer, counts = peers.Peer("zookeeper", tmp_path), [0, 10, 10, 10, 99, 100]
    monkeypatch.setattr(peer, "command", lambda *_: ["sleep", "60"])
    monkeypatch.setattr(peer, "sessions_of", lambda _pid: counts.pop(0))
    with peer.idle_sessions(100):
        assert counts == []


@pytest.mark.parametrize("words", [["--awaited"], ["--event-loop", "asyncio"]])
def test_a_way_to_ask_is_refused_where_it_would_change_nothing(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], words: list[str]
) -> None:
    monkeypatch.setattr("sys.argv", ["bench", "limits", *words])
    with pytest.raises(SystemExit):
        main()
    assert f"{words[0]} goes with --against" in capsys.readouterr().err


def test_a_folder_that_is_not_there_is_named(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr("sys.argv", ["bench", "limits", "--folder", "/not/there"])
    with pytest.raises(SystemExit):
        main()
    assert "--folder /not/there is no folder" in capsys.readouterr().err


@pytest.mark.parametrize("event_loop", ["uvloop", "asyncio"])
def test_the_load_generator_runs_on_the_event_loop_that_is_asked_for(event_loop: str) -> None:
    with LoadGenerator(event_loop=event_loop) as generator:
        generator.run("drop_clients")
        loaded = Path(f"/proc/{generator.pid}/maps").read_text()
    assert ("/uvloop/" in loaded) == (event_loop == "uvloop")


@pytest.mark.slow
@pytest.mark.parametrize("awaited", [False, True])
async def test_every_durable_operation_counted_is_in_the_log(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, awaited: bool
) -> None:
    monkeypatch.delattr(load, "FLOWS" if awaited else "Worker")  # the other way is not taken
    with Nodes(tmp_path) as nodes, LoadGenerator() as filler:
        workloads.fill_keys(filler, nodes)
        generator = Generator()
        job = {"addresses": nodes.addresses, "outstanding": 4, "connections": 2, "awaited": awaited}
        job |= {"warm_s": 0, "measure_s": 0.2, "keys": workloads.KEYS, "value_bytes": 100}
        async with connect(nodes.addresses) as witness:
            for workload in workloads.TITLES:
                before = witness.revision
                found = await generator.loop(job | {"workload": workload})
                await witness.get("/")
                total = cast("int", found["total"])
                entries = total * workloads.REQUESTS_PER_OPERATION.get(workload, 1)
                assert total > 0
                assert not found["errors"]
                assert entries <= witness.revision - before <= entries + 10, "some are sessions'"
        await generator.drop_clients({})


@pytest.mark.slow
async def test_a_write_is_timed_until_every_watcher_has_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with Nodes(tmp_path) as nodes:
        async with connect(nodes.addresses) as writer:
            await writer.put(watchers.PATH, b"", parents=True)
            for watching in watchers.WATCHERS.values():
                tally = Tally(5)
                async with watching([nodes.door("leader")], 5, tally):
                    times = await watchers.write_to_all(writer, b"v", tally)
                assert 0 < times.first < times.last
            monkeypatch.setattr(watchers, "REQUEST_S", 0.5)
            tally = Tally(5)
            async with watchers.WATCHERS["called back"](nodes.addresses, 4, tally):
                with pytest.raises(TimeoutError):
                    await watchers.write_to_all(writer, b"v", tally)


def test_a_load_that_fails_in_warming_up_is_tried_once_more(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv(peers.STATE_VARIABLE, str(tmp_path))
    (tmp_path / "goload").touch()
    peer, late = peers.Peer("zookeeper", tmp_path), PeersError("timed out")
    monkeypatch.setattr(peer, "load", Mock(side_effect=[{}, late, {}, {}, late, late]))
    peer.warm_up_writes()
    assert "timed out; warmed up again" in capsys.readouterr().out
    with pytest.raises(PeersError):
        peer.warm_up_writes()


async def test_a_fanout_ends_if_its_watches_are_never_taken_up(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    never = MagicMock()
    never.__aenter__.side_effect = asyncio.Event().wait
    monkeypatch.setitem(watchers.WATCHERS, "bare", lambda *_: never)
    monkeypatch.setattr(load, "connect_clients", AsyncMock(return_value=[AsyncMock()]))
    monkeypatch.setattr(load, "FANOUT_SETUP_S_MAX", 0.01)
    job = {"watchers": 1, "addresses": [], "writer_at": [], "value_bytes": 1, "measure_s": 0}
    running = asyncio.create_task(Generator().fanout(job | {"receiver": "bare"}))
    await asyncio.wait([running], timeout=10)
    assert isinstance(running.exception(), TimeoutError)
