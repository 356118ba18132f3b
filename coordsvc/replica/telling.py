"""What became of an entry, told to everyone concerned here: watchers, holders of locks, askers."""

from __future__ import annotations

from collections import Counter
from typing import Final, Protocol

from coordsvc.base import limits
from coordsvc.base.ids import Millis, SessionId
from coordsvc.base.vocabulary import codes, ops
from coordsvc.replica.ports import Client
from coordsvc.replica.sessions.desk import Desk
from coordsvc.replica.sessions.liveness import Liveness
from coordsvc.state.events import Event
from coordsvc.state.machine import StateMachine
from coordsvc.state.results import Applied
from coordsvc.state.special import CONFIG
from coordsvc.watch.paths import Watches

_FEW: Final = 16
"""So many changes are told of without counting who hears of them."""
TOLD_PER_CHANGE: Final = 20
"""To tell so many watchers counts as one change of the few that fit a turn (`applying`)."""


class Member(Protocol):
    """The replica as far as this needs it. A snapshot may put another machine there."""

    machine: StateMachine

    @property
    def leading(self) -> bool:
        """Whether this replica leads, as far as it knows."""


class Telling:
    """Tells the clients of one replica of each entry that was applied."""

    __slots__ = (
        "_attached", "_desk", "_listeners", "_liveness", "_member", "_path_listeners", "_watches",
    )  # fmt: skip

    def __init__(
        self, member: Member, desk: Desk, watches: Watches[Client], liveness: Liveness
    ) -> None:
        self._member = member
        self._desk = desk
        self._attached = desk.attached
        self._watches = watches
        self._listeners = watches.listeners
        self._path_listeners = watches.paths.listeners
        self._liveness = liveness

    def tell(self, applied: Applied, now: Millis) -> None:
        """Tell everyone concerned, in the order that clients rely on: events, then answers."""
        if applied.events and (self._listeners or self._path_listeners):
            if len(applied.events) > _FEW:
                self._tell_of_many(applied)
            else:
                told = self._watches.match(applied.events)
                for client, watch_id, event in told:
                    client.notify(watch_id, event)
                if len(told) >= TOLD_PER_CHANGE:
                    self._member.machine.tree.effort += len(told) // TOLD_PER_CHANGE
        if applied.lock_changes:
            self._tell_of_locks(applied)
        asker = None
        if self._attached or not applied.session:  # else no client of ours
            asker = self._desk.decided(applied)
        if applied.opened is not None:
            self._on_opened(*applied.opened, asker, now)
        elif asker is not None:
            asker.rejected(applied.code, str(applied.value or "no session could be opened"))
        for session in applied.ended:
            self._liveness.ended(session)
            self._desk.ended(session)

    def tell_of_members(self) -> None:
        """Tell ZooKeeper clients that watch /zookeeper/config: a membership was just applied."""
        machine = self._member.machine
        node = machine.tree.nodes.get(CONFIG)
        if node is not None:
            changed = Event(ops.CHANGED, CONFIG, machine.revision, node.stat(), b"", node.acl)
            for client, kind, event in self._watches.paths.match([changed]):
                client.notify(kind, event)

    def _tell_of_locks(self, applied: Applied) -> None:
        for change in applied.lock_changes:
            holder = self._attached.get(change.session)
            if holder is not None:
                holder.lock_changed(change, applied.revision)

    def _tell_of_many(self, applied: Applied) -> None:
        """Tell of the changes of a large deletion or transaction, or end the watches on them.

        A hundred who watch a subtree of a hundred thousand nodes would be told ten million times
        that these are gone, and nobody would be answered meanwhile. Beyond a bound, a watch that
        hears of one change after the other ends instead: its client reads anew.
        """
        events, room = applied.events, limits.TOLD_PER_ENTRY_MAX
        for start in range(0, len(events), _FEW):
            told = self._watches.match(events[start : start + _FEW])
            room -= len(told)
            if room >= 0:
                for client, watch_id, event in told:
                    client.notify(watch_id, event)
                continue
            heard = Counter((client, watch_id) for client, watch_id, _ in told)
            for client, watch_id, event in told:
                if heard[client, watch_id] == 1:
                    client.notify(watch_id, event)
            for (client, watch_id), count in heard.items():
                if count > 1:
                    self._watches.remove(client, watch_id)
                    client.watch_lost(watch_id, codes.COMPACTED, applied.revision)
        self._member.machine.tree.effort += (limits.TOLD_PER_ENTRY_MAX - room) // TOLD_PER_CHANGE

    def _on_opened(
        self, session: SessionId, password: bytes, asker: Client | None, now: Millis
    ) -> None:
        timeout_ms = self._member.machine.sessions.by_id[session].timeout_ms
        if self._member.leading:
            self._liveness.opened(session, timeout_ms, now + 1)  # `now` is rounded down
        if asker is not None:
            self._desk.attach(asker, session)
            asker.welcomed(session, password, timeout_ms)
        else:  # else its pings would be answered, and its client not learn that it cannot write
            self._desk.moved(session)
