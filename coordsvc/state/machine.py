"""StateMachine: one entry in, one outcome and the changes it caused."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final, TypeAlias

from coordsvc.base import limits, paths
from coordsvc.base.ids import Index, Millis, Serial, SessionId
from coordsvc.base.vocabulary import codes, ops
from coordsvc.state import image, plain, transactions, versions
from coordsvc.state.acl import WRITE
from coordsvc.state.arguments import MalformedCommand
from coordsvc.state.commands import (
    Acquire,
    BeginDelays,
    Break,
    Close,
    Command,
    EndSession,
    ExpireSession,
    OpenSession,
    ProlongDelays,
    Release,
    Tick,
    Transaction,
)
from coordsvc.state.digest import Digest, MixedDigest
from coordsvc.state.digest_packed import PackedDigest
from coordsvc.state.endings import Endings
from coordsvc.state.expiry import EVER, Expiry
from coordsvc.state.foreign import ForeignRunner, sender_of
from coordsvc.state.history import History
from coordsvc.state.locks import LockTable
from coordsvc.state.parsing import parse, read_entry
from coordsvc.state.plain_commands import command_of
from coordsvc.state.quick import ShortWays
from coordsvc.state.replies import NOTHING
from coordsvc.state.results import Applied
from coordsvc.state.sessions import Session, SessionTable
from coordsvc.state.tree import Tree
from coordsvc.state.turn import Outcome, Turn
from coordsvc.state.writes import Writes
from coordsvc.state.znode import STAT_KIND, STAT_OWNER

_Handler: TypeAlias = Callable[["StateMachine", Turn, Command], Outcome]
"""Not bound, nor are those of the parts: a state that referred to itself would stay in memory when
a snapshot has taken its place."""
_Request: TypeAlias = list[object] | plain.Request
"""Still to be parsed, or plain."""
_read_plain: Final = plain.read_entry  # compiled code would look it up for each entry


def _nothing(version: int, revision: Index, time_ms: Millis, digest: int) -> image.Parts:
    sessions = SessionTable()
    tables = Tree(), sessions, LockTable(sessions), Expiry(), History()
    return image.Parts(version, revision, time_ms, digest, *tables)


def _digest_of(version: int, value: int) -> Digest:
    return PackedDigest(value) if version < versions.MIXED_DIGEST else MixedDigest(value)


class StateMachine:
    """The replicated state: a pure function of the entries applied, in their order."""

    def __init__(self, parts: image.Parts | None = None) -> None:
        parts = parts or _nothing(versions.OLDEST, 0, 0, 0)
        self.version = parts.version
        """Of the state machine: what entries mean (see state/versions.py)."""
        self.revision: Index = parts.revision
        """The index of the last entry applied."""
        self.time_ms: Millis = parts.time_ms
        """Cluster time: the largest stamp seen."""
        self.cluster_id = parts.cluster_id
        """The cluster time at which version 12 began to run here; 0 before. A restore keeps it."""
        self.cluster_id_revision: Index = parts.cluster_id_revision
        """The index of the entry that gave it."""
        self._digest = _digest_of(parts.version, parts.digest)
        self.tree = parts.tree
        self.sessions = parts.sessions
        self.locks = parts.locks
        self.expiry = parts.expiry
        self.history = parts.history
        self._writes = Writes(self.tree, self.locks)
        self._foreign = ForeignRunner(self._writes, self.tree, self.sessions)
        self._endings = Endings(self.tree, self.sessions, self.locks)
        self._short_ways = ShortWays(
            tree=self.tree,
            sessions=self.sessions,
            locks=self.locks,
            expiry=self.expiry,
            history=self.history,
            digest=self._digest,
        )
        self._handlers: Final[dict[type[Command], _Handler]] = {
            Transaction: StateMachine._transact,
            Acquire: StateMachine._acquire,
            Release: StateMachine._release,
            Break: StateMachine._break,
            Close: StateMachine._close,
            OpenSession: StateMachine._open_session,
            ExpireSession: StateMachine._expire_session,
            Tick: StateMachine._tick,
            ProlongDelays: StateMachine._prolong_delays,
            BeginDelays: StateMachine._begin_delays,
            EndSession: StateMachine._end_session,
        }
        self._set_version(parts.version)

    @property
    def is_untouched(self) -> bool:
        """Whether nothing was ever written."""
        return len(self.tree) == 1 and self.history.is_empty and not self.history.compacted

    @property
    def digest(self) -> int:
        """Equal on replicas that applied the same entries."""
        return self._digest.value

    # Going on.

    def apply(self, index: Index, stamp_ms: Millis, data: bytes) -> Applied:
        """Apply the entry at `index`. Whatever its bytes are, the answer is a result."""
        assert index > self.revision, f"entry {index} behind revision {self.revision}"
        self.revision = index
        if stamp_ms > self.time_ms:  # noqa: PLR1730  # a call of max takes 600 instructions
            self.time_ms = stamp_ms
        try:
            session_id, request = _read_plain(data)
        except plain.NOT_PLAIN:
            return self._apply_parsed(data)
        session = self.sessions.by_id.get(session_id)
        if session is None or self.tree.sweep is not None:
            return self._apply_plain(data, session_id, request)
        serial, floor = request.serial, request.floor
        replies = session.replies
        kept = replies.kept
        if serial <= replies.last_serial or floor > serial or kept is NOTHING:
            return self._apply_plain(data, session_id, request)
        replaces = len(kept) == 1 and replies.last_serial < floor  # it asks one at a time
        while not replaces and kept and kept[0][0] < floor:
            kept.pop(0)
        if len(kept) >= limits.REPLIES_PER_SESSION_MAX:
            return self._apply_plain(data, session_id, request)
        ways = self._short_ways
        applied = ways.by_kind[type(request)](ways, session, serial, request, index, self.time_ms)
        if applied is None:
            return self._apply_plain(data, session_id, request)
        replies.last_serial = serial
        if replaces:  # to empty a list frees its memory, and to fill it asks for that again
            kept[0] = (serial, codes.OK, index, applied.value)
        else:
            kept.append((serial, codes.OK, index, applied.value))
        return applied

    def _apply_plain(self, data: bytes, session_id: SessionId, request: plain.Request) -> Applied:
        """Take the general way with what was read, unless the parser may have to refuse it."""
        serial, floor = request.serial, request.floor
        if floor > serial or self.version < versions.CZXID_IS_CHECKED:
            return self._apply_parsed(data)
        return self._apply_generally(session_id, serial, floor, request)

    def _apply_parsed(self, data: bytes) -> Applied:
        try:
            session_id, serial, floor, request = read_entry(data)
        except MalformedCommand as fault:
            return self._finish(Applied(0, 0, fault.code, self.revision, fault.text))
        return self._apply_generally(session_id, serial, floor, request)

    def _apply_generally(
        self, session_id: SessionId, serial: Serial, floor: Serial, request: _Request
    ) -> Applied:
        index = self.revision
        if session_id == 0:
            turn = Turn(index, self.time_ms, 0)
            code, value = self._perform(turn, request)
            asker, serial = turn.closed or (0, serial)
            return self._conclude(turn, Applied(asker, serial, code, index, value))
        session = self.sessions.by_id.get(session_id)
        if session is None:
            return self._finish(Applied(session_id, serial, codes.SESSION_EXPIRED, index, None))
        if session.ending is not None:  # nobody is answered before it has ended
            return self._finish(Applied(0, 0, codes.SESSION_EXPIRED, index, None))
        replies = session.replies
        if serial <= replies.last_serial:
            return self._finish(self._answer_again(session, serial))
        if self.sessions.sweep is not None:
            self.sessions.before_change(session_id)
        if not replies.make_room(floor):
            if self.version >= versions.REFUSAL_SPENDS_SERIAL:
                replies.last_serial = serial  # a copy may follow, with a higher floor
            text = f"{limits.REPLIES_PER_SESSION_MAX} answers are remembered already"
            return self._finish(Applied(session_id, serial, codes.TOO_MANY, index, text))
        turn = Turn(index, self.time_ms, session_id, session.address)
        code, value = self._perform(turn, request)
        if session_id in self.sessions.ending:
            session.ending = serial  # a later entry answers it
            return self._conclude(turn, Applied(0, 0, code, index, value))
        replies.remember((serial, code, index, value))
        return self._conclude(turn, Applied(session_id, serial, code, index, value))

    def skip(self, index: Index, stamp_ms: Millis) -> None:
        """Pass over an entry that holds no command: revision and time move on."""
        assert index > self.revision, f"entry {index} behind revision {self.revision}"
        self.revision = index
        self.time_ms = max(self.time_ms, stamp_ms)
        self._digest.skip(index, self.time_ms)

    def next_due_ms(self, until_ms: Millis = EVER) -> Millis | None:
        """Return the cluster time at which a TICK has something to do; None: not by `until_ms`."""
        first = self.time_ms if self.sessions.ending else None
        for deadlines in (self.expiry.ttls, self.expiry.containers, self.locks.delays):
            due_ms = deadlines.next_due_ms(until_ms) if deadlines.heap else None
            if due_ms is not None and (first is None or due_ms < first):
                first = due_ms
        return first

    # Snapshots.

    def capture(self) -> image.Capture:
        """Begin a snapshot of the state as it is now; applying may go on meanwhile.

        One at a time: read it to its end or `abandon` it before the next.
        """
        return image.Capture(
            image.Parts(
                self.version,
                self.revision,
                self.time_ms,
                self.digest,
                self.tree,
                self.sessions,
                self.locks,
                self.expiry,
                self.history,
                self.cluster_id,
                self.cluster_id_revision,
            )
        )

    def stand_in(self) -> StateMachine:
        """Return what tells how far this state has come, and holds nothing: not to be read."""
        parts = _nothing(self.version, self.revision, self.time_ms, self.digest)
        parts.history.forget(self.revision)  # or it would pass for that of a new cluster
        stand_in = StateMachine(parts)
        stand_in.cluster_id = self.cluster_id
        stand_in.cluster_id_revision = self.cluster_id_revision
        return stand_in

    @classmethod
    def restore(cls, chunks: Iterable[bytes]) -> StateMachine:
        """Return the state machine whose capture gave `chunks`.

        Raises:
            CorruptData: they are not a whole image.
            VersionUnknown: the image has a version that this program has not.

        """
        return cls(image.load(chunks))

    # One entry.

    def _perform(self, turn: Turn, request: _Request) -> Outcome:
        if isinstance(request, list):
            return self._perform_parsed(turn, request)
        if isinstance(request, plain.As):
            turn.who = request.who
            return self._run(turn, command_of(request.operation))
        return self._run(turn, command_of(request))

    def _perform_parsed(self, turn: Turn, request: list[object]) -> Outcome:
        op = request[0]
        try:
            if op == ops.AS and self.version >= versions.AS_ANYTHING:
                turn.who, request = sender_of(request)
                op = request[0]
                if not (type(op) is int and op in ops.MUTATIONS and versions.has(self.version, op)):
                    return self._foreign.perform(turn, request)
            if op == ops.RAISE_VERSION and turn.session == 0:
                return self._raise_version(request)
            if type(op) is int and op in ops.FOREIGN and versions.has(self.version, op):
                return self._foreign.perform(turn, request)
            command = parse(request, internal=turn.session == 0, version=self.version)
        except MalformedCommand as fault:
            return fault.code, fault.text
        return self._run(turn, command)

    def _run(self, turn: Turn, command: Command) -> Outcome:
        write = self._writes.runners.get(type(command))
        if write is not None:
            return write(self._writes, turn, command)
        return self._handlers[type(command)](self, turn, command)

    def _answer_again(self, session: Session, serial: int) -> Applied:
        reply = session.replies.recall(serial)
        if reply is None:
            return Applied(session.id, serial, codes.SUPERSEDED, self.revision, None)
        _, code, revision, value = reply
        return Applied(session.id, serial, code, revision, value)

    def _conclude(self, turn: Turn, applied: Applied) -> Applied:
        """Bring everything that follows from the turn's changes up to date."""
        events = turn.events
        if events:
            applied.events = events
            for event in events:
                self.history.append(event)
                stat = event.stat
                if stat[STAT_OWNER]:
                    self.sessions.follow(event)
                if event.kind != ops.CHANGED or stat[STAT_KIND] == ops.TTL:
                    self.expiry.follow(event, self.tree, self.locks.by_path, turn.time_ms)
        for path in turn.locks_touched:
            self.expiry.reconsider(
                path, self.tree, self.locks.by_path, turn.time_ms, lock_used=True
            )
        if turn.lock_changes:
            applied.lock_changes = turn.lock_changes
            self.tree.effort += len(turn.lock_changes)
        applied.ended = turn.ended
        applied.opened = turn.opened
        self._digest.take(turn.revision, turn.time_ms, applied)
        return applied

    def _finish(self, applied: Applied) -> Applied:
        self._digest.take(self.revision, self.time_ms, applied)
        return applied

    # Commands. The dict of handlers pairs each with its type.

    def _transact(self, turn: Turn, command: Command) -> Outcome:
        assert isinstance(command, Transaction)
        return transactions.run(turn, command, self._writes, self.tree)

    def _acquire(self, turn: Turn, command: Command) -> Outcome:
        assert isinstance(command, Acquire)
        session = self.sessions.by_id.get(turn.session)
        if session is None:
            return codes.BAD_ARGUMENTS, "a lock belongs to a session"
        if len(session.claims) >= limits.CLAIMS_PER_SESSION_MAX:
            return codes.TOO_MANY, f"at most {limits.CLAIMS_PER_SESSION_MAX} claims of a session"
        node = self.tree.nodes.get(command.path)
        if node is None:
            fault = paths.fault_of(command.path)
            if fault:
                return codes.BAD_PATH, fault
            if not command.wait and self.locks.is_closed(command.path, turn.time_ms):
                return codes.LOCKED, None
            code, value = self.tree.create(
                turn,
                command.path,
                b"",
                kind=ops.CONTAINER,
                parents=True,
                parents_kind=ops.CONTAINER,
            )
            if code != codes.OK:
                return code, value
        elif node.acl is not None and not turn.may(node.acl, WRITE):
            return codes.DENIED, None
        return self.locks.acquire(turn, session, command)

    def _release(self, turn: Turn, command: Command) -> Outcome:
        assert isinstance(command, Release)
        session = self.sessions.by_id.get(turn.session)
        if session is None:
            return codes.BAD_ARGUMENTS, "a lock belongs to a session"
        return self.locks.release(turn, session, command)

    def _break(self, turn: Turn, command: Command) -> Outcome:
        assert isinstance(command, Break)
        node = self.tree.nodes.get(command.path)
        if node is None:
            return self.tree.absence_of(command.path)
        if node.acl is not None and not turn.may(node.acl, WRITE):
            return codes.DENIED, None
        if command.token is not None and not self.locks.is_valid(command.path, command.token):
            return codes.STALE_TOKEN, None
        return self.locks.break_(turn, command)

    def _open_session(self, turn: Turn, command: Command) -> Outcome:
        assert isinstance(command, OpenSession)
        code, value = self.sessions.open(turn, command)
        if code == codes.OK:
            turn.opened = (turn.revision, command.password)
        return code, value

    def _close(self, turn: Turn, _command: Command) -> Outcome:
        if not turn.session:
            return codes.BAD_ARGUMENTS, "there is no session to close"
        self._end(turn, turn.session, clean=True)
        return codes.OK, None

    def _expire_session(self, turn: Turn, command: Command) -> Outcome:
        assert isinstance(command, ExpireSession)
        return codes.OK, self._end(turn, command.session, clean=False)

    def _end_session(self, turn: Turn, command: Command) -> Outcome:
        assert isinstance(command, EndSession)
        return codes.OK, self._end(turn, command.session, clean=False)

    def _raise_version(self, request: list[object]) -> Outcome:
        version = versions.wanted(request)
        if version > self.version:
            self._set_version(version)
        if self.version >= versions.CLUSTER_HAS_ID and not self.cluster_id:
            self.cluster_id, self.cluster_id_revision = max(self.time_ms, 1), self.revision
        return codes.OK, self.version

    def _set_version(self, version: int) -> None:
        """Do from here on what `version` does."""
        versions.check(version)
        self.version = self.tree.version = version
        self.locks.delays_are_pending = version >= versions.DELAYS_ARE_PENDING
        self._digest = self._short_ways.digest = _digest_of(version, self.digest)
        if version >= versions.HISTORY_COUNTS_ACLS:
            self.history.count_acls()

    def _end(self, turn: Turn, session_id: SessionId, *, clean: bool) -> bool:
        """End a session with all it owns; tell whether it was there.

        All its claims go before any lock is granted anew: granting in between could give the
        lock to another claim of the same session, and then again, with one and the same token.
        """
        session = self.sessions.by_id.get(session_id)
        if session is None:
            return False
        self.tree.effort += len(session.claims)
        ephemerals = session.ephemerals
        if (
            len(ephemerals) > limits.EPHEMERALS_AT_ONCE_MAX
            and self.version >= versions.ENDINGS_ARE_SHORT
        ):
            self._begin_to_end(turn, session, clean=clean)
            return True
        affected = self.locks.withdraw(turn, session, clean=clean or bool(session.ending))
        self.sessions.remove(session_id)
        for path in sorted(ephemerals):
            if self.tree.nodes[path].children:  # ZooKeeper's own nodes were planted below it
                self.tree.make_lasting(path)
                continue
            self.locks.destroy(turn, path, delayed=self.version >= versions.DELAY_OUTLIVES_NODE)
            self.tree.remove(turn, path)
        for path in affected:
            self.locks.settle(turn, path)
        turn.ended = (session_id,)
        return True

    def _begin_to_end(self, turn: Turn, session: Session, *, clean: bool) -> None:
        """Leave to ticks what would take too long at once."""
        if session.ending is None:
            self.sessions.seal(session)
            self.locks.leave_queues(turn, session)
        if not clean:
            turn.ended = (session.id,)  # its client has to go now

    def _go_on_ending(self, turn: Turn) -> None:
        session = self._endings.go_on(turn)
        if session is not None:
            if session.ending:
                turn.closed = (session.id, session.ending)
            self._end(turn, session.id, clean=False)

    def _prolong_delays(self, _turn: Turn, command: Command) -> Outcome:
        assert isinstance(command, ProlongDelays)
        return codes.OK, self.locks.prolong_delays(command.by_ms)

    def _begin_delays(self, turn: Turn, command: Command) -> Outcome:
        assert isinstance(command, BeginDelays)
        begun = self.locks.begin_delays(turn, command.revision)
        self.tree.effort += begun
        return codes.OK, begun

    def _tick(self, turn: Turn, _command: Command) -> Outcome:
        if self.sessions.ending:
            self._go_on_ending(turn)
        opening = self.locks.delays.take_due(turn.time_ms, limits.DUE_PER_TICK_MAX)
        self.tree.effort += len(opening)
        for path in opening:
            self.locks.settle(turn, path)
        going = self.expiry.take_due(turn.time_ms, limits.DUE_PER_TICK_MAX - len(opening))
        for path in going:
            self.tree.remove(turn, path)
        return codes.OK, None
