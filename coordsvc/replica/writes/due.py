"""What the leader proposes by itself when its time has come: expiries, ticks, delays that begin."""

from __future__ import annotations

from typing import Final

from coordsvc.base import limits
from coordsvc.base.ids import Index, Millis, SessionId
from coordsvc.base.ports import Chance, Logger
from coordsvc.base.values import Value
from coordsvc.base.vocabulary import ops
from coordsvc.raft.node import RaftNode
from coordsvc.replica.codec import internal_command
from coordsvc.replica.sessions.liveness import Liveness
from coordsvc.replica.writes.proposing import Proposals
from coordsvc.state.machine import StateMachine

LATE_MS: Final = 1_000
"""What has been due for so long is not left to housekeeping, which takes 20,000 a second at most:
clients can make more. Smaller bursts are, for a tick holds up the writes behind it."""


class DueWork:
    """The leader's timers of the state machine."""

    __slots__ = (
        "_added", "_asked", "_chance", "_decided", "_decided_at", "_liveness", "_log", "_proposals",
        "_raft", "_shown_until", "is_late",
    )  # fmt: skip

    def __init__(
        self,
        raft: RaftNode,
        liveness: Liveness,
        proposals: Proposals,
        *,
        chance: Chance,
        log: Logger,
    ) -> None:
        self._raft = raft
        self._liveness = liveness
        self._proposals = proposals
        self._chance = chance
        self._log = log
        self._asked: Index = 0
        """The state shows what came of the last asking at this revision, or later."""
        self._added = 0
        """How many deadlines of nodes the state had been given by the last asking."""
        self._decided: Index = 0
        self._decided_at: Millis = 0
        """When nothing beyond `_decided` was."""
        self._shown_until: Millis = 0
        """The state shows all that was decided by then."""
        self.is_late = False
        """Whether to `go_on` after each apply."""

    def lead(self, machine: StateMachine, now: Millis, unproven_ms: Millis) -> None:
        """Begin as the new leader: every session was heard from just now.

        Its first stamp may leap by `unproven_ms`. The entry that bears it makes up for that, also
        for delays in entries that are not applied yet; a state before version 11 passes over it.
        """
        self._liveness.lead(_timeouts_in(machine), now)
        self._asked, self.is_late = 0, False
        self._decided, self._decided_at, self._shown_until = self._raft.last_index, now, now
        if unproven_ms:
            self._propose(ops.PROLONG_DELAYS, unproven_ms)
        else:
            self.tell_time()

    def go_on_with(self, machine: StateMachine, now: Millis) -> None:
        """Go on leading with another state in place of ours, which may know later sessions."""
        self._liveness.learn(_timeouts_in(machine), now)
        self.is_late = False  # what that one counts as added is no news

    def propose(self, machine: StateMachine, now: Millis, wall_ms: Millis) -> None:
        """Propose what is due, once.

        A session is judged as of a time that the state has reached: an entry that others have
        applied, and this leader has not, may have given it a longer timeout.
        """
        if machine.revision >= self._decided:
            commit = self._raft.commit
            self._shown_until = now if machine.revision >= commit else self._decided_at
            self._decided, self._decided_at = commit, now
        lag_ms = now - self._shown_until
        for session in self._liveness.lapse(now, machine.sessions.owned_by, lag_ms):
            self._log.info("session lapsed", session=session)
            self._propose(ops.EXPIRE_SESSION, session)
        self.go_on(machine, wall_ms)

    def go_on(self, machine: StateMachine, time_ms: Millis) -> bool:
        """Propose the next portion of what is due at cluster time `time_ms`; tell if one was.

        None is before the state shows what came of the last.
        """
        if self._asked > machine.revision:
            return False
        pending = len(machine.locks.pending_delays.due_at)
        if pending:
            self._asked = self._raft.last_index + 1
            self._propose(ops.BEGIN_DELAYS, machine.revision)
        due_ms = machine.next_due_ms(time_ms)
        is_overdue = due_ms is not None and due_ms <= time_ms - LATE_MS
        was_late, self.is_late = self.is_late, is_overdue or pending > limits.DUE_PER_TICK_MAX
        before = self._added
        self._added = machine.expiry.ttls.added + machine.expiry.containers.added
        if due_ms is not None:
            self._asked = self._raft.last_index + 1
            to_make_up = self._added - before if was_late and is_overdue else 0
            for _ in range(1 + to_make_up // limits.DUE_PER_TICK_MAX):  # a batch may add thousands
                self._propose(ops.TICK)
        return self._asked > machine.revision

    def tell_time(self) -> None:
        """Have an entry stamped, by which others know the time, should they lead.

        A member that has just started has nothing but its wall clock, or the stamps of old entries.
        """
        self._propose(ops.TICK)

    def _propose(self, op: int, *arguments: Value) -> None:
        tag = self._chance.randrange(1, 1 << 62)
        self._proposals.queue([internal_command(op, tag, *arguments)])


def _timeouts_in(machine: StateMachine) -> dict[SessionId, Millis]:
    return {key: each.timeout_ms for key, each in machine.sessions.by_id.items()}
