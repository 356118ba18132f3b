"""How many of the watchers of one write have its event, and since when."""

from __future__ import annotations

import asyncio
import time


class Tally:
    """Counts deliveries up to the number of watchers."""

    def __init__(self, watchers: int) -> None:
        self._watchers = watchers
        self._count = 0
        self.first_at = 0.0
        """When the first had it, by `time.perf_counter`."""
        self.complete = asyncio.Event()
        """Set when the last has it."""

    def begin(self) -> None:
        """Count anew, for the next write."""
        self._count = 0
        self.complete.clear()

    def one(self) -> None:
        """Count a delivery."""
        self._count += 1
        if self._count == 1:
            self.first_at = time.perf_counter()
        if self._count == self._watchers:
            self.complete.set()

    def event(self, _event: object) -> None:
        """Count what a watch of the client library delivers."""
        self.one()
