"""Events on the wire, packed once for all who watch."""

from __future__ import annotations

from typing import Final

from coordsvc.base import limits
from coordsvc.base.packing import pack
from coordsvc.base.values import Value
from coordsvc.state.events import Event
from coordsvc_client.wire import ops
from coordsvc_client.wire.framing import frame_of_packed

NUMBERS_MAX: Final = 1_000
"""Of watches whose message about one event is remembered."""
LARGE_BYTES: Final = 512
"""An event with more path and data is packed for a few numbers only, for others when it leaves."""
COPIES_BYTES: Final = 16 * limits.KIB
"""What those few take: no more are made beyond it."""


def size_of(event: Event) -> int:
    """Return roughly the bytes of an event's message, if it is long."""
    return len(event.path) + len(event.data or b"")


class EventEncoder:
    """Packs an event for the first of its watchers, and hands the same bytes to the others.

    Only the number of the watch differs from one client to the next, and clients that do the
    same number alike. Two events are remembered: the latest with data and the latest without,
    as the watchers of one change may want either.
    """

    __slots__ = ("_events", "_frame", "_framed", "_packed")

    def __init__(self) -> None:
        self._events: list[Event | None] = [None, None]
        self._packed: list[dict[int, bytes]] = [{}, {}]
        self._framed = self._frame = b""

    def encode(self, watch_id: int, event: Event) -> bytes | list[Value]:
        """Return the message that tells a watch of an event, packed or yet to be packed.

        The latter shares the data: a copy for each of a hundred numbers would take a hundred times
        its memory for as long as it is not sent, and all in one turn.
        """
        slot = event.data is None
        if self._events[slot] is not event:
            self._events[slot] = event
            self._packed[slot] = {}
        known = self._packed[slot]
        message = known.get(watch_id)
        if message is None:
            about: list[Value] = [event.path, event.revision, event.stat, event.data]
            fields = [ops.EVENT, watch_id, event.kind, *about]
            size = size_of(event) if known else 0
            if size > LARGE_BYTES and size * len(known) > COPIES_BYTES:
                return fields
            message = pack(fields)
            if len(known) < NUMBERS_MAX:
                known[watch_id] = message
        return message

    def frame(self, message: bytes) -> bytes:
        """Return the frame with just this message, which is likely that of the call before."""
        if message is not self._framed:
            self._framed, self._frame = message, frame_of_packed([message])
        return self._frame

    def frames(self, messages: list[list[Value] | bytes]) -> bytes:
        """Return messages, of which some are packed already, as one frame, or each as one."""
        first = messages[0]
        if len(messages) == 1 and type(first) is bytes:
            return self.frame(first)
        packed = [each if type(each) is bytes else pack(each) for each in messages]
        if sum(map(len, packed)) < limits.FRAME_BYTES_MAX - limits.KIB:  # heads are short
            return frame_of_packed(packed)
        return b"".join(frame_of_packed([each]) for each in packed)
