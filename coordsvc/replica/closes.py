"""Sessions that own much are closed a portion at a time: all writes wait behind what is in the log.

The sessions of a fleet that is stopped are closed in the same moment, and to end one takes as long
as it has ephemerals and claims. A close that waits here outlasts its connection, since clients do
not wait long for the answer. It waits only if all that its client asked before is decided, and goes
on before whatever that asks next, so the order of a session's writes holds.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import Final, NamedTuple

from coordsvc.base import limits
from coordsvc.base.ids import Millis, Serial, SessionId
from coordsvc.replica.desk import Desk
from coordsvc.replica.ports import Client
from coordsvc.state.sessions import SessionTable

UNDER_WAY_MS_MAX: Final = 1_000
"""A close takes room for no longer: it may have been lost, or refused."""


class _Close(NamedTuple):
    client: Client
    serial: Serial
    command: bytes


class Closes:
    """Those of one replica's clients: which wait, and which are on their way into the state."""

    __slots__ = ("_desk", "under_way", "waiting")

    def __init__(self, desk: Desk) -> None:
        self._desk = desk
        self.waiting: OrderedDict[SessionId, _Close] = OrderedDict()
        self.under_way: dict[SessionId, Millis] = {}
        """Since when; only of sessions that own much."""

    def hold_back(
        self, client: Client, serial: Serial, command: bytes, sessions: SessionTable, now: Millis
    ) -> bool:
        """Keep the close of an attached client if it must wait; else it is to be submitted."""
        session = client.session
        if sessions.owned_by(session) <= limits.OWNED_CLOSED_AT_ONCE_MAX:
            return False
        may_wait = not (client.pending or session in self.waiting)
        if may_wait and (self.waiting or self._room(sessions, now) <= 0):
            self.waiting[session] = _Close(client, serial, command)
            return True
        self.under_way[session] = now
        return False

    def pass_on(self, session: SessionId, now: Millis) -> None:
        """Let the close of `session` wait no longer, if one does."""
        close = self.waiting.pop(session, None)
        if close is None:
            return
        self.under_way[session] = now
        desk = self._desk
        is_there = desk.attached.get(session) is close.client
        if not (is_there and desk.submit(close.client, close.serial, close.command)):
            desk.outgoing.append(close.command)

    def go_on(self, sessions: SessionTable, now: Millis) -> None:
        """Pass on what there is room for; call while a leader is known, or it would be lost."""
        room = self._room(sessions, now)
        while self.waiting and room > 0:
            session = next(iter(self.waiting))
            room -= max(sessions.owned_by(session), limits.OWNED_CLOSED_AT_ONCE_MAX)
            self.pass_on(session, now)

    def _room(self, sessions: SessionTable, now: Millis) -> int:
        self.under_way = {
            session: since
            for session, since in self.under_way.items()
            if session in sessions.by_id and now < since + UNDER_WAY_MS_MAX
        }
        return limits.OWNED_BEING_CLOSED_MAX - sum(map(sessions.owned_by, self.under_way))
