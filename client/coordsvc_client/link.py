"""The asyncio driver of a conversation: connect, stay connected, follow the leader.

While the server is silent others are greeted beside it; the first that lets us in takes over.
A connection that is in use needs no task: it outlives a program's cancelling them all, as
`asyncio.run` does at its end, and locks can still be given back over it.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Callable
from typing import Final, TypeAlias, cast

from coordsvc_client.clock import clock_ms
from coordsvc_client.conversation import Conversation
from coordsvc_client.endpoints import Address, Endpoints, parse_address
from coordsvc_client.greeting import Greeting, Verdict
from coordsvc_client.lease import WAKE_MS_MAX
from coordsvc_client.listeners import call
from coordsvc_client.moves import Moves
from coordsvc_client.patience import patience
from coordsvc_client.requests import MUTATION, WINDOW, Done, Request
from coordsvc_client.tcp import Dial
from coordsvc_client.upload import FEW, Upload
from coordsvc_client.wire import ops

CONNECT_S: Final = 1.5
"""For one address: enough for a SYN that got lost once."""
FIRST_CONNECT_S: Final = 0.5
"""The same, without TLS, while others have not been tried: one of them is likely to be there."""
SECURE_CONNECT_S_MAX: Final = 12.0
"""With TLS, once all were tried in vain: to agree on keys with everybody at once takes a server
long, and longer if all of them give up half-way and come again."""
ESCAPE_PAUSE_S: Final = 0.1
"""Between attempts to leave a silent server."""
DRAIN_S: Final = 1.0
"""How long answers are awaited before a move; what is still open then is sent again."""
MOVE_SHARE: Final = 0.1
"""Of the session timeout: no longer is a move awaited by who has lost its connection."""
READS_AHEAD: Final = 32
"""When answers wake more tasks, the next reads of so many leave before the others run: else server
and client take turns at being idle. Mutations gain more by sharing a sync."""

Answer: TypeAlias = "asyncio.Future[tuple[int, int, object]]"
"""Code, revision and value, to be awaited."""

log: logging.Logger = logging.getLogger("coordsvc_client")


class Wire(asyncio.Protocol):
    """One connection: hands over what happens to it, as long as it is the current one."""

    __slots__ = (
        "_link",
        "gone",
        "greeting",
        "judged",
        "paused",
        "transport",
        "upload",
        "written",
    )

    def __init__(self, link: Link) -> None:
        self._link = link
        self.transport: asyncio.Transport | None = None
        self.gone: bool = False
        self.paused: bool = False
        self.greeting: Greeting | None = None
        """Said already, before this connection is taken into use."""
        self.judged: asyncio.Event = asyncio.Event()
        """Set once the greeting has a verdict, or the connection is gone."""
        self.upload: Upload = Upload()
        self.written: int = 0
        """Bytes since the last look at the upload, which costs a system call."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Keep the transport. The link greets when it takes this connection into use."""
        self.transport = cast("asyncio.Transport", transport)  # uvloop's is not one by its class

    def data_received(self, data: bytes) -> None:
        """Hand over bytes; before the connection is in use, they belong to the greeting."""
        if self.greeting is None:
            self._link.receive(self, data)
        elif self.greeting.receive(data) is not None:
            self.judged.set()

    def greet(self, greeting: Greeting) -> None:
        """Send the first words, ahead of being taken into use."""
        assert self.transport is not None
        self.greeting = greeting
        if not self.gone:  # uvloop raises then
            self.transport.write(greeting.hello)

    def pause_writing(self) -> None:
        """Hold back: the socket's buffer is full."""
        self.paused = True

    def resume_writing(self) -> None:
        """Go on."""
        self.paused = False
        self._link.poke()

    def connection_lost(self, exc: Exception | None) -> None:
        """Hand over the end."""
        del exc
        self.gone = True
        self.judged.set()
        self._link.wire_lost(self)

    @property
    def moves(self) -> bool:
        """Whether the server has taken some of what is on its way since this was last asked."""
        if self.transport is None or self.gone or self.upload.left + self.written <= FEW:
            return False
        self.written = 0
        endpoint = self.transport.get_extra_info("socket")
        descriptor = -1 if endpoint is None else endpoint.fileno()
        return self.upload.moves(self.transport.get_write_buffer_size(), descriptor)

    def drop(self) -> None:
        """Close at once; what is unsent is dropped."""
        if self.transport is not None:
            self.transport.abort()


class Link:
    """Keeps one conversation connected until it is closed."""

    __slots__ = (
        "_closed",
        "_connect_s_max",
        "_connecting",
        "_dial",
        "_endpoints",
        "_escape",
        "_flush_due",
        "_known_servers",
        "_loop",
        "_moves",
        "_moving",
        "_next_wire",
        "_prefer_leader",
        "_quiet",
        "_timer",
        "_timer_at",
        "_wire",
        "_woken",
        "address",
        "clock",
        "conversation",
        "fault",
    )

    def __init__(
        self,
        conversation: Conversation,
        endpoints: Endpoints,
        *,
        clock: Callable[[], int] = clock_ms,
        dial: Dial,
        prefer_leader: bool = True,
        connect_s_max: float = CONNECT_S,
    ) -> None:
        self.conversation = conversation
        self.clock = clock
        self.address: Address | None = None
        """Where the current connection goes."""
        self.fault: str = ""
        """Why the last attempt to connect, or the last connection, was of no use."""
        self._endpoints = endpoints
        self._dial = dial
        self._prefer_leader = prefer_leader
        self._connect_s_max = connect_s_max
        self._loop = asyncio.get_running_loop()
        self._wire: Wire | None = None
        self._next_wire: tuple[Wire, Address] | None = None
        self._closed = False
        self._quiet = asyncio.Event()
        self._flush_due = False
        self._woken = 0  # tasks, since bytes came last
        self._timer: asyncio.TimerHandle | None = None
        self._timer_at = 0
        self._moves = Moves()
        self._moving: asyncio.Task[None] | None = None
        self._escape: asyncio.Task[None] | None = None
        self._known_servers: tuple[str, ...] = ()
        self._connecting = self._begin_to_connect()
        self._set_timer()  # which begins again if that is cancelled

    async def close(self) -> None:
        """Drop the connection and make no other."""
        self._closed = True
        if self._next_wire is not None:
            self._next_wire[0].drop()
        tasks = [each for each in (self._connecting, self._moving, self._escape) if each]
        for task in tasks:
            task.cancel()
        self._leave(self._wire)
        if self._timer is not None:
            self._timer.cancel()
            self._timer, self._timer_at = None, 0
        await asyncio.wait(tasks)  # to await each would take our own cancellation for theirs

    def submit(
        self,
        op: int,
        args: tuple[object, ...],
        done: Done,
        consistency: int | None,
        timeout_ms: int,
    ) -> Request:
        """Ask, and have it sent; a read without a `consistency` is linearizable."""
        level = ops.LINEARIZABLE if consistency is None else consistency
        if op in ops.WRITES:
            level = MUTATION
        request = self.conversation.requests.ask(op, args, done, level, self.clock() + timeout_ms)
        if not self._flush_due:  # spares a call for each request that is asked in a callback
            self.poke()
        return request

    def settle(self, answer: Answer, code: int, revision: int, value: object) -> None:
        """Wake the task that awaits `answer`, unless it has given up."""
        if answer.done():
            return
        if self._woken == READS_AHEAD:
            self._loop.call_soon(self._send_reads)
        self._woken += 1
        answer.set_result((code, revision, value))

    def poke(self) -> None:
        """Send what has been asked, at the end of this turn of the loop."""
        if not self._flush_due:
            self._flush_due = True
            self._loop.call_soon(self.flush)

    # What happens to the connection.

    def receive(self, wire: Wire, data: bytes) -> None:
        """Take bytes of a connection."""
        if wire is not self._wire:
            return
        now, conversation = self.clock(), self.conversation
        self._woken = 0
        if self._flush_due:
            conversation.receive_data(data, now)
            return
        self._flush_due = True  # so that those who are called back need not ask for it
        try:
            conversation.receive_data(data, now)
        finally:
            self._flush_due = False
        if self._woken and not conversation.requests.unsent:
            self.poke()  # after those who were awaiting what has come
        else:
            self._send(now)

    def wire_lost(self, wire: Wire) -> None:
        """Have a connection left that has ended, or is of no more use."""
        if wire is self._wire:
            self._loop.call_soon(self._leave, wire)

    def flush(self) -> None:
        """Send what has been asked, now."""
        self._flush_due = False
        self._send(self.clock())

    def _send_reads(self) -> None:
        unsent = self.conversation.requests.unsent  # more than a window keeps the server busy
        if len(unsent) <= WINDOW and all(each.consistency != MUTATION for each in unsent):
            self._send(self.clock())

    def _send(self, now: int) -> None:
        """Send what there is, and see to everything else that may have become due."""
        conversation = self.conversation
        try:
            if self._wire is not None:
                self._serve_wire(self._wire, now)
            elif self._connecting.cancelled() and not self._closed:
                self._connecting = self._begin_to_connect()
        finally:  # whatever a callback of the user's did: the lease goes on to run out
            at = self._timer_at
            if at > conversation.requests.due or not now < at <= now + conversation.calm_ms:
                self._set_timer()

    def _serve_wire(self, wire: Wire, now: int) -> None:
        conversation = self.conversation
        if conversation.farewell is not None:
            self.wire_lost(wire)
        elif not (wire.paused or wire.gone) and wire.transport is not None:
            data = conversation.data_to_send(now)
            if data:
                wire.written += len(data)
                wire.transport.write(data)
        if conversation.draining and conversation.is_idle:
            self._quiet.set()
        if conversation.cluster.servers is not self._known_servers:
            self._learn_servers()
        if self._prefer_leader and conversation.cluster.leader != conversation.cluster.node:
            self._follow_leader()
        if conversation.silence.is_silent and (self._escape is None or self._escape.done()):
            self._escape = self._loop.create_task(self._flee(wire), name="coordsvc-escape")

    def _set_timer(self) -> None:
        if self._closed and not self.conversation.requests.open:
            return  # nobody waits for anything
        now = self.clock()  # callbacks may have taken their time
        due = min(self.conversation.deadline(), now + WAKE_MS_MAX)
        delay_s = max(due - now, 1) / 1000
        if self._timer is not None:
            # Never put off: in a busy loop it would not run at all. After the machine has slept
            # it is late by our clock, though not by the loop's, and is brought forward.
            if now < self._timer_at <= due or self._timer.when() <= self._loop.time() + delay_s:
                return
            self._timer.cancel()
        self._timer_at = due
        self._timer = self._loop.call_later(delay_s, self._wake)

    def _wake(self) -> None:
        self._timer, self._timer_at = None, 0
        now = self.clock()
        if self._wire is not None and self._wire.moves:
            self.conversation.moved(now)
        try:
            self.conversation.wake(now)
        finally:
            self._send(now)

    # Connecting.

    def _begin_to_connect(self, pause_ms: int = 0) -> asyncio.Task[None]:
        return self._loop.create_task(self._keep_trying(pause_ms), name="coordsvc-connect")

    async def _keep_trying(self, pause_ms: int) -> None:
        while True:
            await asyncio.sleep(pause_ms / 1000)
            connected = await self._connect()
            if connected is not None:
                self._use(*connected)
                return
            pause_ms = self._endpoints.failed()

    async def _connect(self) -> tuple[Wire, Address] | None:
        """Return the connection prepared for a move, or a new one, or None if that failed."""
        rounds = self._endpoints.rounds
        least_s = FIRST_CONNECT_S if self._connect_s_max <= CONNECT_S and not rounds else CONNECT_S
        await self._end_move(min(least_s, self.conversation.timeout_ms / 1000 * MOVE_SHARE))
        prepared, self._next_wire = self._next_wire, None
        if prepared is not None:
            wire, session = prepared[0], self.conversation.session
            # Who was greeted may have closed at once, having said that the session is over.
            if wire.greeting.session == session if wire.greeting else not wire.gone:
                return prepared
            wire.drop()
        patience_s = min(least_s * 2 ** min(rounds, 9), self._connect_s_max)
        return await self._open(self._endpoints.next(), patience_s)

    async def _open(
        self, address: Address, patience_s: float = CONNECT_S
    ) -> tuple[Wire, Address] | None:
        wire = Wire(self)
        try:
            async with patience(patience_s):
                await self._dial(lambda: wire, address.host, address.port)
        except (OSError, TimeoutError, ValueError) as error:  # ValueError: no name of a host
            self.fault = f"{address}: {str(error) or 'no answer'}"
            log.debug("cannot connect to %s", self.fault)
            return None
        return wire, address

    def _use(self, wire: Wire, address: Address) -> None:
        self._wire, self.address = wire, address
        greeting, wire.greeting = wire.greeting, None
        call(self.conversation.begin, self.clock(), greeting)  # answers may have come already
        self.poke()
        if wire.gone:
            self.wire_lost(wire)

    def _leave(self, wire: Wire | None) -> None:
        """End this connection if it is the one in use, and look for another."""
        if wire is None or wire is not self._wire:
            return
        conversation = self.conversation
        was_welcome, farewell = conversation.welcomed, conversation.farewell
        self.fault = f"{self.address}: {farewell.text if farewell else 'the connection has ended'}"
        self._moves.served_by(conversation.cluster.node)
        self._wire = self.address = None
        wire.drop()
        self._quiet.set()  # no answer will come
        if self._escape is not None:
            self._escape.cancel()
        call(conversation.end, self.clock())
        self._set_timer()
        if self._closed:
            return
        if farewell is not None:
            log.info("left %s", self.fault)
        if was_welcome:
            self._endpoints.succeeded()
        is_refused = not was_welcome or farewell is not None
        self._connecting = self._begin_to_connect(self._endpoints.failed() if is_refused else 0)

    def _learn_servers(self) -> None:
        self._known_servers = self.conversation.cluster.servers
        self._endpoints.learn(self._known_servers)

    # Following the leader.

    def _follow_leader(self) -> None:
        conversation = self.conversation
        if not conversation.welcomed or not (self._moving is None or self._moving.done()):
            return
        leader, where = conversation.cluster.leader, conversation.cluster.leader_address
        now = self.clock()
        if not self._moves.is_due(leader, where, now):
            return
        self._moves.tried(now)
        try:
            address = parse_address(where)
        except ValueError:
            log.warning("the leader's address is no address: %r", where)
            return
        self._moving = self._loop.create_task(self._move(leader, address), name="coordsvc-move")

    async def _move(self, leader: str, address: Address) -> None:
        """Connect to the leader first; then leave the other server at a quiet moment."""
        left, taken = self._wire, False
        opened = await self._open(address)
        if opened is None:
            return
        try:
            if self._wire is not None:
                self.conversation.draining = True
                self._quiet.clear()
                self.poke()
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(DRAIN_S):
                        await self._quiet.wait()
            if self._next_wire is None:
                self._next_wire, taken = opened, True
                self._moves.moved(leader, self.clock())
        finally:
            if not taken:
                opened[0].drop()
            if left is not None:
                self.wire_lost(left)  # also if cancelled: nothing is sent there any more

    async def _end_move(self, patience_s: float) -> None:
        """Let a move under way finish rather than dial anew: a leader that stops starts many."""
        moving = self._moving
        if moving is None or moving.done():
            return
        if self._next_wire is None:
            with contextlib.suppress(TimeoutError):
                async with patience(patience_s):
                    await asyncio.wait([moving])
        moving.cancel()

    # Leaving a silent server.

    async def _flee(self, left: Wire) -> None:
        """Greet other servers in turn while this one is silent; go to the first that answers."""
        while self._wire is left and self.conversation.silence.is_silent:
            address = None if self.address is None else self._endpoints.other(self.address)
            if address is None:
                return
            found = await self._greeted(address)
            if found is not None and self._wire is left:
                self._switch(found, address)
                self.wire_lost(left)
                return
            await asyncio.sleep(ESCAPE_PAUSE_S)

    async def _greeted(self, address: Address) -> Wire | None:
        """Return a connection on which a server has let us in, while the old one stays silent."""
        opened = await self._open(address)
        if opened is None:
            return None
        wire, taken = opened[0], False
        try:
            greeting = self.conversation.greet(self.clock())
            wire.greet(greeting)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(self.conversation.patience_ms() / 1000):
                    await wire.judged.wait()
            taken = greeting.verdict is Verdict.TAKE and self.conversation.silence.is_silent
        finally:
            if not taken:
                wire.drop()
        return wire if taken else None

    def _switch(self, wire: Wire, address: Address) -> None:
        """Leave the silent server for the one at `address`."""
        log.info("left %s, which has fallen silent, for %s", self.address, address)
        self._moves.shun(self.conversation.cluster.node, str(self.address), self.clock())
        if self._next_wire is not None:
            self._next_wire[0].drop()
        self._next_wire = (wire, address)
