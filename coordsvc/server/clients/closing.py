"""Connections of clients that are all gone at once are closed a share in each round of the loop.

They are when they move to a new leader, or a proxy ends. To close ten thousand takes a third of a
second, in which a follower would acknowledge nothing.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from typing import Final

CLOSED_PER_ROUND: Final = 128
"""Some milliseconds; and many more than are accepted in a round, so that they make room in time."""


class Closing:
    """The line of those that are to be closed."""

    def __init__(self) -> None:
        self._closed = 0
        """In this round. Unless it is 0 a next round is coming."""
        self._waiting: deque[Callable[[], None]] = deque()

    def add(self, close: Callable[[], None]) -> None:
        """Call what closes a connection: now, or in its turn."""
        if self._closed == CLOSED_PER_ROUND:
            self._waiting.append(close)
            return
        if not self._closed:
            asyncio.get_running_loop().call_soon(self._next_round)
        self._closed += 1
        close()

    def _next_round(self) -> None:
        self._closed = 0
        for _ in range(min(len(self._waiting), CLOSED_PER_ROUND)):
            self.add(self._waiting.popleft())
