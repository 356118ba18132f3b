"""What goes to a native client: answers and news, and the goodbye that ends its connection.

It gathers in an outbox that leaves as one frame, when the bytes at hand are dealt with or at the
end of the turn. A client that does not read loses its watches, so that the outbox stays bounded.
"""

from __future__ import annotations

from typing import Final

from coordsvc.base import limits
from coordsvc.base.ids import Index, Millis, NodeId, Serial, SessionId, Term
from coordsvc.base.packing import pack
from coordsvc.base.values import Value
from coordsvc.protocols.native.events import size_of
from coordsvc.protocols.native.hall import Hall
from coordsvc.protocols.talk import Talk
from coordsvc.replica.ports import Client
from coordsvc.state.acl import READ, Who
from coordsvc.state.events import Event, LockChange
from coordsvc.state.results import Applied
from coordsvc_client.wire import codes, ops
from coordsvc_client.wire.framing import frame_of

GREETING: Final = 0  # waits for HELLO
ATTACHING: Final = 1  # HELLO is being carried out; requests behind it wait
OPEN: Final = 2
HOLDING: Final = 3  # a watch waits for room, and requests behind it: no answer is to pass events
CLOSED: Final = 4


class Connection(Client, Talk):
    """The sending side of one connection; it knows nothing of requests.

    A base of the conversation and not a part of it: that would take a call more for each answer.
    """

    __slots__ = (
        "_congested", "_dirty", "_hall", "_looks", "_outbox", "_packed", "_replica", "_stage",
        "_who", "closed", "pending", "session", "told", "unsent_bytes",
    )  # fmt: skip

    def __init__(self, hall: Hall, who: Who) -> None:
        self._hall = hall
        self._replica = hall.replica
        self._who = who
        self._stage = GREETING
        self.closed = False
        """Whether the connection is to be closed once everything is sent."""
        self._outbox: list[list[Value] | bytes] = []
        self._packed = False  # some of the outbox is packed already
        self._dirty = False  # this stands in the hall's list of those
        self.told = False
        """Whether this stands in the hall's queue of those."""
        self.unsent_bytes = 0  # of the data in the outbox, roughly
        self._looks = 0  # at locks, sessions and past events, since the outbox was emptied
        self._congested = False
        self.session: SessionId = 0
        self.pending: dict[Serial, bytes] = {}

    # ------------------------------------------------------------------ its beginning and end

    @property
    def waits_for_greeting(self) -> bool:
        """Whether the client has yet to say who it is."""
        return self._stage == GREETING

    def is_silent(self, _now: Millis) -> bool:
        """Never: the leader tells of a session that was not heard from."""
        return False

    def rejected(self, code: int, text: str) -> None:
        """Say goodbye and close."""
        if self._stage == CLOSED:
            return
        if self._replica.health.differs:
            self._cut_watches()  # a wrong state tells its watchers nothing, or what is not so
        self._send([ops.GOODBYE, code, text])
        self._stage, self.closed = CLOSED, True
        self._replica.disconnect(self)

    # ------------------------------------------------------------------ answers and news

    def decided(self, applied: Applied) -> None:
        """Answer a mutation."""
        if applied.code:
            self._hall.count_failure(applied.code)
        self._send([applied.serial, applied.code, applied.revision, applied.value])

    def refused(self, serial: Serial, code: int, text: str) -> None:
        """Answer a request that was not carried out."""
        if serial == 0:  # the attachment itself could not be confirmed
            self.rejected(code, text)
            return
        self._hall.count_failure(code)
        self._send([serial, code, self._replica.applied, text])

    def notify(self, watch_id: int, event: Event) -> None:
        """Pass on a change."""
        if self._stage == CLOSED:
            return
        if event.acl is not None and not event.acl.allows(self._who, READ):
            return
        if self._congested or self.unsent_bytes > limits.OUTBOX_BYTES_MAX:
            self._cut_watches()
            return
        message = self._hall.events.encode(watch_id, event)
        self.unsent_bytes += len(message) if type(message) is bytes else size_of(event)
        self._tell(message)

    def watch_lost(self, watch_id: int, code: int, revision: Index) -> None:
        """Tell that a watch has ended."""
        self._send([ops.WATCH_LOST, watch_id, code, revision])

    def lock_changed(self, change: LockChange, revision: Index) -> None:
        """Pass on what became of a claim."""
        self._send(
            [ops.LOCK_EVENT, change.path, change.request, change.state, change.token, revision]
        )

    def leader_changed(self, leader: NodeId | None, term: Term) -> None:
        """Pass on who leads, and who the members are."""
        if OPEN <= self._stage < CLOSED:
            self._tell(self._hall.news_of(leader, term))

    def show_life(self) -> None:
        """Say who leads, for want of other news: a ping would wait behind unread requests.

        Else the client takes this server for silent, and sends all of them again to the next.
        """
        if not self._outbox:
            self.leader_changed(self._replica.raft.leader, self._replica.raft.term)

    def _cut_watches(self) -> None:
        """The client does not read: end its watches, so that memory stays bounded."""
        for watch_id in self._replica.watches.remove_listener(self):
            self.watch_lost(watch_id, codes.COMPACTED, self._replica.applied)

    # ------------------------------------------------------------------ the outbox

    def congested(self, is_so: bool) -> None:
        """More than limits.OUTBOX_BYTES_MAX are unsent, or no longer."""
        self._congested = is_so

    def _send(self, message: list[Value] | bytes) -> None:
        if self._stage == CLOSED:
            return
        if not self._dirty:
            self._dirty = True
            self._hall.dirty.append(self)
        self._outbox.append(message)

    def _tell(self, message: list[Value] | bytes) -> None:
        """Send what thousands may get at once: it waits for its slice, or for an answer."""
        self._outbox.append(message)
        self._packed = True
        if not (self.told or self._dirty):
            self.told = True
            self._hall.told.append(self)

    def data_to_send(self) -> bytes:
        """Return the frames that hold everything gathered since the last call."""
        messages = self._outbox
        self._outbox = []
        self.unsent_bytes = self._looks = 0
        self._dirty = False
        if self._packed:
            self._packed = False
            return self._hall.events.frames(messages)
        if not messages:
            return b""
        frame = frame_of(pack(messages))
        if len(frame) <= limits.FRAME_BYTES_MAX:
            return frame
        return b"".join(frame_of(pack([message])) for message in messages)
