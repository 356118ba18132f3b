"""Services that stand at the same time are measured in turns.

Each row of each round drives one after another, so that whatever else this machine does falls on
all of them alike. None pays for what another does meanwhile (calm.py), so idle sessions are held
on one at a time.
"""

from __future__ import annotations

import argparse
import random
import time
from collections.abc import Sequence
from contextlib import AbstractContextManager
from dataclasses import replace
from functools import partial
from typing import Protocol

from tests.bench import calm, fanout, machine
from tests.bench.comparison import Comparison, figure_of
from tests.bench.figures import Measure, Summary
from tests.bench.goals import Load, Row
from tests.bench.peers import IDLE_TTL_S

ROUNDS = 3
SECONDS = 1.0
BRISK_LOCKS_MAX, LONGER = 256, 5
"""With more at once a peer's cycle takes up to a second: all are measured so many times as long."""
SESSIONS_SETTLED_S = 10
"""After so long a service is over the opening of its idle sessions."""
SESSIONS_GONE_S = IDLE_TTL_S + 5
"""After so long a service has ended the sessions that were let go: that keeps it busy too."""
BARE = "bare"
"""Stands for a service where the machine's own limit is measured."""

Measures = dict[tuple[Load, str], list[Measure]]
"""By load and service, one for each round."""


class Driver(Protocol):
    """A service that runs, with what puts it under load."""

    name: str
    pids: list[int]

    def drive(self, load: Load, seconds: float, /) -> Measure:
        """Return one round of one load."""


class Holder(Driver, Protocol):
    """One that can be given idle sessions."""

    def idle_sessions(self, count: int, /) -> AbstractContextManager[None]:
        """Hold so many sessions meanwhile."""


class Progress:
    """Says what was done and when, so that a long run can be followed."""

    def __init__(self) -> None:
        self._began = time.monotonic()

    def say(self, what: str) -> None:
        """Print one line."""
        print(f"  {time.monotonic() - self._began:5.0f} s  {what}", flush=True)


class Turns:
    """Has services take turns, in changing order, and keeps what is measured."""

    def __init__(
        self, drivers: Sequence[Driver], options: argparse.Namespace, progress: Progress
    ) -> None:
        self.measures: Measures = {}
        self._drivers = drivers
        self._rounds: int = options.rounds or ROUNDS
        self._seconds: float = options.seconds or SECONDS
        self._say = progress.say

    def take(self, loads: Sequence[Load]) -> None:
        """Measure all rounds of loads without idle sessions: one load on all, then the next."""
        for number in range(self._rounds if loads else 0):
            for load in loads:
                for driver in random.sample(self._drivers, len(self._drivers)):
                    self._measure(driver, load)
                self._measure_bare(load)
            self._say(f"round {number + 1} of {self._rounds} done")

    def take_among_sessions(self, loads: Sequence[Load], holders: Sequence[Holder]) -> None:
        """Measure all rounds of loads among as many idle sessions: all on one, then on the next."""
        gone_at, last = 0.0, None
        for number in range(self._rounds if loads else 0):
            (sessions,) = {load.idle_sessions for load in loads}
            for driver in random.sample(holders, len(holders)):
                if driver is last:  # or its old sessions would be taken for the new ones
                    _sleep_until(gone_at)
                with driver.idle_sessions(sessions):
                    _sleep_until(max(gone_at, time.monotonic() + SESSIONS_SETTLED_S))
                    for load in loads:
                        self._measure(driver, load)
                gone_at, last = time.monotonic() + SESSIONS_GONE_S, driver
            self._say(f"round {number + 1} of {self._rounds} among {sessions:,} idle sessions done")

    def _measure(self, driver: Driver, load: Load) -> None:
        is_slow = load.subject == "lock" and load.outstanding > BRISK_LOCKS_MAX
        turn = partial(driver.drive, load, self._seconds * (LONGER if is_slow else 1))
        others = [pid for other in self._drivers if other is not driver for pid in other.pids]
        errors = 0

        def counted() -> Measure:
            nonlocal errors
            found = turn()
            errors += found.errors  # a turn that is taken again does not undo them
            return replace(found, errors=errors)

        found = calm.undisturbed(counted, others, self._say)
        self.measures.setdefault((load, driver.name), []).append(found)

    def _measure_bare(self, load: Load) -> None:
        if (load.subject, load.outstanding) == ("watch", machine.RECEIVERS):
            turn = partial(machine.bare_fanout, max(self._seconds, fanout.SECONDS_MIN))
            everybody = [pid for driver in self._drivers for pid in driver.pids]
            limit = calm.undisturbed(turn, everybody, self._say)
            self.measures.setdefault((load, BARE), []).append(limit)


def _sleep_until(moment: float) -> None:
    time.sleep(max(0.0, moment - time.monotonic()))


def comparison_of(row: Row, measures: Measures) -> Comparison:
    """Return what was measured of the load of `row`."""
    comparison = Comparison(row)
    for (load, service), taken in measures.items():
        if (load, service) == (row.load, BARE):
            comparison.bare = [figure_of(row, one) for one in taken]
        elif load == row.load:
            comparison.figures[service] = [figure_of(row, one) for one in taken]
            comparison.summaries[service] = Summary.of(taken)
    return comparison
