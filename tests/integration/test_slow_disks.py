"""Real processes whose every sync takes longer than an election timeout."""

from __future__ import annotations

import shutil

import pytest

from tests.chaos.machinery import BadDisks
from tests.integration.cluster import Cluster

pytestmark = [pytest.mark.slow, pytest.mark.integration]


@pytest.mark.skipif(shutil.which("cc") is None, reason="slow disks need a C compiler")
def test_a_dead_leader_is_replaced(tmp_path, monkeypatch):
    disks = BadDisks(tmp_path, ["all"])
    for name, value in disks.environment("all").items():
        monkeypatch.setenv(name, value)
    with Cluster(tmp_path / "nodes") as cluster:
        before = cluster.leader()
        disks.tell("all", "1600")
        cluster.kill(before)
        assert cluster.leader() != before
        disks.tell("all", disks.OK)
