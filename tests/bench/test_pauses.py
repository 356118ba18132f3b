"""The verdict on pauses is that of the worst round."""

import pytest

from tests.bench.pauses import verdict


@pytest.mark.parametrize(
    ("figures", "line"),
    [
        ([9.0, 20.0], "write: 9.0, 20.0 (aim: at most 20) ok"),
        ([9.0, 20.1, 8.0], "write: 9.0, 20.1, 8.0 (aim: at most 20) MISSED in 1 of 3"),
    ],
)
def test_one_round_above_the_aim_misses_it(figures, line):
    assert verdict("write", figures, 20) == line
