"""Requests from the asking to the answer: serials, the window, retries, deadlines.

Every request keeps its serial for life. After a connection has ended, everything that is still
open is sent again in the order of the serials, and the cluster recognises what it has done.
"""

from __future__ import annotations

import heapq
from collections import deque
from collections.abc import Callable
from typing import Final, TypeAlias

from coordsvc_client.silence import NEVER
from coordsvc_client.wire import codes, ops
from coordsvc_client.wire.framing import FRAME_BYTES_MAX, HEADS, SHORT_BYTES, head_of, pack

WINDOW: Final = 1024
"""Requests on the wire at once; half of what a server takes from one connection."""
WINDOW_BYTES: Final = 4 * 1024 * 1024
"""Of long requests on the wire. An answer proves the lease only for when its request was sent, and
a ping waits behind them: so what leaves together must be done well within a session's timeout."""
LONG_BYTES: Final = WINDOW_BYTES // WINDOW
"""Shorter requests are not counted in that."""
SHRINK: Final = 16
"""Those bytes are divided by this when a server has no room; they grow by such a part of each long
request that is over."""
SHRUNK_MS: Final = 60_000
"""After so long they are all there again, also for a client that sends little."""
BACKLOG_MAX: Final = 100_000
"""Requests without an answer, sent or not; no more should be asked."""
TIDY_SLACK: Final = 256
"""Requests given up that are not worth a clean-up."""
SWEPT_PER_MS: Final = 1_000
"""For so many open requests the next look at all deadlines is put off by a millisecond."""
RETRY_MS_MIN: Final = 20
RETRY_MS_MAX: Final = 500
MUTATION: Final = -1
"""Stands where a read has its consistency."""
_NEVER_IN_ROUNDS: Final = frozenset({ops.PING, ops.WATCH, ops.UNWATCH})

Done: TypeAlias = Callable[[int, int, object], None]
"""Called once with code, revision and value. With a code other than 0 the value is a text."""


def ignore(_code: int, _revision: int, _value: object) -> None:
    """Hear an answer that changes nothing."""


def _raise(_done: Done, error: BaseException) -> None:
    raise error


class Request:
    """One request on its way to its answer."""

    __slots__ = (
        "args",
        "bound",
        "consistency",
        "deadline",
        "done",
        "in_flight",
        "insistent",
        "maybe",
        "op",
        "open",
        "refusals",
        "sends",
        "sent_at",
        "serial",
    )

    def __init__(
        self, serial: int, op: int, args: tuple[object, ...], done: Done, consistency: int
    ) -> None:
        self.serial: int = serial
        self.op: int = op
        self.args: tuple[object, ...] = args
        self.done: Done = done
        self.consistency: int = consistency
        self.deadline: int = NEVER
        self.bound: bool = False
        """It is about this connection and is not carried over to the next."""
        self.insistent: bool = False
        """Its deadline ends only the waiting: it is sent until it is answered."""
        self.open: bool = True
        """Neither answered nor given up."""
        self.in_flight: bool = False
        self.maybe: bool = False
        """An earlier copy may have taken effect, although its answer never came."""
        self.sends: int = 0
        self.sent_at: int = -1
        self.refusals: int = 0


def _is_plain_read(request: Request) -> bool:
    return request.consistency != MUTATION and request.op not in _NEVER_IN_ROUNDS


class RequestQueue:
    """All requests without an answer, sent or not."""

    __slots__ = (
        "_closed",
        "_delayed",
        "_got_on_at",
        "_is_held",
        "_long",
        "_long_bytes",
        "_long_bytes_max",
        "_next_sweep",
        "_oldest",
        "_round",
        "_serial",
        "_shrunk_until",
        "_unfit",
        "due",
        "in_flight",
        "next_round",
        "on_error",
        "open",
        "unsent",
    )

    def __init__(self) -> None:
        self.in_flight: int = 0
        """Requests on the wire."""
        self._serial = 0
        self.open: dict[int, Request] = {}
        """Those without an answer, by serial."""
        self.unsent: deque[Request] = deque()
        """Those that `fill` may take, and some that are closed."""
        self.next_round: list[Request] = []
        """Reads for whose answers the server had no room, and those asked since; for `fill` too."""
        self._round: list[Request] = []  # the reads on the wire when the first was refused
        self._delayed: list[tuple[int, int, Request]] = []
        self._unfit: list[tuple[Request, int, str]] = []  # for any server; with code and text
        self._long: deque[tuple[Request, int]] = deque()  # sent, with their sizes; some are back
        self._long_bytes = 0
        self._long_bytes_max = WINDOW_BYTES
        self._shrunk_until = 0
        self._is_held = False
        self._oldest = 0  # no open mutation has a lower serial
        self._closed = 0  # how many were, at the last refusal
        self._got_on_at = -1  # when a refusal last found more of them closed
        self._next_sweep = NEVER
        self.due: int = NEVER
        """When to call `wake` at the latest."""
        self.on_error: Callable[[Done, BaseException], object] = _raise
        """Takes what a callback has raised. Unless this returns, what follows goes unheard."""

    def read(
        self,
        op: int,
        args: tuple[object, ...],
        done: Done,
        *,
        consistency: int = ops.LINEARIZABLE,
        deadline: int = NEVER,
    ) -> Request:
        """Ask; `done` is called with the answer, or with TIMED_OUT at the deadline."""
        return self.ask(op, args, done, consistency, deadline)

    def mutate(
        self, op: int, args: tuple[object, ...], done: Done, *, deadline: int = NEVER
    ) -> Request:
        """Change something, at most once however often it has to be sent.

        At the deadline `done` gets TIMED_OUT if nothing happened, OUTCOME_UNKNOWN if it may have.
        """
        return self.ask(op, args, done, MUTATION, deadline)

    def ask(
        self, op: int, args: tuple[object, ...], done: Done, consistency: int, deadline: int
    ) -> Request:
        """Do as `read` does, or with the consistency MUTATION as `mutate` does."""
        self._serial = serial = self._serial + 1
        self.open[serial] = request = Request(serial, op, args, done, consistency)
        self.unsent.append(request)
        request.deadline = deadline
        if deadline < self._next_sweep:
            self._next_sweep = deadline
            self.due = min(self.due, deadline)
        return request

    @property
    def is_full(self) -> bool:
        """Tell whether so much is without an answer that no more should be asked."""
        return len(self.open) >= BACKLOG_MAX

    def withdraw(self, request: Request) -> None:
        """Take a request back if no server has it; otherwise its answer is awaited all the same."""
        if request.open and not (request.in_flight or request.maybe):
            self.close(request)
            self._tidy()

    def close(self, request: Request) -> None:
        """Take a request out of everything that waits."""
        del self.open[request.serial]
        request.open = False
        if request.in_flight:
            request.in_flight = False
            self.in_flight -= 1
        if request.serial == self._oldest:
            self._oldest += 1

    def _tidy(self) -> None:
        """Forget what was given up before it was sent: without a server nothing else would."""
        if len(self.unsent) > 2 * len(self.open) + TIDY_SLACK:
            self.unsent = deque(request for request in self.unsent if request.open)

    def put_first(self, count: int = 1) -> None:
        """Send the `count` requests asked last before all others."""
        self.unsent.rotate(count)

    def fill(self, out: list[bytes], revision: int, now: int) -> None:
        """Append to `out` what the window allows to send at `now`.

        Reads that must not go back in time ask for `revision` at least.
        """
        if self.next_round:
            self._read_in_rounds()
        unsent = self.unsent
        room = 0 if self._is_held or (self._long and self._is_heavy()) else WINDOW - self.in_flight
        floor = 0  # the same for all that leave together
        # A ping may exceed the window: it finds out why that does not move.
        while unsent and (room > 0 or unsent[0].op == ops.PING):
            request = unsent.popleft()
            if not request.open:
                continue
            try:
                if request.consistency == MUTATION:
                    floor = floor or self._floor()
                    body: bytes = pack([request.op, request.serial, floor, *request.args])
                else:
                    level = request.consistency
                    least = 0 if level == ops.STALE else revision
                    body = pack([request.op, request.serial, level, least, *request.args])
            except Exception as error:  # noqa: BLE001 - an object of the user's may raise any
                self._refuse(request, codes.BAD_ARGUMENTS, f"no argument of that kind: {error}")
                continue
            size = len(body)
            if size > FRAME_BYTES_MAX:
                self._refuse(request, codes.TOO_LARGE, f"a request of {size} bytes")
                continue
            request.in_flight = True
            if request.sends == 0 or request.consistency != MUTATION:
                # The answer to a copy of a mutation may be that of the first one, and proves no
                # more than that this session lived when the first one came.
                request.sent_at = now
            request.sends += 1
            self.in_flight += 1
            room -= 1
            if size < SHORT_BYTES:
                out.append(HEADS[size] + body)
                continue
            out.append(head_of(size) + body)
            if size >= LONG_BYTES:
                self._count_long(request, size, now)
                room = 0 if self._is_heavy() else room

    def _begin_round(self, consistency: int) -> None:
        """Note the reads on the wire, but no stricter ones: those may wait for a quorum."""
        self._round = [
            request
            for request in self.open.values()
            if request.in_flight and _is_plain_read(request) and request.consistency >= consistency
        ]

    def _read_in_rounds(self) -> None:
        """Keep reads back until those on the wire are through; then line them up, oldest first.

        Else those who come back for more are always first, and the server never has room: its
        answers, and that to a ping, would prove the lease only for long ago.
        """
        self.next_round += [request for request in self.unsent if _is_plain_read(request)]
        self.unsent = deque(request for request in self.unsent if not _is_plain_read(request))
        if not any(request.in_flight for request in self._round):
            self.unsent += sorted(self.next_round, key=lambda request: request.serial)
            self.next_round, self._round = [], []

    def _count_long(self, request: Request, size: int, now: int) -> None:
        self._long.append((request, size))
        self._long_bytes += size
        if now >= self._shrunk_until:
            self._long_bytes_max = WINDOW_BYTES

    def _is_heavy(self) -> bool:
        """Tell whether the long requests on the wire fill the window."""
        while self._long and not self._long[0][0].in_flight:
            size = self._long.popleft()[1]
            self._long_bytes -= size
            self._long_bytes_max = min(self._long_bytes_max + size // SHRINK, WINDOW_BYTES)
        return self._long_bytes >= self._long_bytes_max

    def shrink_window(self, now: int) -> None:
        """Keep fewer long requests on the wire: a server has ended the connection for want of room.

        Many clients that came back with a full window would keep it busy with what it throws away.
        """
        self._long_bytes_max = max(self._long_bytes_max // SHRINK, LONG_BYTES)
        self._shrunk_until = now + SHRUNK_MS

    def go_on(self, _code: int = 0, _revision: int = 0, _value: object = None) -> None:
        """Send what `requeue` has held back: the lease is seen to. Can hear a ping's answer."""
        self._is_held = False

    def _refuse(self, request: Request, code: int, text: str) -> None:
        """Have `wake` end what no server could take: else who asks again keeps `fill` for ever."""
        self._unfit.append((request, code, text))
        self.due = 0

    def _floor(self) -> int:
        """Return the lowest serial of a mutation that has no answer yet; there is one."""
        oldest = self.open.get(self._oldest)
        if oldest is None or oldest.consistency != MUTATION:
            # The next ones first: a walk through `open` crosses the places of all that have gone.
            for serial in range(self._oldest + 1, self._oldest + WINDOW):
                request = self.open.get(serial)
                if request is not None and request.consistency == MUTATION:
                    self._oldest = serial
                    return serial
            for request in self.open.values():  # in the order of their serials
                if request.consistency == MUTATION:
                    self._oldest = request.serial
                    break
        return self._oldest

    def retry(self, request: Request, code: int, now: int) -> None:
        """Send a refused request again a little later, and later with each refusal in a row.

        A server that gives long answers a few at a time is sound: while it answers others, a read
        is only left for the next round.
        """
        assert request.in_flight
        request.in_flight = False
        self.in_flight -= 1
        request.maybe = request.maybe or code in codes.MAYBE
        closed = self._serial - len(self.open)
        if closed != self._closed:
            self._closed, self._got_on_at = closed, now
        is_sound = code == codes.OVERLOADED and self._got_on_at >= request.sent_at
        if is_sound and _is_plain_read(request):
            if not self.next_round:
                self._begin_round(request.consistency)
            request.refusals = 0
            self.next_round.append(request)
            return
        request.refusals += 1
        wait_ms = min(RETRY_MS_MIN << min(request.refusals, 10), RETRY_MS_MAX)
        heapq.heappush(self._delayed, (now + wait_ms, request.serial, request))
        self.due = min(self.due, now + wait_ms)

    def refused(self) -> None:
        """Note that nothing of what is on the wire was or will be done."""
        for request in self.open.values():
            request.in_flight = False
        self.in_flight = 0

    def requeue(self) -> None:
        """Line everything open up again after the connection; what was on the wire is in doubt.

        If some of that was long, only pings leave until `go_on`: a server that has too much ends
        the connection at a mutation, and the lease would go unproved from one to the next.
        """
        self._is_held = self._is_held or any(request.open for request, _size in self._long)
        self._long.clear()
        self._long_bytes = 0
        self.next_round, self._round = [], []
        self._delayed.clear()
        self.due = 0 if self._unfit else self._next_sweep
        for request in list(self.open.values()):
            if request.bound:
                self.close(request)
            elif request.in_flight:
                request.in_flight = False
                request.maybe = True
            request.refusals = 0
        self.in_flight = 0
        self.unsent = deque(self.open.values())

    def fail_mutations(self, text: str) -> None:
        """End every open mutation: the session that made them is gone."""
        mutations = [each for each in self.open.values() if each.consistency == MUTATION]
        self._end(mutations, codes.SESSION_EXPIRED, text)

    def fail_all(self, code: int, text: str) -> None:
        """End every open request: nobody will connect again."""
        self.requeue()
        self._end(list(self.open.values()), code, text)

    def _end(self, requests: list[Request], code: int, text: str | None) -> None:
        """Answer with `code`, or OUTCOME_UNKNOWN where a server may have done it."""
        for request in requests:
            if not request.open:
                continue  # withdrawn by one who was called back
            unknown = request.consistency == MUTATION and (request.maybe or request.in_flight)
            done = request.done
            if request.insistent and code == codes.TIMED_OUT:
                unknown, request.done, request.deadline = True, ignore, NEVER
            else:
                self.close(request)
            try:
                done(codes.OUTCOME_UNKNOWN if unknown else code, 0, text)
            except BaseException as error:  # noqa: BLE001 - the user's; all others must hear too
                self.on_error(done, error)

    def wake(self, now: int) -> None:
        """Line up what is to be tried again; give up what is past its deadline, or unfit."""
        unfit, self._unfit = self._unfit, []
        for request, code, text in unfit:
            self._end([request], code, text)
        while self._delayed and self._delayed[0][0] <= now:
            self.unsent.append(heapq.heappop(self._delayed)[2])
            if self.unsent[-1].op == ops.PING:  # all others may be waiting for its answer
                self.put_first()
        if now >= self._next_sweep:
            self._sweep(now)
        self.due = min(self._next_sweep, self._delayed[0][0] if self._delayed else NEVER)

    def _sweep(self, now: int) -> None:
        late = [request for request in self.open.values() if request.deadline <= now]
        self._end(late, codes.TIMED_OUT, None)
        self._tidy()
        first = min((r.deadline for r in self.open.values()), default=NEVER)
        self._next_sweep = max(first, now + len(self.open) // SWEPT_PER_MS)
