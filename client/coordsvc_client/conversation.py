"""The client's side of the native protocol, without I/O: greeting, session, lease, what arrives.

A driver owns the socket and the clock. It calls `begin` when a connection is open, hands over
what arrives with `receive_data`, sends what `data_to_send` returns after every call, calls
`wake` no later than `deadline` says, drops the connection when `farewell` is set, and calls
`end` when the connection is gone. Then it connects again, anywhere, and everything that is
still open goes on: requests keep their serials, so that the cluster does each at most once.
While `silence.is_silent` it greets other servers with what `greet` returns, and goes on with the
first that lets it in.

`now` is integer milliseconds of one clock that also runs while the machine sleeps.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from coordsvc_client.cluster_view import ClusterView, OtherCluster
from coordsvc_client.greeting import HELLO_WAIT_MS, SESSION_ENDERS, Greeting, longer_wait_ms
from coordsvc_client.lease import PINGS_PER_TIMEOUT
from coordsvc_client.requests import MUTATION, Request, ignore
from coordsvc_client.silence import NEVER, SILENCE_MS, Silence
from coordsvc_client.standing import Farewell, Standing, State
from coordsvc_client.watching import WatchTable
from coordsvc_client.wire import codes, ops
from coordsvc_client.wire.framing import (
    ANSWER_BYTES_MAX,
    PROGRESS_BYTES,
    FrameError,
    FrameSplitter,
    decode,
    encode_frame,
)

REFUSALS_MAX: Final = 6
"""A request refused so often in a row on one connection makes the client go elsewhere."""

NO_BYTES: Final = b""
EVENT_FIELDS: Final = 7

PROVING_CODES: Final = frozenset(range(codes.CONDITION_FAILED + 1)) - {
    codes.BAD_PATH,
    codes.BAD_ARGUMENTS,
    codes.TOO_LARGE,
    codes.SESSION_EXPIRED,
}
"""Answers that only the replicated state can give; others a lone server may give by itself."""
RETRIED: Final = codes.RETRYABLE | codes.MAYBE | {codes.SESSION_MOVED}


def _takes_for_the_session(request: Request) -> bool:
    """Tell whether it asks for a lock or an ephemeral node."""
    is_ephemeral = request.op == ops.CREATE and request.args[2:3] == (ops.EPHEMERAL,)
    return is_ephemeral or request.op == ops.ACQUIRE


class Conversation(Standing):
    """One client's talk with a cluster, across connections and sessions."""

    __slots__ = (
        "_connected",
        "_hello_at",
        "_hello_wait_ms",
        "_may_send",
        "_out",
        "_piece_bytes",
        "_splitter",
        "client_name",
        "cluster",
        "credentials",
        "draining",
        "revision",
        "silence",
        "timeout_ms",
        "watches",
    )

    def __init__(
        self,
        *,
        make_password: Callable[[], bytes],
        timeout_ms: int,
        client_name: str = "",
        with_session: bool = True,
        silence_ms: int = SILENCE_MS,
        credentials: bytes = NO_BYTES,
        on_state: Callable[[State], None] | None = None,
    ) -> None:
        super().__init__(make_password, timeout_ms, with_session=with_session, on_state=on_state)
        self.timeout_ms = timeout_ms
        """The session timeout asked for."""
        self.client_name = client_name
        self.credentials = credentials
        """`user:password`, by which access rules know this client; empty without."""
        self.revision: int = 0
        """The newest revision seen. Nothing older will be shown, except to a stale read."""
        self.silence: Silence = Silence(silence_ms)
        self.silence.suit(timeout_ms)
        self.watches: WatchTable = WatchTable(self.requests)
        self.draining: bool = False
        """Send nothing new: the driver wants to change connections at the next quiet moment."""
        self.cluster: ClusterView = ClusterView()
        self._splitter = FrameSplitter(ANSWER_BYTES_MAX)
        self._piece_bytes = 0  # of unfinished frames, since they last counted as progress
        self._out: list[bytes] = []
        self._connected: bool = False
        self._may_send: bool = False
        self._hello_at = -1
        self._hello_wait_ms = HELLO_WAIT_MS

    @property
    def is_idle(self) -> bool:
        """Tell whether nothing is on the wire."""
        return self.requests.in_flight == 0

    # Connections.

    def greet(self, now: int) -> Greeting:
        """Return the first words to a server, sent at `now`."""
        hello = [
            ops.HELLO,
            ops.MAGIC,
            [ops.PROTOCOL_VERSION],
            self.session,
            self._password,
            self.timeout_ms,
            self.revision,
            self.client_name,
            self.credentials,
            self.cluster.name,
            self.cluster.id,
        ]
        return Greeting(encode_frame(hello), session=self.session, at=now)

    def patience_ms(self) -> int:
        """Return how long to wait for the answer to a greeting beside a silent server.

        To open a session takes the whole cluster, and each attempt leaves one behind.
        """
        return self._hello_wait_ms if self.session == 0 else self.silence.limit_ms

    def begin(self, now: int, greeting: Greeting | None = None) -> None:
        """Greet: a connection is open. Or go on with one on which this was done already."""
        assert not self._connected
        assert greeting is None or greeting.session == self.session, "it greets for this session"
        self._connected = True
        self.calm_ms = 0
        if greeting is None:
            greeting = self.greet(now)
            self._out.append(greeting.hello)
        self._hello_at = greeting.at
        self.lease.connection_began(greeting.at)
        self.silence.greeted(greeting.at)
        self.watches.begin()
        self.claims.begin()
        # A mutation behind the greeting that opens a session would be sent again in yet another
        # session if the welcome got lost.
        self._may_send = self.session != 0
        if greeting.data:
            self.receive_data(greeting.data, now)

    def end(self, now: int) -> None:
        """Note that the connection is gone. Open requests wait for the next one."""
        self._connected = self._may_send = self.welcomed = self.draining = False
        self.calm_ms = 0
        self.farewell = None
        self.cluster.node = ""
        self._out.clear()
        self._splitter = FrameSplitter(ANSWER_BYTES_MAX)
        self.silence.ended()
        self.watches.end()
        self.claims.end()
        self.requests.requeue()
        self.update_state(now)

    def data_to_send(self, now: int) -> bytes:
        """Return the bytes to send now; requests count as sent at `now`."""
        requests = self.requests
        if (requests.unsent or requests.next_round) and self._may_send and not self.draining:
            requests.fill(self._out, self.revision, now)
        if not self._out:
            return NO_BYTES
        if requests.in_flight:
            self.silence.asked(now)
        data = NO_BYTES.join(self._out)
        self._out.clear()
        return data

    # What arrives.

    def receive_data(self, data: bytes, now: int) -> None:
        """Take bytes from the server; call back for every answer and event in them."""
        self.claims.now = now
        try:
            bodies = self._splitter.split(data)
            if not bodies:
                self._receive_piece(len(data), now)
            for body in bodies:
                self._receive_frame(decode(body), now)
        except FrameError as error:
            self.farewell = Farewell(codes.BAD_FRAME, f"the server broke the protocol: {error}")
            self.calm_ms = 0
        if self._session_end:
            self._lose_session(self._session_end)
        self.silence.heard(now, waiting=self.requests.in_flight > 0)
        self.update_state(now)

    def _receive_piece(self, size: int, now: int) -> None:
        """Wait for a long answer, behind which the one to a ping is; not if it only trickles."""
        self._piece_bytes += size
        if self._piece_bytes >= PROGRESS_BYTES:
            self._piece_bytes = 0
            self.lease.moved(now)

    def _receive_frame(self, messages: object, now: int) -> None:
        if type(messages) is not list:
            raise FrameError("a frame that is no array")
        for message in messages:
            if self.farewell is not None:
                break
            if type(message) is not list:
                raise FrameError("a message that is no array")
            if len(message) == 4:  # a reply, nearly always: to match it would double its cost
                serial, code, revision, value = message
                if type(serial) is type(code) is type(revision) is int and serial > 0:
                    self._receive_reply(serial, code, revision, value, now)
                    continue
            if not self._receive_event(message):
                self._receive(message, now)

    def _receive_event(self, message: list[object]) -> bool:
        """Hand on an event; False if this is none. They come too often to be matched, too."""
        if len(message) < EVENT_FIELDS or message[0] != ops.EVENT:
            return False
        watch_id, kind, path, revision = message[1], message[2], message[3], message[4]
        if type(watch_id) is type(kind) is type(revision) is int and type(path) is str:
            self._see(revision)
            self.watches.receive_event(watch_id, (kind, path, revision), message[5], message[6])
            return True
        return False

    def _receive(self, message: list[object], now: int) -> None:
        self.calm_ms = 0  # whatever this is, the driver is to look at everything again
        match message:
            case [int(serial), int(code), int(revision), value, *_] if serial > 0:
                self._receive_reply(serial, code, revision, value, now)
            case [ops.WATCH_LOST, int(watch_id), int(code), int(revision), *_]:
                self._see(revision)
                self.watches.receive_lost(watch_id, code)
            case [ops.LOCK_EVENT, str(path), int(request), int(state), int(token), int(at), *_]:
                self._see(at)
                self.claims.receive_event((path, request), state, token)
            case [ops.LEADER, str(node), str(address), int(), *rest]:
                self.cluster.receive_news(node, address, rest)
            case [ops.GOODBYE, int(code), str(text), *_]:
                self._receive_goodbye(code, text, now)
            case [ops.WELCOME, int(session), bytes(password), int(timeout_ms), *rest]:
                self._receive_welcome((session, password, timeout_ms), rest, now)
            case [ops.TAKING, *_]:
                self.lease.moved(now)
            case [int(kind), *_] if kind < ops.TAKING:
                pass  # what a later server may say to those who understand it
            case _:
                raise FrameError("a message of no known shape")

    def _see(self, revision: int) -> None:
        """Show nothing older from now on, whatever showed this."""
        if revision > self.revision:  # noqa: PLR1730 - a call of max takes five times as long
            self.revision = revision

    def _receive_reply(
        self, serial: int, code: int, revision: int, value: object, now: int
    ) -> None:
        request = self.requests.open.get(serial)
        if request is None or not request.in_flight:
            return  # given up meanwhile
        if revision > self.watches.shown and request.op != ops.WATCH:
            self.watches.shown = revision
        if revision > self.revision:  # noqa: PLR1730 - as in _see
            self.revision = revision
        if code in PROVING_CODES:
            if request.consistency <= ops.LINEARIZABLE:
                self.lease.prove(request.sent_at)
        elif code == codes.SESSION_EXPIRED:
            self._note_session_expired()
            if request.consistency != MUTATION:
                return
            code, revision = codes.OUTCOME_UNKNOWN if request.maybe else code, 0
        elif code in RETRIED:
            self._retry(request, code, now)
            return
        elif code == codes.DISK_FULL and request.maybe and _takes_for_the_session(request):
            # An earlier copy may have got what nobody would give back if that were not found out;
            # what the server remembers of it is answered when there is room again.
            self.requests.retry(request, code, now)  # here: all servers have the alarm
            return
        elif code == codes.DISK_FULL and request.maybe:
            code = codes.OUTCOME_UNKNOWN  # this copy was refused; an earlier one may get through
        self.requests.close(request)
        try:
            request.done(code, revision, value)
        except BaseException as error:  # noqa: BLE001 - the user's; what follows must be heard too
            self.requests.on_error(request.done, error)

    def _note_session_expired(self) -> None:
        if self.session != ops.NO_SESSION:  # which has tried to write, and stays a reader
            self._session_end = codes.SESSION_EXPIRED

    def _retry(self, request: Request, code: int, now: int) -> None:
        """Ask again a little later, or elsewhere if this server keeps on refusing."""
        self.requests.retry(request, code, now)
        if code == codes.OVERLOADED and request.op == ops.WATCH:
            return  # the pasts of watches are told a few at a time, by any server
        if code in (codes.STOPPING, codes.SESSION_MOVED) or request.refusals >= REFUSALS_MAX:
            self.farewell = Farewell(code, "this server cannot serve at present")

    def _receive_welcome(self, mine: tuple[int, bytes, int], rest: list[object], now: int) -> None:
        try:
            revision = self.cluster.receive_welcome(rest)
        except OtherCluster as error:
            self.farewell = Farewell(codes.BAD_ARGUMENTS, str(error))
            return
        if self.session == 0:
            # Opening a session is a write, so the lease is proved; re-attaching proves nothing.
            self.lease.prove(self._hello_at)
        if self.session != ops.NO_SESSION:
            self.session, self._password, self.lease.timeout_ms = mine
            self.silence.suit(self.lease.timeout_ms)
        self.welcomed = self._may_send = True
        self._hello_wait_ms = HELLO_WAIT_MS
        self.calm_ms = 0
        self._see(revision)
        if self.lease.proved_at != self._hello_at:
            self._ping(now)
        else:
            self.requests.go_on()

    def _receive_goodbye(self, code: int, text: str, now: int) -> None:
        self.farewell = Farewell(code, text)
        if not self.welcomed:
            self.requests.refused()
            self.cluster.receive_refusal(code, text)
        elif code == codes.OVERLOADED:
            self.requests.shrink_window(now)
        if code in SESSION_ENDERS:
            self._session_end = code

    # Time.

    def deadline(self) -> int:
        """Return when to call `wake` at the latest."""
        due = self.requests.due
        if self._connected and not self.welcomed:
            due = min(due, self._hello_at + self._hello_wait_ms)
        elif self.welcomed:
            due = min(due, self.lease.ping_due(), self.lease.doubt_due() or NEVER)
        if self._connected:
            due = min(due, self.silence.due())
        if self.session > 0 and self.state is not State.LOST:
            due = min(due, self.lease.end())
        self.calm_ms = self._calm_ms() if self.welcomed else 0
        return due

    def _calm_ms(self) -> int:
        """Return in how many milliseconds what begins from now on is due at the earliest."""
        return min(self.silence.limit_ms // 2, self.lease.timeout_ms // PINGS_PER_TIMEOUT)

    def wake(self, now: int) -> None:
        """Do what is due: retries, deadlines, pings, doubts of the server, end of the lease."""
        self.requests.wake(now)
        if self.silence.wake(now):
            self._knock()
        if self.welcomed:
            self._watch_over_connection(now)
        elif self._connected and now >= self._hello_at + self._hello_wait_ms:
            if self.session == 0 and self.farewell is None:
                self._hello_wait_ms = longer_wait_ms(self._hello_wait_ms, self.timeout_ms)
            self.farewell = Farewell(codes.TIMED_OUT, "the server did not answer the greeting")
        self.update_state(now)

    def moved(self, now: int) -> None:
        """Note that a large request is still on its way to the server, and gets on."""
        self.silence.moved(now)
        self.lease.moved(now)

    def _watch_over_connection(self, now: int) -> None:
        doubt = self.lease.doubt_due()
        if doubt is not None and now >= doubt:
            self.farewell = Farewell(codes.TIMED_OUT, "the server has fallen silent")
        elif now >= self.lease.ping_due():
            self._ping(now)

    def _knock(self) -> None:
        """Ask what a server answers by itself, to tell one that is gone from one that waits."""
        self.requests.read(ops.PING, (), ignore, consistency=ops.STALE).bound = True
        self.requests.put_first()
