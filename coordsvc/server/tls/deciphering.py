"""How much of a round of the event loop goes to deciphering what comes over TLS.

Its cost does not show in what comes out: 8 MB of key updates take two seconds, and hold no request.
"""

from __future__ import annotations

import asyncio
from collections import deque
from time import monotonic
from typing import Final, Protocol

from coordsvc.server.intake import FEW_BYTES, SIGN_OF_LIFE_MS

SHARE_S: Final = 0.01
"""Enough for ten megabytes in whole records, or thousands of short ones."""


class Waiter(Protocol):
    """A connection."""

    def have_turn(self) -> None:
        """Decipher, and `spend` what that takes."""

    def still_waits(self) -> None:
        """It is so: a thousand who flood the node take seconds."""


class Share:
    """Time that is renewed in the round after it is used up, and the line of those who wait."""

    __slots__ = ("_is_due", "_left_s", "_remind_at", "_waiting")

    def __init__(self) -> None:
        self._left_s = SHARE_S
        self._is_due = False
        self._waiting: deque[Waiter] = deque()
        self._remind_at = 0.0

    @property
    def is_free(self) -> bool:
        """Whether one may begin now: there is time, and nobody waits for it."""
        return not self._is_due

    def spend(self, seconds: float) -> None:
        """Count time that was taken."""
        self._left_s -= seconds
        if self._left_s <= 0:
            self._renew_soon()

    def add(self, waiter: Waiter) -> None:
        """Put it at the end of the line."""
        self._waiting.append(waiter)
        self._renew_soon()

    def _renew_soon(self) -> None:
        if not self._is_due:
            self._is_due = True
            asyncio.get_running_loop().call_soon(self._renew)

    def _renew(self) -> None:
        self._left_s = SHARE_S
        try:
            while self._waiting and self._left_s > 0:
                self._waiting.popleft().have_turn()
            self._remind()
        finally:
            self._is_due = False
            if self._waiting or self._left_s <= 0:
                self._renew_soon()

    def _remind(self) -> None:
        if monotonic() >= self._remind_at:
            for waiter in self._waiting:
                waiter.still_waits()
            self._remind_at = monotonic() + SIGN_OF_LIFE_MS / 1000


class Deciphering:
    """The shares of a port: a ping or a short request waits behind no bulk."""

    __slots__ = ("_few", "_more")

    def __init__(self) -> None:
        self._few = Share()
        self._more = Share()

    def share_for(self, size: int) -> Share:
        """Return the one from which so many bytes of a connection take."""
        return self._few if size <= FEW_BYTES else self._more
