"""Sessions that are closed under faults, one at a time: no ordinary run closes any."""

from __future__ import annotations

from functools import partial

import pytest

from coordsvc.base import limits
from coordsvc.replica.replica import Replica
from coordsvc.replica.sessions.closes import Closes
from tests.sim.client import ClientSettings
from tests.sim.run import Run, Tuning
from tests.sim.verdicts import RunFailed
from tests.sim.workloads.visits import VisitsWorkload

pytestmark = [pytest.mark.sim, pytest.mark.slow]


@pytest.fixture(autouse=True)
def _one_at_a_time(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "OWNED_CLOSED_AT_ONCE_MAX", 1)
    monkeypatch.setattr(limits, "OWNED_BEING_CLOSED_MAX", 1)


def visit(seed: int) -> int:
    """Return how many visitors were told that their sessions are closed."""
    run = Run(seed, Tuning())
    settings = ClientSettings(4_000, prefer_leader=seed % 2 == 0, answer_within_ms=0)
    visits = VisitsWorkload(run.history, partial(run.cluster.client, settings=settings))
    run.workloads.append(visits)
    run.execute()
    return visits.closed


@pytest.mark.parametrize("seed", [*range(1, 21), 194, 243])
def test_every_promise_is_kept(seed: int) -> None:
    assert visit(seed)


def test_a_close_that_is_overtaken_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Replica, "submit", lambda self, *asked: self.desk.submit(*asked))
    with pytest.raises(RunFailed, match="was overtaken"):
        list(map(visit, range(1, 21)))


def test_a_close_that_waits_for_ever_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Closes, "go_on", lambda *_, **__: None)
    with pytest.raises(RunFailed, match="the last reads"):
        list(map(visit, range(1, 21)))
