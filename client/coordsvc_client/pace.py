"""The clients on one event loop begin a few handshakes of TLS in each of its turns.

Each takes milliseconds of CPU. If thousands began at once, a turn would last longer than a greeting
may, and connections would be given up as soon as they are paid for. Only the beginning is paced:
a server that does not answer holds up nobody else.
"""

from __future__ import annotations

import asyncio
from collections import deque
from typing import Final
from weakref import WeakValueDictionary, ref

PER_TURN: Final = 16
"""Up to a tenth of a second. With fewer, a loop that has other work would let in too few."""


class _Pace:
    """Kept alive by its next turn alone, so it ends with its loop."""

    def __init__(self) -> None:
        self._begun = 0
        """In this turn. Unless it is 0 a next turn is coming."""
        self._urgent: deque[asyncio.Future[None]] = deque()
        self._others: deque[asyncio.Future[None]] = deque()

    async def wait(self, *, is_urgent: bool) -> None:
        if self._begun < PER_TURN:
            self._count()
            return
        line = self._urgent if is_urgent else self._others
        called: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        line.append(called)
        await called

    def _count(self) -> None:
        if not self._begun:
            asyncio.get_running_loop().call_soon(self._next_turn)
        self._begun += 1

    def _next_turn(self) -> None:
        self._begun = 0
        while self._begun < PER_TURN and (line := self._urgent or self._others):
            called = line.popleft()
            if not called.cancelled():
                called.set_result(None)
                self._count()


_paces: Final[WeakValueDictionary[ref[asyncio.AbstractEventLoop], _Pace]] = WeakValueDictionary()


async def turn_to_shake_hands(*, is_urgent: bool) -> None:
    """Return when one may begin. Who has no server that answers `is_urgent`, and goes first."""
    await _paces.setdefault(ref(asyncio.get_running_loop()), _Pace()).wait(is_urgent=is_urgent)
