"""The asyncio driver of a conversation: send, receive, keep its time, and stay connected.

A connection that is in use needs no task: it outlives a program's cancelling them all, as
`asyncio.run` does at its end, and locks can still be given back over it.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import Final, TypeAlias

from coordsvc_client.clock import clock_ms
from coordsvc_client.connection import Connection, Owner
from coordsvc_client.conversation import Conversation
from coordsvc_client.endpoints import Address, Endpoints
from coordsvc_client.lease import WAKE_MS_MAX
from coordsvc_client.listeners import call, report
from coordsvc_client.requests import MUTATION, WINDOW, Done, Request
from coordsvc_client.route import CONNECT_S, Route
from coordsvc_client.standing import State
from coordsvc_client.tcp import Dial
from coordsvc_client.wire import ops

READS_AHEAD: Final = 32
"""When answers wake more tasks, the next reads of so many leave before the others run: else server
and client take turns at being idle. Mutations gain more by sharing a sync."""

Answer: TypeAlias = "asyncio.Future[tuple[int, int, object]]"
"""Code, revision and value, to be awaited."""

log: logging.Logger = logging.getLogger("coordsvc_client")


class Link(Owner):
    """Keeps one conversation connected until it is closed."""

    __slots__ = (
        "_closed", "_connecting", "_endpoints", "_flush_due", "_known_servers", "_loop",
        "_prefer_leader", "_route", "_timer", "_timer_at", "_woken", "clock", "connection",
        "conversation",
    )  # fmt: skip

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
        self.clock: Callable[[], int] = clock
        self.connection: Connection | None = None
        """The one in use."""
        self._endpoints = endpoints
        self._route = Route(self, conversation, endpoints, dial=dial, connect_s_max=connect_s_max)
        self._prefer_leader = prefer_leader
        self._loop = asyncio.get_running_loop()
        conversation.requests.on_error = _report_soon
        conversation.cluster.warn = log.warning
        self._closed = False
        self._flush_due = False
        self._woken = 0  # tasks, since bytes came last
        self._timer: asyncio.TimerHandle | None = None
        self._timer_at = 0
        self._known_servers: tuple[str, ...] = ()
        self._connecting = self._begin_to_connect()
        self._set_timer()  # which begins again if that is cancelled

    @property
    def address(self) -> Address | None:
        """Where the connection in use goes."""
        return None if self.connection is None else self.connection.address

    @property
    def fault(self) -> str:
        """Why the last attempt to connect, or the last connection, was of no use.

        An address at which nobody listens does not hide that another cluster was met.
        """
        fault, refusal = self._route.fault, self.conversation.cluster.refusal
        return f"{fault}; refused before: {refusal}" if refusal and refusal not in fault else fault

    def with_fault(self, text: str) -> str:
        """Return the text of a timeout, with what keeps this client from the cluster."""
        is_cut_off = self.conversation.state is not State.CONNECTED and self.fault
        return f"{text}; {self.fault}" if is_cut_off else text

    async def close(self) -> None:
        """Drop the connection and make no other."""
        self._closed = True
        self._connecting.cancel()
        tasks = [self._connecting, *self._route.close()]
        self._leave(self.connection)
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

    def receive(self, connection: Connection, data: bytes) -> None:
        """Take bytes of a connection."""
        if connection is not self.connection:
            return
        conversation = self.conversation
        requests, was_due = conversation.requests, self._flush_due
        had_asked = requests.in_flight > 0
        try:
            now = self.clock()
            self._woken = 0
            self._flush_due = True  # so that those who are called back need not ask for it
            conversation.receive_data(data, now)
        except BaseException:  # as of a signal's handler: nobody knows what was delivered
            conversation.watches.cut()
            connection.drop()
            raise
        finally:
            self._flush_due = was_due
        if was_due:
            return
        if self._woken and not requests.unsent:
            self.poke()  # after those who were awaiting what has come
        elif had_asked or requests.open or not conversation.calm_ms or now >= self._timer_at:
            self._send(now)  # not after mere events, which leave nothing to send or to see to

    def lost(self, connection: Connection) -> None:
        """Have a connection left that has ended, or is of no more use."""
        if connection is self.connection:
            self._loop.call_soon(self._leave, connection)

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
            if self.connection is not None:
                self._serve(self.connection, now)
            elif self._connecting.cancelled() and not self._closed:
                self._connecting = self._begin_to_connect()
        finally:  # whatever has happened: the lease goes on to run out
            at = self._timer_at
            if at > conversation.requests.due or not now < at <= now + conversation.calm_ms:
                self._set_timer()

    def _serve(self, connection: Connection, now: int) -> None:
        conversation = self.conversation
        if conversation.farewell is not None:
            self.lost(connection)
        elif not (connection.paused or connection.gone) and connection.transport is not None:
            data = conversation.data_to_send(now)
            if data:
                connection.written += len(data)
                connection.transport.write(data)
        if conversation.draining and conversation.is_idle:
            self._route.quiet.set()
        if conversation.cluster.servers is not self._known_servers:
            self._learn_servers()
        if self._prefer_leader and conversation.cluster.leader != conversation.cluster.node:
            self._route.follow_leader()
        if conversation.silence.is_silent:
            self._route.escape(connection)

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
        if self.connection is not None and self.connection.moves:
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
            connection = await self._route.connect()
            if connection is not None:
                self._use(connection)
                return
            pause_ms = self._endpoints.failed()

    def _use(self, connection: Connection) -> None:
        self.connection = connection
        greeting, connection.greeting = connection.greeting, None
        call(self.conversation.begin, self.clock(), greeting)  # answers may have come already
        self.poke()
        if connection.gone:
            self.lost(connection)

    def _leave(self, connection: Connection | None) -> None:
        """End this connection if it is the one in use, and look for another."""
        if connection is None or connection is not self.connection:
            return
        conversation = self.conversation
        was_welcome, farewell = conversation.welcomed, conversation.farewell
        self.connection = None
        connection.drop()
        self._route.left(connection)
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
        cluster = self.conversation.cluster
        self._known_servers = cluster.servers
        self._endpoints.learn(cluster.servers, is_alone=cluster.is_alone)


def _report_soon(done: Done, error: BaseException) -> None:
    """Wait until all that has come is heard: the program's handler of errors may end it."""
    asyncio.get_running_loop().call_soon(report, done, error)
