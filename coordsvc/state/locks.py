"""Locks: shared and exclusive, queues, fencing tokens, lock delay.

A lock exists in the table only while it is held, waited for or closed by a lock delay. Its
tokens are revisions of grants, so they grow from one grant to the next even when the lock was
forgotten in between; for that, one entry grants a lock at most once.

A lock delay does not count from the stamp of the entry that ends a claim: the holder is not told
before that entry is committed, however long that takes. The delay is pending, and the lock closed,
until a leader that has applied the entry says so with a later one.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import OrderedDict
from itertools import takewhile
from typing import Final, NamedTuple

from mypy_extensions import mypyc_attr

from coordsvc.base import limits
from coordsvc.base.ids import Index, Millis, SessionId
from coordsvc.base.vocabulary import codes, ops
from coordsvc.state.commands import Acquire, Break, Release
from coordsvc.state.events import LockChange
from coordsvc.state.expiry import Deadlines
from coordsvc.state.sessions import Session, SessionTable
from coordsvc.state.sweep import Sweep
from coordsvc.state.turn import Outcome, Turn


@mypyc_attr(acyclic=True)
class Claim:
    """One request for a lock; its name is the index of the acquire."""

    __slots__ = ("delay_ms", "note", "request", "session", "shared", "since_ms", "token")

    def __init__(  # noqa: PLR0917  # keyword-only, it takes 1,500 instructions more
        self,
        request: Index,
        session: SessionId,
        delay_ms: Millis,
        note: str,
        since_ms: Millis,
        shared: bool,
        token: Index = 0,
    ) -> None:
        self.request = request
        self.session = session
        self.shared = shared
        self.delay_ms = delay_ms
        self.note = note
        self.token = token  # 0 while waiting
        self.since_ms = since_ms  # of the grant; while waiting, of the acquire


class PendingDelay(NamedTuple):
    """A lock delay that has not begun to run."""

    revision: Index
    """Of the last entry that ended a claim with a delay."""
    delay_ms: Millis


NOBODY: Final[OrderedDict[Index, Claim]] = OrderedDict()
"""The queue of every lock for which nobody ever waited: most, and an empty one is not free."""


@mypyc_attr(acyclic=True)
class Lock:
    """Who holds one lock, and who waits for it.

    Invariants: several holders are all shared; nobody waits who could be granted.
    """

    __slots__ = ("_listed", "free_at_ms", "holders", "pending", "queue", "waited")

    def __init__(self) -> None:
        self.holders: dict[Index, Claim] = {}
        self.waited: dict[Index, int] | None = None
        """By token, how many holders got it from the queue; any other's token is its request."""
        self.queue = NOBODY
        """Who waits, in order; `line_up` adds to it."""
        self.free_at_ms: Millis = 0
        """Nothing is granted before this cluster time; 0: no delay runs."""
        self.pending: PendingDelay | None = None
        self._listed: list[Index] | None = None
        """The queue when a position was asked last."""

    def line_up(self, claim: Claim) -> None:
        """Put `claim` at the end of the queue."""
        if self.queue is NOBODY:
            self.queue = OrderedDict()
        self.queue[claim.request] = claim

    def position(self, request: Index) -> int:
        """Return at which place of the queue `request`, which is in it, waits; 1 is next.

        After a change of the leader thousands ask: the queue is listed once for all of them, and
        followed at its ends. Requests never come back, so its length tells if others have left.
        """
        queue, listed = self.queue, self._listed
        if listed is not None:
            last = listed[-1]
            listed += sorted(takewhile(lambda newer: newer > last, reversed(queue)))
            del listed[: bisect_left(listed, next(iter(queue)))]
        if listed is None or len(listed) != len(queue):
            listed = self._listed = list(queue)
        return bisect_left(listed, request) + 1

    def closed_until_ms(self, time_ms: Millis) -> Millis:
        """Return the cluster time until which a delay keeps it closed at least; 0: none does."""
        until_ms = self.free_at_ms
        if self.pending is not None:
            until_ms = max(until_ms, time_ms + self.pending.delay_ms)
        return until_ms if until_ms > time_ms else 0

    def admits(self, claim: Claim) -> bool:
        """Tell whether `claim` may hold the lock beside its present holders."""
        if not self.holders:
            return True
        if len(self.holders) > 1:  # to find the first would pass the places of all that have left
            return claim.shared
        return claim.shared and next(iter(self.holders.values())).shared

    def grant(self, claim: Claim, turn: Turn) -> None:
        """Let `claim`, which is admitted, hold the lock; its token is the revision."""
        claim.token = turn.revision
        claim.since_ms = turn.time_ms
        self.hold(claim)

    def hold(self, claim: Claim) -> None:
        """Put `claim`, which has its token, among the holders."""
        self.holders[claim.request] = claim
        if claim.token != claim.request:
            if self.waited is None:
                self.waited = {}
            self.waited[claim.token] = self.waited.get(claim.token, 0) + 1

    def remove(self, request: Index) -> Claim:
        """Take a claim out, whether it holds or waits, and return it."""
        claim = self.holders.pop(request, None)
        if claim is None:
            return self.queue.pop(request)
        if claim.token != request:
            assert self.waited is not None, "it was counted when it began to hold"
            self.waited[claim.token] -= 1
            if not self.waited[claim.token]:
                del self.waited[claim.token]
        return claim

    def vacate(self) -> None:
        """Take all holders out."""
        self.holders.clear()
        self.waited = None

    def is_held_by(self, token: Index) -> bool:
        """Tell whether a holder has `token`, without a look at each: there may be thousands."""
        claim = self.holders.get(token)
        if claim is not None and claim.token == token:
            return True
        return self.waited is not None and token in self.waited


class LockTable:
    """All live locks by path."""

    def __init__(self, sessions: SessionTable) -> None:
        self.by_path: dict[str, Lock] = {}
        self.delays = Deadlines()
        self.pending_delays = Deadlines()
        """These are due by revision, not by time."""
        self.delays_are_pending = False
        """Whether they are at first; older versions let them run at once."""
        self.sweep: Sweep[str, Lock] | None = None
        """Set while a snapshot is being read out."""
        self._sessions = sessions

    def acquire(self, turn: Turn, session: Session, command: Acquire) -> Outcome:
        """Claim a lock on an existing node; the result is [state, request, token, position]."""
        path = command.path
        self._before_change(path)
        lock = self.by_path.get(path)
        if lock is None:
            lock = self.by_path[path] = Lock()
        claim = Claim(
            turn.revision,
            session.id,
            command.delay_ms,
            command.note,
            turn.time_ms,
            command.shared,
        )
        if lock.queue or lock.free_at_ms or lock.pending is not None or not lock.admits(claim):
            lock.line_up(claim)
            self._grant(turn, path, lock, claim)
        else:
            lock.grant(claim, turn)
        if claim.token == 0 and not command.wait:
            del lock.queue[claim.request]
            return codes.LOCKED, None
        if len(lock.queue) > limits.LOCK_QUEUE_MAX:
            del lock.queue[claim.request]
            return codes.TOO_MANY, f"{limits.LOCK_QUEUE_MAX} wait already"
        session.claim(claim.request, path)
        turn.locks_touched.append(path)
        if claim.token:
            return codes.OK, (ops.HELD, claim.request, claim.token, 0)
        return codes.OK, (ops.WAITING, claim.request, 0, len(lock.queue))

    def release(self, turn: Turn, session: Session, command: Release) -> Outcome:
        """Give up a claim; the result tells whether it was held."""
        if session.claims.get(command.request) != command.path:
            return codes.NO_LOCK_REQUEST, None
        session.unclaim(command.request)
        claim = self._remove(command.path, command.request)
        self.settle(turn, command.path)
        return codes.OK, claim.token != 0

    def break_(self, turn: Turn, command: Break) -> Outcome:
        """Take a lock from all its holders and lift its delay; the result is how many lost it."""
        path = command.path
        lock = self.by_path.get(path)
        if lock is None:
            return codes.OK, 0
        self._before_change(path)
        losers = list(lock.holders.values())
        for claim in losers:
            self._dismiss(turn, path, claim)
        lock.vacate()
        self._lift_delays(path, lock)
        self.settle(turn, path)
        return codes.OK, len(losers)

    def withdraw(self, turn: Turn, session: Session, *, clean: bool) -> list[str]:
        """Remove every claim of a session that ends; return the locks to settle afterwards.

        Unless it ends cleanly, locks it held stay closed for the delay it asked for: its client
        may not know yet and still be writing (Chubby paper, 2.4).
        """
        affected: dict[str, None] = {}
        for request, path in sorted(session.claims.items()):
            claim = self._remove(path, request)
            affected[path] = None
            if not clean:
                self._delay(turn, path, claim)
        return list(affected)

    def leave_queues(self, turn: Turn, session: Session) -> None:
        """Withdraw the claims of a session that wait; what it holds it keeps."""
        waiting = [
            (request, path)
            for request, path in sorted(session.claims.items())
            if request in self.by_path[path].queue
        ]
        for request, path in waiting:
            self._remove(path, request)
            session.unclaim(request)
        for _, path in waiting:
            self.settle(turn, path)

    def settle(self, turn: Turn, path: str) -> None:
        """Grant to whom it can be granted now; forget the lock if nobody is left."""
        lock = self.by_path.get(path)
        if lock is None:
            return  # its node went with the session that ended
        self._before_change(path)
        self._grant(turn, path, lock, None)
        if not (lock.holders or lock.queue or lock.free_at_ms) and lock.pending is None:
            del self.by_path[path]
        turn.locks_touched.append(path)

    def destroy(self, turn: Turn, path: str, *, delayed: bool) -> None:
        """Drop a lock whose node goes regardless: nobody holds it or waits for it any more.

        If `delayed` it stays closed for as long as its holders asked for, without a node: they
        may not know yet either.
        """
        lock = self.by_path.get(path)
        if lock is None:
            return
        self._before_change(path)
        for claim in (*lock.holders.values(), *lock.queue.values()):
            self._dismiss(turn, path, claim)
            if delayed and not self._sessions.by_id[claim.session].ending:  # who closed knows
                self._delay(turn, path, claim)
        if delayed and lock.closed_until_ms(turn.time_ms):
            lock.vacate()
            lock.queue = NOBODY
            return
        self._lift_delays(path, lock)
        del self.by_path[path]

    def begin_delays(self, turn: Turn, revision: Index) -> int:
        """Let delays run that are pending since `revision` or before; return how many.

        No more than `DUE_PER_TICK_MAX`: the leader asks again.
        """
        paths = self.pending_delays.take_due(revision, limits.DUE_PER_TICK_MAX)
        for path in paths:
            self._before_change(path)
            lock = self.by_path[path]
            self._close(path, lock, lock.closed_until_ms(turn.time_ms))
            lock.pending = None
        return len(paths)

    def prolong_delays(self, by_ms: Millis) -> int:
        """Let every lock delay that runs end later; return how many there are."""
        paths = list(self.delays.due_at)
        for path in paths:
            self._before_change(path)
            lock = self.by_path[path]
            self._close(path, lock, lock.free_at_ms + by_ms)
        return len(paths)

    def is_closed(self, path: str, time_ms: Millis) -> bool:
        """Tell whether a lock delay keeps everybody from the lock at `path`."""
        lock = self.by_path.get(path)
        return lock is not None and lock.closed_until_ms(time_ms) != 0

    def is_valid(self, path: str, token: Index) -> bool:
        """Tell whether `token` holds the lock at `path` now."""
        lock = self.by_path.get(path)
        return lock is not None and lock.is_held_by(token)

    def load(self, path: str, lock: Lock) -> None:
        """Take over a lock of a snapshot; its sessions must be there already."""
        self.by_path[path] = lock
        if lock.free_at_ms:
            self.delays.set(path, lock.free_at_ms)
        if lock.pending is not None:
            self.pending_delays.set(path, lock.pending.revision)
        for claim in (*lock.holders.values(), *lock.queue.values()):
            self._sessions.by_id[claim.session].claim(claim.request, path)

    def _grant(self, turn: Turn, path: str, lock: Lock, own: Claim | None) -> None:
        """Move what can be granted from the queue to the holders, in order.

        Whoever is granted the lock hears of it, except for `own`, whose acquire is answered.
        """
        if lock.free_at_ms:
            if lock.free_at_ms > turn.time_ms:
                return
            self._open(path, lock)
        if lock.pending is not None:
            return
        while lock.queue:
            claim = next(iter(lock.queue.values()))
            if not lock.admits(claim):
                return
            lock.queue.popitem(last=False)
            lock.grant(claim, turn)
            if claim is not own:
                turn.lock_changes.append(
                    LockChange(claim.session, path, claim.request, ops.HELD, claim.token)
                )

    def _delay(self, turn: Turn, path: str, claim: Claim) -> None:
        """Close a lock for the delay that `claim` asked for, if it held the lock."""
        if not (claim.token and claim.delay_ms):
            return
        lock = self.by_path[path]
        if self.delays_are_pending:
            before_ms = 0 if lock.pending is None else lock.pending.delay_ms
            lock.pending = PendingDelay(turn.revision, max(before_ms, claim.delay_ms))
            self.pending_delays.set(path, turn.revision)
        else:
            self._close(path, lock, max(lock.free_at_ms, turn.time_ms + claim.delay_ms))

    def _close(self, path: str, lock: Lock, until_ms: Millis) -> None:
        lock.free_at_ms = until_ms
        self.delays.set(path, until_ms)

    def _open(self, path: str, lock: Lock) -> None:
        lock.free_at_ms = 0
        self.delays.drop(path)

    def _lift_delays(self, path: str, lock: Lock) -> None:
        self._open(path, lock)
        lock.pending = None
        self.pending_delays.drop(path)

    def _remove(self, path: str, request: Index) -> Claim:
        self._before_change(path)
        return self.by_path[path].remove(request)

    def _dismiss(self, turn: Turn, path: str, claim: Claim) -> None:
        """Tell a session that its claim is gone without its asking."""
        session = self._sessions.by_id.get(claim.session)
        assert session is not None, "claims of a session that ends are withdrawn first"
        session.unclaim(claim.request)
        turn.lock_changes.append(
            LockChange(claim.session, path, claim.request, ops.GONE, claim.token)
        )

    def _before_change(self, path: str) -> None:
        if self.sweep is not None:
            self.sweep.before_change(path)
