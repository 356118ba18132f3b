"""Two loads at once: what is told of them."""

from __future__ import annotations

from pathlib import Path
from unittest.mock import Mock

import pytest

from tests.bench.figures import Measure
from tests.bench.mixed import Mixed, behind, measure, row_of
from tests.bench.workloads import Loop

READS = Loop("local", 4, 2, "follower")


@pytest.mark.parametrize(("applied", "lag"), [((100, 90, 70), 30), ((100, 110, 120), 0)])
def test_it_is_the_slower_follower_that_counts(applied: tuple[int, ...], lag: int) -> None:
    by_name = dict(zip("abc", applied, strict=True))
    assert behind(Mock(nodes=by_name, metric=lambda name, _: by_name[name]), "a") == lag


def test_the_lag_and_the_errors_of_one_bad_round_are_not_hidden_by_good_ones() -> None:
    def found(per_s: float, errors: int = 0) -> Measure:
        return Measure(
            per_s=per_s, p50_us=1, p99_us=7_000, cpu_us={}, errors=errors, foreign_cores=0
        )

    good, bad = Mixed(found(20), found(50), 3), Mixed(found(1, 2), found(1, 4), 900)
    assert row_of(READS, [good, bad, good])[3:] == ["50.0", "7.0", "20.0", "7.0", "900", "6"]


@pytest.mark.slow
def test_both_loads_are_answered(tmp_path: Path) -> None:
    mixed = measure(tmp_path, READS, seconds=2.0)
    assert min(mixed.writes.per_s, mixed.other.per_s) > 0
    assert (mixed.writes.errors, mixed.other.errors) == (0, 0)
