"""How much of a round of the event loop goes to deciphering what comes over TLS.

Its cost does not show in what comes out: 8 MB of key updates take two seconds, and hold no request.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from typing import Final

from coordsvc.server.intake import FEW_BYTES

SHARE_S: Final = 0.01
"""Enough for ten megabytes in whole records, or thousands of short ones."""


class Share:
    """Time that is renewed in the round after it is used up, and the line of those who wait."""

    __slots__ = ("_is_due", "_left_s", "_waiting")

    def __init__(self) -> None:
        self._left_s = SHARE_S
        self._is_due = False
        self._waiting: deque[Callable[[], None]] = deque()

    @property
    def is_free(self) -> bool:
        """Whether one may begin now: there is time, and nobody waits for it."""
        return not self._is_due

    def spend(self, seconds: float) -> None:
        """Count time that was taken."""
        self._left_s -= seconds
        if self._left_s <= 0:
            self._renew_soon()

    def add(self, work: Callable[[], None]) -> None:
        """Have it done in its turn; it is to `spend` what it takes."""
        self._waiting.append(work)
        self._renew_soon()

    def _renew_soon(self) -> None:
        if not self._is_due:
            self._is_due = True
            asyncio.get_running_loop().call_soon(self._renew)

    def _renew(self) -> None:
        self._left_s = SHARE_S
        try:
            while self._waiting and self._left_s > 0:
                self._waiting.popleft()()
        finally:
            self._is_due = False
            if self._waiting or self._left_s <= 0:
                self._renew_soon()


class Deciphering:
    """The shares of a port: a ping or a short request waits behind no bulk."""

    __slots__ = ("_few", "_more")

    def __init__(self) -> None:
        self._few = Share()
        self._more = Share()

    def share_for(self, size: int) -> Share:
        """Return the one from which so many bytes of a connection take."""
        return self._few if size <= FEW_BYTES else self._more
