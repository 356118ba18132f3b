"""How one ZooKeeper connection stands: what waits in it, what is unsent, and what ends it.

The protocol has no word for most of what can go wrong. So the connection is closed, and the client
tries another server, where it sets its watches again.
"""

from __future__ import annotations

from collections import deque
from typing import Final

from coordsvc.base import limits
from coordsvc.base.ids import Index, Millis, NodeId, Serial, SessionId, Term
from coordsvc.base.vocabulary import codes
from coordsvc.protocols.zookeeper.answers import Answers, event_frame, failure
from coordsvc.protocols.zookeeper.connecting import Connecting
from coordsvc.protocols.zookeeper.hall import Answering, ZooKeeperHall
from coordsvc.protocols.zookeeper.line import Line
from coordsvc.protocols.zookeeper.operators.facts import ConnectionFacts
from coordsvc.protocols.zookeeper.operators.meter import Tally
from coordsvc.protocols.zookeeper.throttle import TURN_BYTES
from coordsvc.protocols.zookeeper.watching import may_hear, path_told
from coordsvc.replica.ports import Client
from coordsvc.state.acl import Who
from coordsvc.state.events import Event, LockChange

CONNECTING: Final = 0  # waits for the first frame
ATTACHING: Final = 1  # it is being carried out; requests behind it wait
OPEN: Final = 2
CLOSED: Final = 3

THROTTLED_BYTES_MAX: Final = 64 * limits.KIB
"""Held of a connection that waits for its turn, as thousands may: the rest stays unread."""
OVERFLOW_BYTES_MAX: Final = 256 * limits.KIB
"""Of events behind a full outbox: a client on a slow link fills that with its own long answers."""


class Connection(Client, Answering):
    """The state and the sending side of one connection; it looks into no request.

    A base of the conversation and not a part of it: that would take a call more for each answer.
    """

    __slots__ = (
        "_address", "_answers", "_congested", "_connecting", "_dirty", "_hall", "_heard_at",
        "_held", "_held_bytes", "_line", "_outbox", "_overflow_bytes", "_read_only", "_replica",
        "_stage", "pending", "session", "tally", "told", "unsent_bytes", "who",
    )  # fmt: skip

    def __init__(self, hall: ZooKeeperHall, address: str, who: Who) -> None:
        self._hall = hall
        self._replica = hall.replica
        self._address = address
        self._stage = CONNECTING
        self._connecting = Connecting(hall, address)
        self._read_only = False
        self._answers = Answers(hall)
        self._heard_at: Millis = 0
        self.tally = Tally()
        self._line = Line()
        self._held: deque[bytes] = deque()  # frames that nobody has looked at yet
        self._held_bytes = 0
        self._outbox: list[bytes] = []
        self.unsent_bytes = self._overflow_bytes = 0
        self._dirty = self.told = self._congested = False
        self.who: Who = who
        """Who the client has shown to be."""
        self.session: SessionId = 0
        self.pending: dict[Serial, bytes] = {}

    # ------------------------------------------------------------------ what the runtime asks

    @property
    def closed(self) -> bool:
        """Whether the connection is to be closed once everything is sent."""
        return self._stage == CLOSED

    @property
    def waits_for_greeting(self) -> bool:
        """Whether the client has yet to say which session it wants."""
        return self._stage == CONNECTING

    @property
    def clogged(self) -> bool:
        """Whether so much waits here that no more should be read for now."""
        held, hall = self._held_bytes, self._hall
        return held > THROTTLED_BYTES_MAX and (
            held > limits.FRAME_BYTES_MAX
            or self in hall.throttle.waiting
            or self in hall.backlogs.waiting
        )

    def is_silent(self, now: Millis) -> bool:
        """Tell whether the client has been silent for longer than its session's timeout."""
        return self._stage == OPEN and now - self._heard_at > self._connecting.timeout_ms

    def vouch(self) -> None:
        """Count the client as heard from: its pings wait unread."""
        if self._stage == OPEN:
            self._heard_at = self._replica.now
            self._replica.touch(self.session, self._heard_at)

    def take_turn(self) -> None:
        """Go on after a wait in a queue. The runtime is to look at it: it may be read again."""
        self._hall.backlogs.let_pass(TURN_BYTES, self.go_on)
        if not self._dirty:
            self._dirty = True
            self._hall.dirty.append(self)

    def facts(self, now: Millis, wall_now: Millis) -> ConnectionFacts:
        """Return what operators are told of this connection; `wall_now` is ms since 1970."""
        queued, zxid = len(self._line.waiting) + len(self._held), self._replica.machine.revision
        client = (self._address, self.session, queued, self._connecting.timeout_ms)
        return self.tally.facts((*client, zxid, self._heard_at), now, wall_now)

    def lost(self) -> None:
        """The connection is gone."""
        self._hall.crowd.leave(self)
        self._hall.backlogs.leave(self)
        self._end()

    # ------------------------------------------------------------------ what is unsent, or waits

    def data_to_send(self) -> bytes:
        """Return what has gathered since the last call."""
        outbox = self._outbox
        self._outbox = []
        self.unsent_bytes = 0
        self._dirty = False
        self._hall.sent += len(outbox)
        self.tally.answered(len(outbox), self._replica.now, self._hall.meter)
        return b"".join(outbox)

    @property
    def _is_stuffed(self) -> bool:
        """Whether so much is unsent that no more answers should be made."""
        return self._congested or self.unsent_bytes > limits.ANSWER_BYTES_PER_TURN_MAX

    def _send(self, data: bytes) -> None:
        self._outbox.append(data)
        self.unsent_bytes += len(data)
        self._hall.crowd.room -= len(data)
        if not self._dirty:
            self._dirty = True
            self._hall.dirty.append(self)

    def _fail(self, xid: int, error: int) -> None:
        self._send(failure(xid, self._replica.machine.revision, self._hall.counted(error)))

    def _hold(self, frame: bytes) -> None:
        self._held.append(frame)
        self._held_bytes += len(frame)

    def _close(self) -> None:
        if self._stage != CLOSED:
            self._end()
            self._send(b"")  # so that the runtime looks at it

    def _end(self) -> None:
        self._stage = CLOSED
        self._hall.throttle.leave(self, self._line.abandon())
        self._held.clear()  # a survey that waits keeps this object, for as long as it takes
        self._held_bytes = 0
        self._replica.disconnect(self)

    # ------------------------------------------------------------------ from the replica

    def rejected(self, code: int, text: str) -> None:
        """Close; a client whose session is no more is told so if it asks for it."""
        if self._read_only and code == codes.NO_QUORUM:
            return
        if self._stage == ATTACHING and code in {codes.SESSION_EXPIRED, codes.BAD_PASSWORD}:
            self._send(self._connecting.refusal())
        if self._stage == OPEN and self._replica.health.differs:
            self._send(self._answers.last_events(self))  # a wrong state told nothing, or untruths
        self._close()

    def refused(self, serial: Serial, code: int, text: str) -> None:
        """Close: a write was not carried out, so what comes behind it must not be either."""
        self._close()

    def read_refused(self, serial: Serial, code: int, text: str) -> None:
        """Close: this server cannot say that it is up to date; another one may."""
        self._close()

    def notify(self, watch_id: int, event: Event) -> None:
        """Pass on a change; `watch_id` is what the watch is told."""
        if self._stage != OPEN or not may_hear(self._replica.machine, watch_id, event, self.who):
            return
        frame = event_frame(watch_id, path_told(watch_id, event))
        if self._congested or self.unsent_bytes > limits.OUTBOX_BYTES_MAX:
            self._overflow_bytes += len(frame)
            if self._overflow_bytes > OVERFLOW_BYTES_MAX:
                self._close()  # it does not read; when it comes back it asks for what it missed
                return
        self._outbox.append(frame)
        self.unsent_bytes += len(frame)
        if not (self._dirty or self.told):
            self.told = True
            self._hall.told.append(self)

    def watch_lost(self, watch_id: int, code: int, revision: Index) -> None:
        """Close: the client sets its watches again elsewhere, and hears what it missed."""
        self._close()

    def lock_changed(self, change: LockChange, revision: Index) -> None:
        """Native claims mean nothing to this client."""

    def leader_changed(self, leader: NodeId | None, term: Term) -> None:
        """Send a client away that was served for want of a leader."""
        if self._read_only and leader is not None:
            self._close()
