"""Where clients stand in line: who is attached to which session, and whose commands are pending.

A command stays pending until it is seen in the log. Whenever the leader changes, or the link to
it breaks, everything pending is sent on again, per client in the order given. The state machine
applies a session's serials only once and only upwards, so copies do no harm and a session's
writes take effect in order.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import islice
from typing import Final, TypeAlias

from coordsvc.base import limits
from coordsvc.base.ids import Millis, NodeId, Serial, SessionId, Term
from coordsvc.base.vocabulary import codes
from coordsvc.replica.ports import Client
from coordsvc.replica.sessions.waiting import SMALL_BYTES, WaitingCommands
from coordsvc.state.machine import StateMachine
from coordsvc.state.results import Applied

TOUCH_MS: Final = 250  # how often a follower tells the leader whom it heard from, at the latest
DOUBT_SHARE: Final = 3
"""A client is kept for such a share of its timeout while the leader may not hear of it."""

NO_ROOM: Final = "too much is waiting for the leader"

Answer: TypeAlias = Callable[[Applied], None]


class Desk:
    """The clients of one replica and what they wait for."""

    __slots__ = (
        "_departed_bytes",
        "_once",
        "_opening",
        "_pending",
        "_tags",
        "_waiting",
        "administered",
        "attached",
        "connected",
        "is_log_stuck",
        "outgoing",
        "pending_bytes",
        "resuming",
        "served",
        "tellings",
        "touched",
    )

    def __init__(self) -> None:
        self.connected: dict[Client, None] = {}
        self.attached: dict[SessionId, Client] = {}
        self.outgoing: list[bytes] = []
        """Commands to propose or to forward in this turn."""
        self.pending_bytes = 0
        """Of all commands that wait to be seen in the log."""
        self._pending = 0
        """How many they are."""
        self.is_log_stuck = False
        """Whether entries wait, and none was applied of late."""
        self._departed_bytes = 0
        """Of `pending_bytes`: what clients had sent on who have left since then."""
        self.served: tuple[NodeId | None, Term] = (None, 0)
        """The leader, and its term, to whom all of them went; it may be doubted since."""
        self.tellings = 0
        """How often all were told who leads: while it stands, they are told the same."""
        self._waiting = WaitingCommands()
        """Those for which there is no room: one of `limits.PASSED_ON_*_MAX` is reached."""
        self.touched: dict[SessionId, None] = {}
        """Sessions heard from since the leader was last told."""
        self._opening: dict[int, tuple[Client, bytes]] = {}
        self._tags: dict[Client, int] = {}
        """Of what each of them has there: a client opens one session."""
        self.resuming: dict[Client, tuple[SessionId, Millis]] = {}
        """Who waits there to take over which session, and until when that is a sign of life."""
        self.administered: dict[int, tuple[bytes, Answer]] = {}
        """Commands of operators that wait to be seen in the log, by tag."""
        self._once: dict[int, bool] = {}
        """Of those, what must not be done twice; True: it has been sent on."""

    def submit(self, client: Client, serial: Serial, command: bytes) -> bool:
        """Take a command of an attached session; False if there is no room.

        The bound on what is pending here also bounds what a leader gathers from its followers. An
        eighth of the room is for small commands only.
        """
        pending_bytes = self.pending_bytes + len(command)
        is_room = (
            pending_bytes <= limits.PASSED_ON_BYTES_MAX
            and self._pending < limits.PASSED_ON_COMMANDS_MAX
        )
        if not is_room:
            share = 8 if len(command) <= SMALL_BYTES else 7
            if pending_bytes > limits.PROPOSALS_BYTES_MAX * share // 8:
                return False
            is_room = self._waiting.may_go_ahead(client, command)
        client.pending[serial] = command
        self.pending_bytes = pending_bytes
        self._pending += 1
        if is_room:
            self.outgoing.append(command)
        else:
            self._waiting.add(client, command)
            self._release()
        return True

    def _release(self) -> None:
        """Let go on what there is room for: all else between members waits behind what is sent."""
        waiting = self._waiting
        while (
            waiting.bytes
            and self.pending_bytes - waiting.bytes < limits.PASSED_ON_BYTES_MAX
            and self._pending - waiting.count < limits.PASSED_ON_COMMANDS_MAX
        ):
            self.outgoing.append(waiting.take())

    def note_log(self, *, is_stuck: bool) -> None:
        """Take note whether the log is stuck. While it is, who leaves makes no room.

        Else those who come back, and send everything again, would fill the leader with copies.
        """
        self.is_log_stuck = is_stuck
        if not is_stuck:
            self.pending_bytes -= self._departed_bytes
            self._departed_bytes = 0
            self._release()

    def open(self, client: Client, tag: int, command: bytes) -> None:
        """Take the command that opens a session; its tag tells the answer apart."""
        self._opening[tag] = (client, command)
        self._tags[client] = tag
        self.outgoing.append(command)

    def administer(self, tag: int, command: bytes, answer: Answer, *, once: bool = False) -> None:
        """Take a command of an operator; its tag tells the answer apart.

        No session stands for it, so copies are not recognised. What would do harm if it were done
        twice goes out `once`: when it would be sent again it is answered OUTCOME_UNKNOWN.
        """
        self.administered[tag] = (command, answer)
        if once:
            self._once[tag] = False
        self.outgoing.append(command)

    def give_up(self, tags: list[int]) -> None:
        """Answer these commands of operators with OUTCOME_UNKNOWN; they are not sent again."""
        for tag in tags:
            self.decided(Applied(0, tag, codes.OUTCOME_UNKNOWN, 0, None))

    def take_outgoing(self) -> list[bytes]:
        """Return what is to be sent on; it stays pending."""
        commands = self.outgoing
        self.outgoing = []
        if self._once:
            self._once = dict.fromkeys(self._once, True)
        return commands

    def take_touched(self) -> list[SessionId]:
        """Return the sessions heard from since the last call."""
        touched = list(self.touched)
        self.touched.clear()
        return touched

    def resubmit(self) -> None:
        """Queue everything pending again, in order."""
        self.outgoing = []
        self._waiting.clear()
        self.give_up([tag for tag, is_sent in self._once.items() if is_sent])
        for _client, command in self._opening.values():
            self.outgoing.append(command)
        for command, _answer in self.administered.values():
            self.outgoing.append(command)
        for session, client in self.attached.items():
            if client.pending:
                self.touched[session] = None
                for command in client.pending.values():
                    self._waiting.add(client, command)
        self._release()

    def attach(self, client: Client, session: SessionId) -> None:
        """Make `client` the one that hears the answers to `session`."""
        if self.attached.get(session) is not client:
            self.moved(session)
        self.attached[session] = client

    def moved(self, session: SessionId) -> None:
        """A session goes on over another connection: end the one that it has here, if any."""
        old = self.attached.pop(session, None)
        if old is not None:
            self._forget_pending(old)
            old.rejected(codes.SESSION_MOVED, "the session was attached on another connection")

    def leave(self, client: Client) -> None:
        """Forget a client whose connection is gone. What it sent may still take effect."""
        self.connected.pop(client, None)
        self._forget_pending(client)
        if self.attached.get(client.session) is client:
            del self.attached[client.session]
        tag = self._tags.pop(client, None)
        if tag is not None:
            self._opening.pop(tag, None)
            self.resuming.pop(client, None)

    def decided(self, applied: Applied) -> Client | None:
        """Hand an outcome to whoever waits for it here.

        Returns the client that asked for a session, if this is the answer to that.
        """
        session = applied.session
        if session:
            client = self.attached.get(session)
            if client is not None:
                command = client.pending.pop(applied.serial, None)
                if command is not None:
                    self.pending_bytes -= len(command)
                    self._pending -= 1
                    if self._waiting.bytes:
                        self._release()
                    client.decided(applied)
            return None
        asked = self.administered.pop(applied.serial, None)
        if asked is not None:
            self._once.pop(applied.serial, None)
            asked[1](applied)
        opening = self._opening.pop(applied.serial, None)
        if opening is None:
            return None
        self._tags.pop(opening[0], None)
        self.resuming.pop(opening[0], None)
        return opening[0]

    def ended(self, session: SessionId) -> None:
        """A session is over for ever."""
        client = self.attached.pop(session, None)
        if client is not None:
            self._forget_pending(client)
            client.rejected(codes.SESSION_EXPIRED, "the session has ended")

    def serve(self, leader: NodeId | None, term: Term) -> None:
        """Pass everything pending to a new leader, and tell every client who leads.

        Whoever was doubted for a moment only has it already: where large values keep everybody
        busy, to send them all again would keep everybody from hearing of the leader.
        """
        if leader is not None and (leader, term) != self.served:
            self.served = leader, term
            self.resubmit()
        self.tell_who_leads(leader, term)

    def tell_who_leads(self, leader: NodeId | None, term: Term) -> None:
        """Tell every client."""
        self.tellings += 1
        for client in list(self.connected):
            client.leader_changed(leader, term)

    def send_away(self, code: int, text: str, *, most: int | None = None) -> None:
        """Have every client go elsewhere, or at `most` so many; their sessions live on."""
        for client in list(islice(self.connected, most)):
            client.rejected(code, text)

    def send_away_unheard(self, unheard_ms: Millis, machine: StateMachine) -> None:
        """Have those clients go elsewhere whose sessions may have ended unseen for too long.

        What is answered here without the leader lets ZooKeeper's clients believe in sessions, and
        so in locks, that it may have ended. Native ones leave after the same time by themselves.
        """
        if unheard_ms <= limits.SESSION_TIMEOUT_MS_MIN // DOUBT_SHARE:
            return
        for session, client in list(self.attached.items()):
            known = machine.sessions.by_id.get(session)
            if known is not None and unheard_ms > known.timeout_ms // DOUBT_SHARE:
                client.rejected(codes.NO_QUORUM, "this server is out of touch with the leader")

    def _forget_pending(self, client: Client) -> None:
        freed, waiting = sum(map(len, client.pending.values())), self._waiting.bytes
        self._pending -= len(client.pending)
        client.pending.clear()
        if waiting:
            self._waiting.forget(client)
        if self.is_log_stuck:
            sent_on = max(0, freed - (waiting - self._waiting.bytes))
            self._departed_bytes += sent_on
            freed -= sent_on
        self.pending_bytes -= freed
        if waiting:
            self._release()

    def pending_count(self) -> int:
        """Return how many commands wait for their answer here."""
        return len(self._opening) + len(self.administered) + self._pending
