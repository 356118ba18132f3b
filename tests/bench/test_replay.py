"""Clients beside a member that applies its log: that each of them is timed."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from tests.bench import replay
from tests.bench.nodes import Nodes

pytestmark = pytest.mark.slow


def test_new_clients_and_those_of_a_dead_leader_are_all_answered(tmp_path: Path) -> None:
    with Nodes(tmp_path) as nodes:
        arrived, outages = asyncio.run(replay.arrivals(nodes)), asyncio.run(replay.outages(nodes))
    assert len(arrived.waits_s) == len(outages.waits_s) == replay.CLIENTS
    assert max(outages.waits_s) < outages.busy_s + replay.AFTER_S, "one was never answered"
