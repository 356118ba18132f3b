"""How rounds are driven: in which order, for how long, and that what is counted was done."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import cast
from unittest.mock import Mock

import pytest

from coordsvc_client import connect
from tests.bench import against, growth, load, machine, peers, workloads
from tests.bench.command import main, parser
from tests.bench.comparison import OURS
from tests.bench.figures import Measure
from tests.bench.generator import LoadGenerator
from tests.bench.goals import FANOUT_ROWS, Load
from tests.bench.load import Generator
from tests.bench.nodes import Nodes


class Noting:
    """A service that only notes what is done with it."""

    def __init__(self, name: str, notes: list[str]) -> None:
        self.name, self._notes = name, notes

    def drive(self, _load: Load, seconds: float) -> None:
        self._notes.append(f"{self.name} {seconds:g} s")

    @contextlib.contextmanager
    def idle_sessions(self, count: int) -> Iterator[None]:
        self._notes.append(f"{count} held")
        yield
        self._notes.append("let go")


def steps_of(wanted: Load) -> list[set[str]]:
    """Return what two services are made to do in two rounds, two notes at a time."""
    notes: list[str] = []
    drivers = cast("list[against.Driver]", [Noting(name, notes) for name in "ab"])
    against.in_turns(drivers, [wanted], parser().parse_args(["--rounds", "2"]), against.Progress())
    return [set(notes[at : at + 2]) for at in range(0, len(notes), 2)]


def test_services_take_turns_among_idle_sessions_too() -> None:
    both = {"a 1 s", "b 1 s"}
    assert steps_of(Load("write", 64, idle_sessions=9)) == [{"9 held"}, both, both, {"let go"}]


def test_a_thousand_locks_at_once_are_measured_longer_for_everybody() -> None:
    assert steps_of(Load("lock", 1000, 1000)) == [{"a 5 s", "b 5 s"}] * 2


def test_the_bare_fan_out_takes_its_turn_and_is_no_peer(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(machine, "bare_fanout", lambda _seconds: Measure(1, 7, 7))
    services = [
        SimpleNamespace(name=OURS, drive=lambda *_: Measure(1, 10, 10)),
        SimpleNamespace(name="peer", drive=lambda *_: Measure(1, 40, 40)),
    ]
    row, options = FANOUT_ROWS[0], parser().parse_args(["--rounds", "2"])
    measures = against.in_turns(services, [row.load], options, against.Progress())
    found = against._comparison(row, measures)
    assert (found.bare, found.ratio) == ([7, 7], 0.25)


def test_the_small_and_the_large_cluster_go_first_in_turn() -> None:
    both = Mock(**{"small.cost.return_value": 10, "large.cost.return_value": 15})
    grown = growth.Growth("nodes", growth.WRITE, [1], Mock())
    (step,) = growth.measure(grown, both.small, both.large, parser().parse_args(["--rounds", "2"]))
    assert step.ratios == [1.5, 1.5]
    probes = [name for name, *_ in both.mock_calls if name.endswith("cost")]
    assert probes == ["small.cost", "large.cost", "large.cost", "small.cost"]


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


def test_awaited_is_refused_where_it_would_change_nothing(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr("sys.argv", ["bench", "limits", "--awaited"])
    with pytest.raises(SystemExit):
        main()
    assert "--awaited goes with --against" in capsys.readouterr().err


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
                entries = total * workloads.REQUESTS_PER_OPERATION.get(workload, 0)
                assert total > 0
                assert not found["errors"]
                assert entries <= witness.revision - before <= entries + 10, "some are sessions'"
        await generator.drop_clients({})
