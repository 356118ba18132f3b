"""How much of a turn of the event loop goes to handshakes of TLS: never all, and never a crumb.

With a fixed amount in each turn, the clients that are in and keep turns long would keep the others
out until their sessions end.
"""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import Callable
from typing import Final

SHARE_S: Final = 0.005
"""For flights. By time, not by number: who sends byte by byte must not use up turns."""
AT_LEAST: Final = 2
"""One handshake begins in a turn, and has so many flights: with slow keys too no queue grows."""
SHARES_MAX: Final = 8
"""A turn has as many shares as other work took since the last, and a handshake begins for each."""
LINE_MAX: Final = 128
"""While more wait the latest is called: one after the other, the first would give up half-way."""
SKIPPED_MAX: Final = 16
"""To close so many that have given up costs less than one handshake."""


class Turns:
    """The line of those who want to begin, and that of the flights of those who have."""

    def __init__(
        self,
        clock: Callable[[], float] = time.perf_counter,
        cpu_clock: Callable[[], float] = time.thread_time,
    ) -> None:
        """Prepare; both tell seconds. Other work counts by CPU: a wait for a core earns nothing."""
        self._clock = clock
        self._cpu_clock = cpu_clock
        self._flights: deque[Callable[[], None]] = deque()
        self._newcomers: deque[tuple[asyncio.Future[bool], Callable[[], bool]]] = deque()
        self._due_since: float | None = None

    def add(self, work: Callable[[], None]) -> None:
        """Have a flight worked on in its turn."""
        self._flights.append(work)
        self._go_on()

    async def begin(self, has_left: Callable[[], bool]) -> None:
        """Wait until a handshake may begin.

        Raises:
            ConnectionResetError: the caller `has_left` by then; the next has its turn.

        """
        called: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
        self._newcomers.append((called, has_left))
        self._go_on()
        if not await called:
            raise ConnectionResetError("it has given up waiting")

    def _call_next(self) -> None:
        line = self._newcomers
        for _ in range(min(len(line), SKIPPED_MAX)):
            called, has_left = line[0]
            is_gone = called.cancelled() or has_left()
            called, has_left = line.popleft() if is_gone or len(line) <= LINE_MAX else line.pop()
            if not called.cancelled():
                called.set_result(not has_left())
                if called.result():
                    return

    def _go_on(self) -> None:
        if (self._flights or self._newcomers) and self._due_since is None:
            self._due_since = self._cpu_clock()
            asyncio.get_running_loop().call_soon(self._turn)

    def _turn(self) -> None:
        assert self._due_since is not None
        shares = min(max(1, int((self._cpu_clock() - self._due_since) / SHARE_S)), SHARES_MAX)
        until, done = self._clock() + shares * SHARE_S, 0
        try:
            while self._flights and (done < AT_LEAST or self._clock() < until):
                self._flights.popleft()()
                done += 1
            for _ in range(1 if self._flights else shares):
                self._call_next()
        finally:
            self._due_since = None
            self._go_on()
