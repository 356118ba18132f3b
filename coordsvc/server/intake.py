"""Much that clients send at once is taken in portions, between which the loop goes round.

The event loop reads megabytes from a socket before it looks at the next, and a request can be ten
bytes: one client could keep a leader from its heartbeats for seconds. So could two thousand with a
few kilobytes each, since the loop reads from all of them in one round.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final, Protocol

from coordsvc.base import limits
from coordsvc.base.ids import Millis

FEW_BYTES: Final = 256
"""What is no more than this need not come here: a ping, one request, a dozen at worst."""
AT_ONCE_BYTES: Final = 16 * limits.KIB
"""Of all connections together. So much is taken between two looks at the clock, which cost."""
PORTION_BYTES: Final = 64 * limits.KIB
SHARE_MS: Final = 20
"""No portion is begun later than this after the first of a round of the loop."""


class Source(Protocol):
    """A connection."""

    def data_received(self, data: bytes, is_portion: bool) -> None:
        """Act on the next bytes."""

    def close(self) -> None:
        """End it."""

    def hold(self, is_so: bool) -> None:
        """Read no more for now, and pass on here what comes all the same; or read again."""


class Intake:
    """Holds what there is no time for, one read of each connection; they take turns."""

    __slots__ = ("_clock", "_held", "_loop", "_room", "_until")

    def __init__(self, clock: Callable[[], Millis]) -> None:
        self._clock = clock
        self._loop = asyncio.get_running_loop()
        self._held: dict[Source, bytes] = {}
        self._until: Millis | None = None
        """When the share of this round of the loop is used up; None: it is not begun."""
        self._room = AT_ONCE_BYTES

    def admits(self, size: int) -> bool:
        """Tell whether so many bytes may be taken at once, and count them. If not, `offer` them."""
        self._room -= size
        return self._room >= 0

    def offer(self, source: Source, data: bytes) -> None:
        """Have `source` take `data`: as much now as there is time for, behind what is held."""
        if source in self._held:
            self._held[source] += data
            return
        at = 0
        while at < len(data) and self._has_time():
            source.data_received(data[at : at + PORTION_BYTES], True)
            at += PORTION_BYTES
        if at < len(data):
            self._held[source] = data[at:]
            source.hold(True)

    def finish(self, source: Source) -> None:
        """Nothing more comes: what is held is taken now, or never. TLS does not wait with that."""
        if data := self._held.pop(source, b""):
            source.data_received(data, True)

    def forget(self, source: Source) -> None:
        """The connection is gone."""
        self._held.pop(source, None)

    def _has_time(self) -> bool:
        if self._until is None:
            self._until = self._clock() + SHARE_MS
            self._loop.call_soon(self._next_round)
            return True
        return self._clock() < self._until

    def _next_round(self) -> None:
        self._until = None
        held = self._held
        while held and self._has_time():
            source = next(iter(held))
            data = held.pop(source)
            if len(data) > PORTION_BYTES:
                held[source] = data[PORTION_BYTES:]
            try:
                source.data_received(data[:PORTION_BYTES], True)
            except Exception:  # as a transport does: what comes behind a gap must not be acted on
                self.forget(source)
                source.close()
                raise
            if source not in held:
                source.hold(False)
        self._room = 0 if held else AT_ONCE_BYTES
