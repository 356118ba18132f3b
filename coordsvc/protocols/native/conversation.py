"""What a native client asks, taken up without I/O: its greeting, mutations, reads and watches.

Mutations go on to the replica as the client's own bytes; reads come back through `serve` when
their consistency allows. How answers and news leave is in `connection.py`.
"""

from __future__ import annotations

from functools import partial
from typing import Final

from msgspec.structs import astuple

from coordsvc.base import limits
from coordsvc.base.errors import Refused
from coordsvc.base.ids import Index, Millis, Serial, SessionId
from coordsvc.protocols.identity import with_super
from coordsvc.protocols.native import listings, watching
from coordsvc.protocols.native.backlog import Backlog, is_ping
from coordsvc.protocols.native.connection import (
    ATTACHING,
    CLOSED,
    GREETING,
    HOLDING,
    OPEN,
    Connection,
)
from coordsvc.protocols.native.decoding import UNCOUNTED_BYTES, decode_counted, refusal_of
from coordsvc.protocols.native.greeting import Hello, HelloError, read_hello
from coordsvc.protocols.native.hall import Hall
from coordsvc.protocols.native.reads import (
    Arrive,
    Attach,
    BadReadError,
    Read,
    Watch,
    answer,
    is_short,
    read_request,
    weight_of,
)
from coordsvc.protocols.native.sender import authenticated, has_moved, signed
from coordsvc.replica.codec import command_prefix
from coordsvc.replica.health.disk_room import grows
from coordsvc.replica.reads.queue import is_served_at_once
from coordsvc.state import plain, versions
from coordsvc.state.acl import Who, who_at
from coordsvc.state.foreign import fault_of
from coordsvc.state.parsing import validate
from coordsvc.watch.table import without_data
from coordsvc_client.wire import codes, ops
from coordsvc_client.wire.framing import PROGRESS_BYTES, FrameError, FrameSplitter, decode

TAKING_MS: Final = 250
"""So often a client hears that its request is arriving: ours leaves after a silent second."""
# Compiled code would look these up for each request.
_read_get: Final = plain.read_get
_read_mutation: Final = plain.read_mutation
_PLAIN_MUTATIONS: Final = plain.MUTATIONS


class NativeConversation(Connection):
    """One connection, and what its client asks."""

    __slots__ = (
        "_address", "_backlog", "_hello", "_named", "_piece_bytes", "_prefix", "_reading",
        "_splitter", "_taking_at", "clogged",
    )  # fmt: skip

    def __init__(self, hall: Hall, address: str, known_as: Who = ()) -> None:
        super().__init__(hall, with_super((*who_at(address), *known_as), hall.super_users))
        self._address = address
        self._named = bool(known_as)  # it is more than the address of its session
        self.clogged = False
        """Whether so much waits in the backlog that no more should be read for now.

        Behind it what cannot be taken is refused. Here that would shut out a client that has much
        under way: it sends all of it behind its greeting.
        """
        self._splitter = FrameSplitter()
        self._taking_at: Millis = 0  # from when to say that a frame is arriving; 0: none is
        self._piece_bytes = 0  # of unfinished frames, since that was last said
        self._hello: Hello | None = None
        self._prefix = b""
        self._backlog: Backlog | None = None
        self._reading = 0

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
            bodies = self._splitter.split(data)
            if self._stage >= OPEN:
                if self.session:
                    self._replica.touch(self.session, now)
                if bodies:
                    self._taking_at = 0
                else:
                    self._take_piece(len(data), now)
                for body in bodies:
                    self._request(body, now)
            else:
                self._before_open(bodies, now)
        except FrameError as error:
            self.rejected(codes.BAD_FRAME, str(error))
        except HelloError as refusal:
            self.rejected(refusal.code, refusal.text)

    def _take_piece(self, size: int, now: Millis) -> None:
        """Tell a client that its long request gets on: behind a proxy its kernel does not know."""
        self._piece_bytes += size
        if not self._taking_at:
            self._taking_at = now + TAKING_MS
        elif now >= self._taking_at and self._piece_bytes >= PROGRESS_BYTES:
            self._taking_at, self._piece_bytes = now + TAKING_MS, 0
            self._send([ops.TAKING])

    def vouch(self) -> None:
        """Count the client as heard from: its pings wait unread."""
        if self.session and not self.closed:
            self._replica.touch(self.session, self._replica.now)

    def lost(self) -> None:
        """The connection is gone, and what it had: a read that waits keeps this object."""
        self._stage, self.closed = CLOSED, True
        self._splitter, self._backlog, self._outbox = FrameSplitter(), None, []
        self._hall.crowd.leave(self)
        self._replica.disconnect(self)

    def _before_open(self, bodies: list[bytes], now: Millis) -> None:
        if bodies and self._stage == GREETING:
            self._greet(read_hello(decode_counted(bodies.pop(0))), now)
        if self._stage == OPEN:  # a connection without a session is open at once
            for body in bodies:
                self._request(body, now)
            return
        self._hold(bodies)

    def _hold(self, bodies: list[bytes]) -> None:
        self._backlog = self._backlog or Backlog()
        share = self._backlog.add(bodies)
        self.clogged = share > 1
        if share > 2:  # that was read all the same
            self.rejected(codes.OVERLOADED, "too much was sent before it could be taken up")

    def _hold_but_pings(self, bodies: list[bytes]) -> None:
        pings = [body for body in bodies if is_ping(body)]
        self._hold([body for body in bodies if not is_ping(body)] if pings else bodies)
        for ping in pings:
            self._request(ping, self._replica.now)

    def _take_backlog(self) -> None:
        backlog, self._backlog, self.clogged = self._backlog, None, False
        bodies = iter(backlog.bodies if backlog else ())
        try:
            for body in bodies:
                self._request(body, self._replica.now)
                if self._stage == HOLDING:  # thousands may be behind it: not a call for each
                    self._hold_but_pings(list(bodies))
        except FrameError as error:  # the replica that called must not pay for it
            self.rejected(codes.BAD_FRAME, str(error))

    def _greet(self, hello: Hello, now: Millis) -> None:
        self._hello = hello
        if hello.credentials:
            digest = self._hall.super_digest
            self._who, self._named = authenticated(self._who, hello.credentials, digest), True
        self._stage = ATTACHING
        self._replica.connect(self)
        needed = hello.last_revision
        if hello.session == ops.NO_SESSION:  # a session is opened behind what is decided anyway
            needed = max(needed, self._replica.decided)
        if astray := self._hall.refusal_of(hello):
            # Else it would hear that its session has ended, or have its reads answered from here.
            self.rejected(codes.BAD_ARGUMENTS, astray)
        elif self._replica.stopping:
            self.rejected(codes.STOPPING, "this server is stopping")
        elif self._replica.health.refusal:
            self._replica.touch_turned_away(hello.session, hello.password, now)
            self.rejected(codes.BEHIND, self._replica.health.refusal)
        elif hello.session == ops.NO_SESSION and self._replica.members.gate.standing:
            # What it holds is not kept up to date. With a session, the lack of a leader tells.
            self.rejected(codes.BEHIND, self._replica.members.gate.standing)
        elif hello.session > 0:
            self._replica.touch_by_greeting(hello.session, hello.password, now)
            self._replica.read(
                self,
                0,
                Attach(hello.session, hello.password),
                consistency=ops.LINEARIZABLE,
                min_revision=hello.last_revision,
                now=now,
            )
        elif needed > self._replica.applied:
            # Here it would see time run backwards. If this is a member that lags it catches up;
            # if the whole cluster was set back (restored too low), nobody takes this client in.
            self._replica.read(
                self, 0, Arrive(hello), consistency=ops.SEQUENTIAL, min_revision=needed, now=now
            )
        else:
            self._take_in(hello)

    def _take_in(self, hello: Hello) -> None:
        """Open a session for a client that has none, or take it in without one."""
        if hello.session == ops.NO_SESSION:
            self.welcomed(0, b"", 0)
            return
        timeout_ms = self._hall.timeout_ms_for(hello.timeout_ms)
        arguments = (hello.password, timeout_ms, hello.client_name, self._address)
        self._replica.enter(self, ops.OPEN_SESSION, *arguments)

    def _request(self, body: bytes, now: Millis) -> None:
        if self._stage != OPEN:
            if self._stage == CLOSED:
                return  # what came behind a request that ended the connection: order must hold
            if not is_ping(body):  # which keeps a lease, and shows nobody a change
                self._hold([body])
                return
        if len(body) > 1 and len(self.pending) + self._reading < limits.REQUESTS_IN_FLIGHT_MAX:
            likely_op = body[1]  # it is, where array and number have their shortest forms
            if likely_op == ops.GET:
                if self._took_plain_get(body, now):
                    return
            elif likely_op in _PLAIN_MUTATIONS and self._took_plain_mutation(body):
                return
        self._take_generally(body, now)

    def _took_plain_get(self, body: bytes, now: Millis) -> bool:
        try:
            op, serial, consistency, min_revision, path = _read_get(body)
        except plain.NOT_PLAIN:
            return False
        self._hall.requests[op] += 1
        self._ask(Read(serial, op, [path]), consistency, min_revision, now)
        return True

    def _took_plain_mutation(self, body: bytes) -> bool:
        """Pass it on, unless there may be a reason to refuse it: that is told the general way."""
        try:
            request = _read_mutation(body)
        except plain.NOT_PLAIN:
            return False
        op, serial, replica = request.op, request.serial, self._replica
        if (
            request.floor > serial
            or not self.session
            or serial in self.pending
            or replica.health.room.refusal
            or (op == ops.TXN and replica.machine.version < versions.CZXID_IS_CHECKED)
        ):
            return False
        self._hall.requests[op] += 1
        if self._named:
            body = signed(self._who, [op, *astuple(request)], replica.machine.version)
        replica.submit(self, serial, self._prefix + body)
        return True

    def _take_generally(self, body: bytes, now: Millis) -> None:
        try:
            request = decode(body) if len(body) <= UNCOUNTED_BYTES else decode_counted(body)
        except FrameError as error:
            self.refused(*refusal_of(body, error))
            return
        if type(request) is not list or len(request) < 3 or type(request[0]) is not int:
            raise FrameError("a request is an array [op, serial, ...]")
        op, serial = request[0], request[1]
        if type(serial) is not int or serial < 1:
            raise FrameError("a serial is a number from 1 on")
        if len(self.pending) + self._reading >= limits.REQUESTS_IN_FLIGHT_MAX:
            self._refuse_for_now(op, serial, "too many requests are waiting")
        elif op in ops.WRITES:
            self._hall.requests[op] += 1
            self._mutate(op, serial, request, body)
        elif op in ops.READS:
            self._hall.requests[op] += 1
            self._read(op, serial, request, now)
        else:
            self.refused(serial, codes.UNSUPPORTED, f"there is no operation {op}")

    def _refuse_for_now(self, op: int, serial: Serial, text: str) -> None:
        """Refuse what may be tried again.

        To refuse one mutation and take the next would change their order, so that ends the
        connection: a client that comes back sends all of them again.
        """
        if op in ops.WRITES:
            self.rejected(codes.OVERLOADED, text)
        else:
            self.refused(serial, codes.OVERLOADED, text)

    def _mutate(self, op: int, serial: Serial, request: list[object], body: bytes) -> None:
        replica = self._replica
        if not self.session:
            self.refused(serial, codes.SESSION_EXPIRED, "a mutation needs a session")
            return
        if serial in self.pending:
            self.refused(serial, codes.MALFORMED, "that serial is in use")
            return
        check = validate if op in ops.MUTATIONS else fault_of
        code, text = check(request, replica.machine.version)
        if code:
            self.refused(serial, code, text)
            return
        full = replica.health.room.refusal
        if full and grows(request) and not self._is_copy(serial):
            self.refused(serial, codes.DISK_FULL, full)
            return
        if self._named:
            body = signed(self._who, request, replica.machine.version)
        if op == ops.CLOSE:
            replica.submit_close(self, serial, self._prefix + body)
        else:
            replica.submit(self, serial, self._prefix + body)

    def _is_copy(self, serial: Serial) -> bool:
        """Tell whether the state has passed this serial: it changes nothing and has an answer.

        To refuse it would leave its client in doubt, for whom all later answers are kept meanwhile.
        """
        session = self._replica.machine.sessions.by_id.get(self.session)
        return session is not None and serial <= session.replies.last_serial

    def _read(self, op: int, serial: Serial, request: list[object], now: Millis) -> None:
        try:
            read, consistency, min_revision = read_request(op, serial, request)
        except BadReadError as error:
            self.refused(serial, error.code, str(error))
            return
        if isinstance(read, Watch):
            if read.asks_the_cluster(consistency, self.session, self._replica.applied):
                consistency = ops.LINEARIZABLE
            self._reading += 1
            self._replica.read(
                self, serial, read, consistency=consistency, min_revision=min_revision, now=now
            )
        elif op == ops.UNWATCH:
            self._unwatch(read)
        else:
            self._ask(read, consistency, min_revision, now)

    def _ask(self, read: Read, consistency: int, min_revision: Index, now: Millis) -> None:
        replica = self._replica
        if (
            consistency != ops.LINEARIZABLE  # spares the commonest one a call
            and is_served_at_once(consistency, min_revision, replica.machine.revision)
            and not replica.health.halted
        ):
            self._answer(read)
            return
        self._reading += 1
        replica.read(
            self,
            read.serial,
            read,
            consistency=consistency,
            min_revision=min_revision,
            now=now,
            patient=read.op == ops.PING,
        )

    # ------------------------------------------------------------------ from the replica

    def welcomed(self, session: SessionId, password: bytes, timeout_ms: Millis) -> None:
        """Answer HELLO and take up the requests that came behind it."""
        if self._stage != ATTACHING:
            return
        self._stage = OPEN
        self.session = session
        self._prefix = command_prefix(session)
        self._named |= has_moved(self._replica.machine.sessions.by_id.get(session), self._address)
        self._send(self._hall.welcome(session, password, timeout_ms))
        self._take_backlog()

    def read_refused(self, serial: Serial, code: int, text: str) -> None:
        """Answer a read that could not be served."""
        self._reading -= 1
        self.refused(serial, code, text)

    def serve(self, read: object) -> None:
        """Answer a read now."""
        if self._stage == CLOSED:
            return
        if type(read) is Read:
            self._reading -= 1
            self._answer(read)
        elif isinstance(read, Watch):
            self._reading -= 1
            self._watch(read)
        elif self._hello is not None and (astray := self._hall.refusal_of(self._hello)):
            self.rejected(codes.BAD_ARGUMENTS, astray)  # a member that starts has no id at first
        elif isinstance(read, Attach):
            self._replica.attach(self, read.session, read.password)
        else:
            assert isinstance(read, Arrive)
            self._take_in(read.hello)

    def _answer(self, read: Read) -> None:
        is_behind = self._congested or self.unsent_bytes > limits.OUTBOX_BYTES_MAX
        if is_behind and not is_short(self._replica.machine, read):
            self.refused(read.serial, codes.OVERLOADED, "too much is waiting to be sent")
        elif read.op in listings.LISTINGS:
            self._list(read)
        else:
            hall = self._hall
            if read.op == ops.STATUS:
                code, value = codes.OK, hall.status()
            else:
                code, value = answer(self._replica.machine, hall.pages, read, self._who)
                if code:
                    hall.count_failure(code)
            self.unsent_bytes += weight_of(value)
            self._send([read.serial, code, self._replica.machine.revision, value])

    def _list(self, read: Read) -> None:
        """Answer with what may be much more than was asked with: only what is packed is weighed."""
        if listings.must_wait(self._hall, read):
            self._reading += 1
            self._hall.crowd.wait(self, partial(self.serve, read))
            return
        looks = listings.looks_of(self._replica.machine, read.op)
        if looks and self._looks > limits.LOOKS_MAX:
            self.refused(read.serial, codes.OVERLOADED, "too many listings at once")
            return
        self._looks += looks
        message = listings.packed_answer(self._hall, read, self._who)
        self.unsent_bytes += len(message)
        self._packed = True
        self._send(message)

    # ------------------------------------------------------------------ watches

    def _watch(self, watch: Watch) -> None:
        if watching.must_wait(self._hall, watch):
            self._stage, self._backlog = HOLDING, self._backlog or Backlog()
            self._backlog.watches += 1
            self._reading += 1
            self._hall.crowd.wait(self, partial(self._watch_at_last, watch, self._backlog))
            return
        if watch.since and self._looks > limits.LOOKS_MAX:
            self.refused(watch.serial, codes.OVERLOADED, "too much of the past at once")
            return
        try:
            start, missed = watching.set_up(self._hall, self, watch, self._who)
        except Refused as refusal:
            self.refused(watch.serial, refusal.code, str(refusal))
            return
        self._looks += len(missed)
        self._send([watch.serial, codes.OK, self._replica.applied, start])
        for event in watching.censored(self._replica.machine, missed, self._who):
            if self._congested or self.unsent_bytes > limits.OUTBOX_BYTES_MAX:
                self._cut_watches()
                break  # to offer it all the rest would take long
            self.notify(watch.serial, event if watch.with_data else without_data(event))

    def _watch_at_last(self, watch: Watch, backlog: Backlog) -> None:
        self.serve(watch)
        backlog.watches -= 1
        if self._stage == HOLDING and not backlog.watches:
            self._stage = OPEN
            self._take_backlog()

    def _unwatch(self, read: Read) -> None:
        watch_id = read.arguments[0]
        assert isinstance(watch_id, int)
        self._replica.watches.remove(self, watch_id)
        self._send([read.serial, codes.OK, self._replica.applied, None])
