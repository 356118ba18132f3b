"""Listings of a node that changes, at a real cluster."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.bench.listings import Scene, measure


@pytest.mark.slow
def test_readers_get_all_pages_and_a_writer_is_timed(tmp_path: Path) -> None:
    found = measure(tmp_path, Scene(5, 2_500), seconds=4)
    assert not found.errors
    assert found.listings
    assert found.writes
