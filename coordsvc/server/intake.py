"""Much that clients send at once is taken in portions, between which the loop goes round.

The event loop reads megabytes from a socket before it looks at the next, and a request can be ten
bytes: one client could keep a leader from its heartbeats for seconds. So could two thousand with a
few kilobytes each, since the loop reads from all of them in one round.
"""

from __future__ import annotations

import asyncio
import time
from collections import OrderedDict
from collections.abc import Callable
from typing import Final, Protocol

from coordsvc.base import limits

FEW_BYTES: Final = 256
"""Up to this queues only behind its like: a ping, one request, a dozen at worst."""
FEW_AT_ONCE: Final = 512
"""So many such reads are taken between two looks at the clock, so that a thousand clients seldom
queue: with 64 they did, which cost them a tenth of their local reads."""
LITTLE_BYTES: Final = 4 * limits.KIB
"""Up to this does not queue behind bulk."""
AT_ONCE_BYTES: Final = 16 * limits.KIB
"""So much of all who send little is taken between two looks at the clock, which cost."""
PORTION_BYTES: Final = 64 * limits.KIB
LAP_BYTES: Final = 512 * limits.KIB
"""The portions of all who wait, together, down to `FEW_BYTES` each. Their pings are not read, so
the next portion must come up before they give up: 64 KiB of small reads from 300 take seconds."""
LAP_MS: Final = 100
"""Who is through before its part of this gets another portion."""
SHARE_MS: Final = 20
"""No turn is begun later than this after the first of its queue in a round of the loop."""
SHARE_MS_MIN: Final = 2
"""While some wait it is half of what the rest of the round took, down to this. Handshakes, events
and snapshots go one step in each round: short rounds are what gives them time."""
SIGN_OF_LIFE_MS: Final = 250
"""Who has waited so long hears something: our client looks for another server after a second."""
SIGNS_PER_MS_MAX: Final = 4
"""Thousands hear it more seldom, or these sends would take the time that they wait for."""


def _clock_ms() -> float:
    return time.monotonic() * 1000


class Source(Protocol):
    """A connection."""

    @property
    def missing_bytes(self) -> int:
        """How many are to come of a frame that is begun. However many, they are one request."""

    def data_received(self, data: bytes, is_portion: bool) -> None:
        """Act on the next bytes."""

    def close(self) -> None:
        """End it."""

    def hold(self, is_so: bool, reads_on: bool = False) -> None:
        """Pass on here what comes, and unless it `reads_on` read no more; or do as before."""

    def show_life(self) -> None:
        """Let the other side know that it is not forgotten."""


class Intake:
    """Holds what there is no time for, in queues that do not wait for one another."""

    __slots__ = ("_bulk", "_greetings", "_little", "_rests", "few")

    def __init__(self, clock: Callable[[], float] = _clock_ms) -> None:
        """Prepare; `clock` tells milliseconds and their fractions."""
        self.few = _Queue(clock, FEW_AT_ONCE, reads_on=True)
        """Most of these wait for their answer, so it would only cost to stop reading. Sockets count
        down its `room` themselves: a call for each read would show."""
        self._greetings = _Queue(clock, reads_on=True)
        """Short ones wait behind no request: until one is read, nobody vouches for its session."""
        self._bulk = _Queue(clock)
        self._little = _Queue(clock, AT_ONCE_BYTES)
        self._rests = _Queue(clock)
        """Of frames that are begun. If each read of a long frame waited behind bulk, its client
        would give up and begin again, for ever."""

    def admits(self, size: int) -> bool:
        """Tell whether so many, more than few, may be taken now, and count them; else `offer`."""
        if size > LITTLE_BYTES:
            return False
        self._little.room -= size
        return self._little.room >= 0

    def offer(self, source: Source, data: bytes, *, is_greeting: bool = False) -> None:
        """Have `source` take `data`: as much now as there is time for, behind what is held."""
        queue = self._queue_of(source)
        if queue is not None and queue.reads_on and len(queue.held[source]) + len(data) > FEW_BYTES:
            data, queue = queue.drop(source) + data, None
            source.hold(False)
        if queue is not None:
            queue.held[source] += data
        elif len(data) <= FEW_BYTES:
            (self._greetings if is_greeting else self.few).offer(source, data)
        elif len(data) <= LITTLE_BYTES:
            self._little.offer(source, data)
        elif len(data) <= source.missing_bytes + FEW_BYTES:
            self._rests.offer(source, data)
        else:
            self._bulk.offer(source, data)

    def forget(self, source: Source) -> None:
        """The connection ends, and what is held is dropped. Few bytes it has to take even so.

        They may end a session or give up a lock, for which no client awaits the answer. Of who is
        no longer read only a break shows, not the end of its words.
        """
        queue = self._queue_of(source)
        if queue is not None:
            held = queue.drop(source)
            if queue.reads_on:
                source.data_received(held, True)

    def _queue_of(self, source: Source) -> _Queue | None:
        for queue in (self.few, self._greetings, self._bulk, self._little, self._rests):
            if source in queue.held:
                return queue
        return None


class _Queue:
    """One read of each connection; they take turns."""

    __slots__ = (
        "_at_once", "_clock", "_left_at", "_loop", "_signs_at", "_until", "held", "reads_on",
        "room",
    )  # fmt: skip

    def __init__(
        self, clock: Callable[[], float], at_once: int = 0, *, reads_on: bool = False
    ) -> None:
        self.held: OrderedDict[Source, bytearray] = OrderedDict()
        self.room = at_once
        """For bytes, or reads, that pass it by; there is none while any wait."""
        self._at_once = at_once
        self.reads_on = reads_on
        """Whether who waits here is still read; it has no more than `FEW_BYTES` here then."""
        self._clock = clock
        self._loop = asyncio.get_running_loop()
        self._signs_at: OrderedDict[Source, float] = OrderedDict()
        """When each is due a sign of life, the earliest first."""
        self._left_at = 0.0
        """When its last share ended, or the first had to wait."""
        self._until: float | None = None
        """When the share of this round of the loop is used up; None: it is not begun."""

    def offer(self, source: Source, data: bytes) -> None:
        if left := self._give(source, data):
            now = self._clock()
            if not self.held:
                self._left_at = now
            self.held[source] = bytearray(left)
            self._signs_at[source] = now + SIGN_OF_LIFE_MS
            source.hold(True, self.reads_on)
        elif self._has_time():
            self.room = self._at_once

    def drop(self, source: Source) -> bytes:
        """Hold nothing of it any more; return what there was."""
        self._signs_at.pop(source, None)
        return bytes(self.held.pop(source, b""))

    def _give(self, source: Source, data: bytes) -> bytes:
        """Have it take as much as there is time for; return what is left."""
        at = 0
        while at < len(data) and self._has_time():
            source.data_received(data[at : at + PORTION_BYTES], True)
            at += PORTION_BYTES
        return data[at:]

    def _has_time(self) -> bool:
        if self._until is None:
            self._until = self._clock() + SHARE_MS
            self._loop.call_soon(self._next_round)
            return True
        return self._clock() < self._until

    def _next_round(self) -> None:
        self._until = None
        if self.held:
            self._loop.call_soon(self._next_round)
            began = self._clock()
            self._until = began + min(max(SHARE_MS_MIN, (began - self._left_at) / 2), SHARE_MS)
            self._give_turns()
            if not self.held:  # or one slow round would have them queue for good
                self._until = began + SHARE_MS
            self._show_life()
        self.room = 0 if self.held else self._at_once

    def _give_turns(self) -> None:
        held = self.held
        while held:
            source = next(iter(held))
            held.move_to_end(source)
            try:
                self._give_turn(source)
            except Exception:  # as a transport does: what comes behind a gap must not be acted on
                self.drop(source)
                source.close()
                raise
            if source not in held:
                source.hold(False)
            if not self._has_time():
                return

    def _show_life(self) -> None:
        now, signs_at = self._clock(), self._signs_at
        most = int(min(now - self._left_at, SIGN_OF_LIFE_MS) * SIGNS_PER_MS_MAX)
        self._left_at = now
        for _ in range(min(max(most, 1), len(signs_at))):
            source = next(iter(signs_at))
            if signs_at[source] > now:
                return
            signs_at[source] = now + SIGN_OF_LIFE_MS
            signs_at.move_to_end(source)
            source.show_life()

    def _give_turn(self, source: Source) -> None:
        """Have it take its part of a lap, again while that is quick; a longer frame to its end."""
        held, taken = self.held, 0
        size = min(max(FEW_BYTES, LAP_BYTES // len(held)), PORTION_BYTES)
        until = self._clock() + LAP_MS / len(held)
        while source in held:
            data = held[source]
            portion = bytes(data[: max(size, source.missing_bytes)])
            del data[: len(portion)]
            if not data:
                self.drop(source)
            source.data_received(portion, True)
            taken += len(portion)
            if source.missing_bytes <= size and (taken >= PORTION_BYTES or self._clock() >= until):
                return
