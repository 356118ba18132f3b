"""Writes wait, connection by connection, while many bytes of others are undecided.

A replica sends away whom it has no room for. Our own client comes back and asks again; one of
ZooKeeper's tells its program that the connection is lost, and cannot say what was written. So they
are slowed down well before that, as by ZooKeeper's `globalOutstandingLimit`.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import Final, Protocol

from coordsvc.base import limits
from coordsvc.base.ids import Millis
from coordsvc.protocols.crowd import Asker, Vouching
from coordsvc.replica.sessions.waiting import SMALL_BYTES

PASSING_BYTES: Final = 2 * limits.KIB
"""A small write behind no more than this of its own connection does not wait: a lock, a release."""
CROWDED_BYTES: Final = 24 * limits.MIB
"""With more undecided only tiny writes pass: the small ones of thousands would fill the replica."""
TINY_BYTES: Final = 512
"""With what is before it. So much of each connection fits beside that and the throttle's room."""
TURN_BYTES: Final = 16 * limits.KIB
"""Who has begun so much in its turn goes behind the others."""


def weight_of(size: int, ahead_bytes: int, pending_bytes: int) -> int:
    """Return the room that a write takes. One that passes takes none, or many would leave none.

    `ahead_bytes` are in line at its connection, `pending_bytes` undecided at the whole replica.
    """
    if pending_bytes > CROWDED_BYTES:
        return 0 if size + ahead_bytes <= TINY_BYTES else size
    return 0 if size <= SMALL_BYTES and ahead_bytes <= PASSING_BYTES else size


class Writer(Asker, Protocol):
    """A conversation that keeps the writes it could not begin."""

    def take_turn(self) -> None:
        """Look at them again."""


class Throttle:
    """How much more may be begun, and who waits. Native writes take none of this room."""

    __slots__ = ("_due", "_due_bytes", "_vouching", "room", "waiting")

    def __init__(self, room: int = limits.UNTHROTTLED_BYTES_MAX) -> None:
        self.room = room
        """Bytes; a write takes from it until it is decided, or its connection is gone."""
        self.waiting: OrderedDict[Writer, None] = OrderedDict()
        self._due: Writer | None = None
        self._due_bytes = 0
        self._vouching = Vouching()

    def holds_back(self, talk: Writer, weight: int) -> bool:
        """Tell whether a write must wait; `talk` is given a turn then."""
        is_first = not self.waiting or (talk is self._due and self._due_bytes > 0)
        if self.room > 0 and is_first:
            self._due_bytes -= weight
            return False
        self.waiting[talk] = None
        return True

    def leave(self, talk: Writer, weight: int) -> None:
        """Forget a connection that is over, and what it has begun."""
        self.waiting.pop(talk, None)
        self.room += weight

    def go_on(self, now: Millis) -> None:
        """Hand out what room there is; for the runtime to call in each turn while any wait."""
        self._vouching.see_to(self.waiting, now)
        while self.waiting and self.room > 0:
            self._due = talk = self.waiting.popitem(last=False)[0]
            self._due_bytes = TURN_BYTES
            talk.take_turn()
        self._due = None
