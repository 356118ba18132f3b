"""Members that pass on only a few commands at a time: no ordinary run has thousands waiting."""

from __future__ import annotations

import pytest

from coordsvc.base import limits
from tests.sim.__main__ import run_seed
from tests.sim.run import Tuning


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 21))
def test_every_promise_is_kept(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "PASSED_ON_COMMANDS_MAX", 1 + seed % 3)
    result = run_seed(seed, Tuning())
    assert not result.exit_code, result.why
