"""A busy leader: that it is one."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from tests.bench.busy import kept_busy
from tests.bench.generator import LoadError, LoadGenerator
from tests.bench.mixed import APPLIED
from tests.bench.nodes import Nodes
from tests.bench.workloads import Loop, fill_keys

pytestmark = pytest.mark.slow


def test_the_load_goes_on_beside_what_is_measured(tmp_path: Path) -> None:
    with Nodes(tmp_path) as nodes, LoadGenerator() as generator:
        fill_keys(generator, nodes)
        leader = nodes.leader()
        with kept_busy(nodes, (Loop("write", 4, 2),)):
            goal, until = nodes.metric(leader, APPLIED) + 100, time.monotonic() + 20
            while nodes.metric(leader, APPLIED) < goal:
                assert time.monotonic() < until


def test_a_load_that_is_refused_gives_no_figure(tmp_path: Path) -> None:
    of_missing_keys = (Loop("local", 4, 2),)
    with (
        Nodes(tmp_path) as nodes,
        pytest.raises(LoadError, match="errors"),
        kept_busy(nodes, of_missing_keys),
    ):
        pass
