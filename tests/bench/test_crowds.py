"""A change of the leader among many: what is counted, and what is called met."""

from __future__ import annotations

import asyncio
import gc
from pathlib import Path
from unittest.mock import Mock

import pytest

from coordsvc_client import Unavailable, connect
from tests.bench import crowds, failover, throng
from tests.bench.crowds import Scene, Seen, measure, row_of
from tests.bench.generator import LoadError
from tests.bench.nodes import Nodes
from tests.bench.secure import SecureNodes
from tests.bench.throng import NEWS, Crowd, Throng


@pytest.mark.parametrize(
    ("outages_s", "lost", "verdict"),
    [((0.1, 0.3, 2.0), 0, "met"), ((0.1, 0.31, 0.32), 0, "MISSED"), ((0.1, 0.1, 0.1), 1, "MISSED")],
)
def test_an_aim_is_met_by_the_median_and_only_if_nobody_has_lost_anything(
    outages_s: tuple[float, ...], lost: int, verdict: str
) -> None:
    seen = [Seen(outage_s, 0.0, 1) for outage_s in outages_s]
    row = row_of("some", "kill -9", seen, {"sessions lost": lost})
    assert verdict in row
    assert ("1 sessions lost" in row) is bool(lost)


def test_a_scene_that_breaks_down_is_a_missed_row(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(crowds, "measure", Mock(side_effect=LoadError("too many")))
    (row,) = crowds.rows_of("nobody", tmp_path, rounds=1)
    usual = row_of("nobody", "stop", [Seen(9.0, 0.0, 1)], {})
    assert (len(row), row.index("MISSED")) == (len(usual), usual.index("MISSED"))
    assert row[-1] == "too many"


@pytest.mark.slow
def test_each_kind_of_change_is_seen_by_the_writer_and_by_all_watchers(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(failover, "AFTER_S", 3.0)
    scene = Scene(Crowd(5, watches=3, writing=True))
    found, losses = measure(tmp_path, scene, list(crowds.AIMS_S), rounds=1)
    assert losses == dict.fromkeys(crowds.LOSSES, 0)
    assert all(seen.terms and seen.heard_s > 0 for (seen,) in found.values())
    assert found["silence"][0].outage_s > 0.5, "no election begins sooner"


@pytest.mark.slow
def test_a_crowd_over_tls_comes_through_a_change(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(failover, "AFTER_S", 3.0)
    secure = Mock(wraps=SecureNodes)
    scene = Scene(Crowd(5, watches=1, writing=True), cluster=secure)
    found, losses = measure(tmp_path, scene, ["kill -9"], rounds=1)
    secure.assert_called_once()
    assert losses == dict.fromkeys(crowds.LOSSES, 0)
    assert found["kill -9"][0].heard_s > 0


@pytest.mark.slow
async def test_nodes_for_tls_let_nobody_in_without_it(tmp_path: Path) -> None:
    with SecureNodes(tmp_path) as nodes:
        async with connect(nodes.door("follower"), prefer_leader=False) as client:
            await client.put("/secret", b"")
        with pytest.raises(Unavailable):
            await connect(nodes.addresses, timeout=0.5)


@pytest.mark.slow
def test_a_hand_over_that_does_not_happen_is_no_short_outage(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(failover, "AFTER_S", 0.5)
    monkeypatch.setattr(failover, "unseat", lambda *_: 0.0)
    with pytest.raises(LoadError, match="still leads"):
        measure(tmp_path, Scene(Crowd(0)), ["hand-over"], rounds=1)


@pytest.mark.slow
async def test_a_crowd_tells_of_news_that_does_not_come_and_of_a_session_that_is_lost(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(gc, "disable", lambda: None)
    with Nodes(tmp_path) as nodes:
        crowd = Throng()
        await crowd.gather({"where": nodes.endpoints, "crowd": {"clients": 3, "watches": 2}})
        with monkeypatch.context() as impatient, pytest.raises(TimeoutError):
            impatient.setattr(throng, "SESSION_S", 0.2)
            await crowd.fared({})
        client, session = next(iter(crowd._sessions.items()))
        nodes.http(nodes.leader(), f"/v1/sessions/{session}", method="DELETE")
        async with asyncio.timeout(10):
            while client.session == session:
                await asyncio.sleep(0.01)
        async with connect(nodes.addresses) as herald:
            await herald.put(NEWS, b"", parents=True)
        assert (await crowd.fared({}))["sessions lost"] == 1
        await crowd.disperse({})
