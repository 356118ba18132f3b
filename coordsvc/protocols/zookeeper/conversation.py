"""What a ZooKeeper client asks, taken up without I/O.

Replies leave in the order of the requests. Writes go on to the replica at once and wait in line
for their outcome; what comes behind them waits too, and is answered when its turn has come. With
nothing in line a read is answered on the spot. What waits, and how it leaves, is in
`connection.py`.
"""

from __future__ import annotations

from typing import Final

from coordsvc.base import limits
from coordsvc.base.ids import Millis, Serial, SessionId
from coordsvc.base.vocabulary import FrameError, FrameSplitter, codes, ops
from coordsvc.protocols.zookeeper import jute, numbers, readonly, surveys
from coordsvc.protocols.zookeeper.answers import ANSWERED, failure, reply
from coordsvc.protocols.zookeeper.connecting import Welcome
from coordsvc.protocols.zookeeper.connection import ATTACHING, CLOSED, CONNECTING, OPEN, Connection
from coordsvc.protocols.zookeeper.crowding import REQUEST_BYTES, waits_for_room, waits_with_backlog
from coordsvc.protocols.zookeeper.hall import ZooKeeperHall, error_of
from coordsvc.protocols.zookeeper.identification import Identification
from coordsvc.protocols.zookeeper.jute import HEADER, JuteError, Reader
from coordsvc.protocols.zookeeper.later import Later
from coordsvc.protocols.zookeeper.line import ALONE, IN_LINE
from coordsvc.protocols.zookeeper.reconfiguring import Wish, begin
from coordsvc.protocols.zookeeper.records import ConnectRequest, pack_connect_response
from coordsvc.protocols.zookeeper.shortcuts import path_reply, plain_step, stat_reply
from coordsvc.protocols.zookeeper.throttle import weight_of
from coordsvc.protocols.zookeeper.writes import (
    WRITES,
    RefusedError,
    Write,
    body_of,
    command_of,
    grows,
    request_of,
)
from coordsvc.replica.codec import command_prefix
from coordsvc.replica.sessions.desk import TOUCH_MS
from coordsvc.state.acl import Who
from coordsvc.state.results import Applied

_FREQUENT: Final = frozenset({numbers.SET_DATA, numbers.CREATE})
LAST_MOMENT_MS: Final = 2 * TOUCH_MS
"""A sign of life that comes so shortly before its session's end is passed on at once."""


class ZooKeeperConversation(Connection):
    """One connection, and what its client asks."""

    __slots__ = ("_bare", "_identification", "_prefix", "_serial", "_splitter")

    def __init__(self, hall: ZooKeeperHall, address: str, known_as: Who = ()) -> None:
        """Begin with a client at `address` that its connection shows to be `known_as` (TLS)."""
        identification = Identification(hall, address, known_as)
        super().__init__(hall, address, identification.who)
        self._identification = identification
        self._bare = identification.bare
        self._splitter = FrameSplitter(hall.frame_bytes_max)
        self._prefix = b""
        self._serial: Serial = 0

    # ------------------------------------------------------------------ what the runtime asks

    def congested(self, is_so: bool) -> None:
        """More than limits.OUTBOX_BYTES_MAX are unsent, or no longer."""
        self._congested = is_so
        self._overflow_bytes = 0
        self.go_on()

    def go_on(self) -> None:
        """Answer what has waited for room; to be called when everything was sent."""
        if (self._line.waiting or self._held) and self._stage == OPEN and not self._is_stuffed:
            if self.clogged:  # that it takes answers stands for its pings
                self.vouch()
            self._advance()
            self._take_held()

    def lost(self) -> None:
        """The connection is gone, and with it a frame that was begun."""
        super().lost()
        self._splitter = FrameSplitter(self._hall.frame_bytes_max)

    # ------------------------------------------------------------------ from the client

    @property
    def missing_bytes(self) -> int:
        """How many are to come of a frame that is begun; 0 if none is."""
        return self._splitter.missing_bytes

    def receive_data(self, data: bytes, now: Millis) -> None:
        """Take what came from the client."""
        if self._stage == CLOSED:
            return
        try:
            frames = self._splitter.split(data)
        except FrameError:
            self._close()
            return
        silent_ms, self._heard_at = now - self._heard_at, now
        self.tally.asked(now)
        if self._stage == OPEN:
            if silent_ms > self._connecting.timeout_ms - LAST_MOMENT_MS:
                self._replica.touch_at_once(self.session, now)
            else:
                self._replica.touch(self.session, now)
            for frame in frames:
                self._take(frame)
            return
        for frame in frames:
            if self._stage == CONNECTING:
                self._connect(frame, now)
            else:
                self._hold(frame)
        if self._held_bytes > limits.FRAME_BYTES_MAX:
            self._close()

    def _connect(self, frame: bytes, now: Millis) -> None:
        connecting = self._connecting
        self._replica.connect(self)
        if not connecting.take(frame):
            self._close()
            return
        self._stage = ATTACHING
        if connecting.is_for_reading_only:
            self._open_read_only()
        else:
            connecting.begin(self, now)

    def _open_read_only(self) -> None:
        response = self._connecting.session_for_reading()
        if response is None:
            self._close()
            return
        self._stage, self._read_only, self.session = OPEN, True, response.session
        self._send(jute.pack_frame(pack_connect_response(response)))

    def _refuse(self, xid: int, op: int) -> bool:
        """Do nothing that would need a quorum; False if the line must be empty before."""
        if self._line.waiting:
            return self._put_off()
        error = readonly.refusal_of(op)
        self._fail(xid, error)
        if error == numbers.OK:
            self._close()
        self._hall.count(op)
        return True

    def _take(self, frame: bytes) -> None:
        """Look at a frame, or leave it until what is in line has been answered."""
        if self._stage == OPEN and (
            self._held or self._line.is_full or self._is_stuffed or not self._look_at(frame)
        ):
            self._hold(frame)

    def _take_held(self) -> None:
        held, hall = self._held, self._hall
        while held and not (self._line.is_full or self._is_stuffed):
            if hall.backlogs.room <= 0 and waits_with_backlog(
                hall, self, len(held), self._held_bytes
            ):
                return
            frame = held.popleft()
            self._held_bytes -= len(frame)
            if not self._look_at(frame):
                held.appendleft(frame)
                self._held_bytes += len(frame)
                return
            hall.backlogs.room -= REQUEST_BYTES + len(frame)

    def _look_at(self, frame: bytes) -> bool:
        """Take a request up; False if the line must be empty before, or its answer has no room."""
        if len(frame) < HEADER.size:
            self._close()
            return True
        xid, op = HEADER.unpack_from(frame)
        tally = self.tally
        tally.received += 1
        tally.last_op = op
        tally.last_xid = xid if xid >= 0 else tally.last_xid  # who reads `cons` takes no sign
        line, hall = self._line, self._hall
        if self._read_only and op in readonly.REFUSED:
            return self._refuse(xid, op)
        is_write = op in WRITES
        desk = self._replica.desk
        weight = weight_of(len(frame), line.ahead_bytes, desk.pending_bytes) if is_write else 0
        must_wait = (
            not line.takes_writes or (weight > 0 and hall.throttle.holds_back(self, weight))
            if is_write
            else hall.crowd.room <= 0 and not line.waiting and waits_for_room(hall, self, frame)
        )
        if must_wait:
            return self._put_off()
        if is_write:
            self._write(xid, op, frame, weight)
        elif op in IN_LINE:
            if line.waiting:
                line.add_read(op, frame, self._replica.machine.tree.nodes)
            else:
                self._send(self._answers.answer(xid, op, frame, self.who, self))
        elif op == numbers.SYNC:
            self._begin_sync(xid, frame)
        elif op == numbers.RECONFIG and not line.laters:
            later = Later(xid)
            self._catch_up(later, Wish(later, frame, self.who))
        elif line.waiting:
            return self._put_off()
        elif op in ALONE:
            self._do_alone(xid, op, frame)
        else:
            self._fail(xid, numbers.UNIMPLEMENTED)
            self._close()
            return True
        hall.count(op)
        return True

    def _do_alone(self, xid: int, op: int, frame: bytes) -> None:
        if op in surveys.SURVEYS:
            self._wait_for(surveys.begin(self._hall, self, frame, self.who, self.session))
            self.unsent_bytes += surveys.SHORT_BYTES
            self._hall.backlogs.room -= surveys.SHORT_BYTES
        elif op in ANSWERED:
            answer = self._answers.answer(xid, op, frame, self.who, self)
            self._send(answer)
            self.unsent_bytes += len(frame)  # a long question is work, however short the answer
            if answer == failure(xid, self._replica.applied, numbers.SYSTEM_ERROR):
                self.unsent_bytes += limits.ANSWER_BYTES_PER_TURN_MAX  # it was made, and too long
        else:
            self._identify(xid, op, frame)

    def _put_off(self) -> bool:
        """Leave a request until it is looked at again, and count it then."""
        self.tally.received -= 1
        return False

    # ------------------------------------------------------------------ writes

    def _write(self, xid: int, op: int, frame: bytes, weight: int) -> None:
        kinds: list[int] = []
        step = plain_step(op, frame) if op in _FREQUENT else None
        try:
            if step is None:
                step, kinds = request_of(op, Reader(frame, 8), self.who)
        except JuteError:
            self._fail_in_line(xid, numbers.MARSHALLING_ERROR)
            return
        except RefusedError as refused:
            self._fail_in_line(xid, error_of(refused.code))
            return
        replica = self._replica
        if replica.health.room.refusal and grows(op, kinds):
            self._fail_in_line(xid, numbers.SYSTEM_ERROR)
            return
        self._serial += 1
        is_close = op == numbers.CLOSE_SESSION
        bare = self._bare or is_close
        command = command_of(self._prefix, self._serial, step, self.who, bare=bare)
        self._line.add_write(Write(xid, op, len(command), kinds, weight))
        self._hall.throttle.room -= weight
        if is_close:
            replica.submit_close(self, self._serial, command)
        else:
            replica.submit(self, self._serial, command)

    def _fail_in_line(self, xid: int, error: int) -> None:
        if self._line.waiting:
            self._line.waiting.append((xid, error))
        else:
            self._fail(xid, error)

    def decided(self, applied: Applied) -> None:
        """Answer the write at the head of the line, and what waits behind it."""
        code = applied.code
        if code in {codes.SUPERSEDED, codes.SESSION_EXPIRED, codes.TOO_MANY}:
            self._close()  # the session goes on elsewhere, or is over
            return
        line = self._line
        write = line.waiting.popleft()
        assert type(write) is Write, "writes are decided in the order sent"
        line.ahead_bytes -= write.size
        line.writes -= 1
        self._hall.throttle.room += write.weight
        if code:
            self._send(failure(write.xid, applied.revision, self._hall.counted(error_of(code))))
        elif write.op == numbers.SET_DATA:
            self._send(stat_reply(write.xid, applied.revision, applied.value))
        elif write.op == numbers.CREATE:
            self._send(path_reply(write.xid, applied.revision, applied.value))
        else:
            self._send(reply(write.xid, applied.revision, body_of(write, applied.value)))
        if write.op == numbers.CLOSE_SESSION:
            self._close()
        elif line.waiting or self._held:
            self._advance()

    def _advance(self) -> None:
        """Answer what is at the head of the line and need not wait; then look at what is held.

        It waits while too much is unsent, unless a write behind it is under way.
        """
        line, hall = self._line, self._hall
        while line.waiting:
            head = line.waiting[0]
            if type(head) is Write or (type(head) is Later and not head.decided):
                return
            if not line.writes and (
                self._is_stuffed
                or waits_for_room(hall, self, head)
                or (
                    hall.backlogs.room <= 0
                    and waits_with_backlog(hall, self, len(line.waiting), line.ahead_bytes)
                )
            ):
                return
            if line.writes and line.forced_bytes > limits.OUTBOX_BYTES_MAX:  # others made them long
                self._close()
                return
            line.waiting.popleft()
            if type(head) is bytes:
                line.ahead_bytes -= len(head)
                hall.backlogs.room -= REQUEST_BYTES + len(head)
                xid, op = HEADER.unpack_from(head)
                answer = self._answers.answer(xid, op, head, self.who, self)
                line.forced_bytes += len(answer) if line.writes else 0
                self._replica.machine.tree.effort += 1  # thousands may wait behind each write
                self._send(answer)
            elif type(head) is tuple:
                self._fail(*head)
            else:
                assert type(head) is Later
                line.laters -= 1
                self._send(head.frame(hall))
        if held := len(self._held):
            self._take_held()
            self._replica.machine.tree.effort += held - len(self._held)

    def _begin_sync(self, xid: int, frame: bytes) -> None:
        """Have the replica confirm that it is up to date; reads behind it wait in line."""
        try:
            path = Reader(frame, 8).read_string()
        except JuteError:
            self._fail_in_line(xid, numbers.MARSHALLING_ERROR)
            return
        sync = Later(xid, jute.pack_string(path))
        self._catch_up(sync, sync)

    def _catch_up(self, later: Later, read: Later | Wish) -> None:
        """Put `later` into line, and have `read` served when this server is up to date."""
        self._wait_for(later)
        replica = self._replica
        replica.read(self, 0, read, consistency=ops.LINEARIZABLE, min_revision=0, now=replica.now)

    def _wait_for(self, later: Later) -> None:
        """Put an answer into line, or send it if it is decided and nothing is before it."""
        if later.decided and not self._line.waiting:
            self._send(later.frame(self._hall))
        else:
            self._line.add_later(later)

    def settle(self, later: Later) -> None:
        """Go on if it is `later`, which is decided, that the others in line wait for."""
        if self._stage == OPEN and self._line.waiting and self._line.waiting[0] is later:
            self._advance()

    def _identify(self, xid: int, op: int, frame: bytes) -> None:
        known = self._identification
        answer, may_go_on = known.step(xid, op, frame, self._replica.machine.revision)
        self._send(answer)
        self.who, self._bare = known.who, known.bare
        if not may_go_on:
            self._close()

    # ------------------------------------------------------------------ from the replica

    def welcomed(self, session: SessionId, password: bytes, timeout_ms: Millis) -> None:
        """Answer the first frame, and take up what came behind it."""
        if self._stage != ATTACHING:
            return
        self.session = session
        if self._connecting.has_seen_more:
            self._close()  # the cluster was set back, and the end of this log was lost
            return
        self._prefix = command_prefix(session)
        self._serial = self._replica.machine.sessions.by_id[session].replies.last_serial
        self._connecting.timeout_ms = timeout_ms
        if (answer := self._connecting.welcome(self, password)) is not None:
            self._open(answer)

    def _open(self, answer: bytes) -> None:
        self._stage = OPEN
        self._send(answer)
        if self._held:  # it came before there was a session, and its answer will vouch for one
            self._replica.touch(self.session, self._replica.now)
        self._take_held()

    def serve(self, read: object) -> None:
        """Go on with what has been confirmed: a sync, a reconfig, or the wish for a session."""
        if self._stage == CLOSED:
            return
        if isinstance(read, Later):
            read.decide()
            self.settle(read)
        elif isinstance(read, Wish):
            begin(self._hall, read, self)
            self.settle(read.later)
        elif isinstance(read, Welcome):
            if self._replica.now <= read.good_until:
                self._open(read.frame)
            else:
                self._close()
        elif isinstance(read, ConnectRequest) and not self._connecting.resume(self):
            self.rejected(codes.SESSION_EXPIRED, "no such session, or not its password")
