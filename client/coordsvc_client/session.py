"""A connected client: its session, its state, and asking for anything at all."""

from __future__ import annotations

import asyncio
import contextlib
import weakref
from collections.abc import AsyncGenerator, Callable, Sequence
from functools import partial
from typing import Final, TypeAlias

from coordsvc_client.bodies import Bodies
from coordsvc_client.chroot import Chroot
from coordsvc_client.endpoints import Address
from coordsvc_client.errors import BadRequest, Closed, CoordError, Unavailable, error_for
from coordsvc_client.link import Answer, Link
from coordsvc_client.listeners import call
from coordsvc_client.model import CONSISTENCIES, Consistency, Guard, Seconds, ms_of
from coordsvc_client.requests import Done
from coordsvc_client.standing import State
from coordsvc_client.stream import WatchStream
from coordsvc_client.timeouts import within
from coordsvc_client.wire import codes, ops

CLOSE_MS: Final = 2_000
"""How long closing waits for the bodies of locks to end, and then for the session's end."""

_LATE: Final = (codes.TIMED_OUT, codes.OUTCOME_UNKNOWN)

StateListener: TypeAlias = Callable[[State], None]


class SessionClient:
    """A connected client. All methods belong to the event loop it was made in.

    `timeout` bounds each call, in seconds; within it everything is tried again that may be.
    """

    def __init__(self, link: Link, *, chroot: str = "", timeout: Seconds = 10.0) -> None:
        self.link = link
        """The connection; for recipes and load generators."""
        self.chroot: Chroot = Chroot(chroot)
        self.timeout_ms: int = ms_of(timeout)
        self._conversation = link.conversation
        self.loop: asyncio.AbstractEventLoop = asyncio.get_running_loop()
        """The event loop that this client belongs to."""
        self._listeners: list[StateListener] = []
        self._streams: weakref.WeakSet[WatchStream] = weakref.WeakSet()
        self._state_queues: dict[asyncio.Queue[State | None], None] = {}
        """Not among the listeners: thousands come and go at once, and a list is searched."""
        self._closed = self._aborted = False
        self._closing: asyncio.Task[None] | None = None
        self._ending: Answer | None = None
        self.bodies: Bodies = Bodies()
        """What still runs under locks that are lost; for recipes."""

    # The session.

    @property
    def state(self) -> State:
        """How far the session can be relied on."""
        return self._conversation.state

    @property
    def session(self) -> int:
        """The number of the session; 0 while there is none, -1 for a client that only reads."""
        return self._conversation.session

    @property
    def revision(self) -> int:
        """The newest revision this client has seen."""
        return self._conversation.revision

    @property
    def servers(self) -> tuple[str, ...]:
        """Where the members of the cluster are, as the server last said (`host:port` each)."""
        return self._conversation.cluster.servers

    @property
    def address(self) -> Address | None:
        """The server this client is connected to."""
        return self.link.address

    @property
    def is_closed(self) -> bool:
        """Whether `close` was called."""
        return self._closed

    def check_loop(self) -> None:
        """Raise `RuntimeError` in another event loop: nothing would wake who waits there."""
        if asyncio.get_running_loop() is not self.loop:
            raise RuntimeError("this client belongs to another event loop: connect in this one")

    def lease_left(self) -> float:
        """Return for how many seconds the session is certainly alive from now on."""
        left = self._conversation.lease.end() - self.link.clock()
        return max(left, 0) / 1000

    def on_state(self, listener: StateListener) -> StateListener:
        """Call `listener` with each new state; usable as a decorator."""
        self._listeners.append(listener)
        return listener

    def forget_state(self, listener: StateListener) -> None:
        """Call `listener` no more."""
        with contextlib.suppress(ValueError):
            self._listeners.remove(listener)

    async def states(self) -> AsyncGenerator[State, None]:
        """Yield the present state and each one that follows, until the client is closed."""
        queue: asyncio.Queue[State | None] = asyncio.Queue()
        queue.put_nowait(self.state)
        self._state_queues[queue] = None
        try:
            while not self._closed and (state := await queue.get()) is not None:
                yield state
        finally:
            del self._state_queues[queue]

    def state_changed(self, state: State) -> None:
        """Pass a new state on to the listeners."""
        for queue in self._state_queues:
            queue.put_nowait(state)
        for listener in list(self._listeners):
            call(listener, state)

    async def ready(self, *, timeout: Seconds | None = None) -> None:
        """Wait until there is a server and, if wanted, a session.

        Raises:
            Unavailable: not within the timeout.
            Closed: the client was closed, before or meanwhile.

        """
        limit_s = self._timeout_ms(timeout) / 1000
        try:
            async with contextlib.aclosing(self.states()) as states, within(limit_s):
                async for state in states:
                    if state is State.CONNECTED:
                        return
        except TimeoutError:
            text = f"no server has let this client in; {self.link.fault or 'none has answered'}"
            raise Unavailable(text, code=codes.TIMED_OUT) from None
        raise Closed("the client has been closed")

    async def close(self) -> None:
        """End the session, so that its locks and ephemerals go at once, and the connection.

        The bodies of its locks are cancelled, and have two seconds to end before others get them.
        Whoever calls this meanwhile waits too. A body that calls it is cancelled only afterwards:
        it gives its lock back as with `release`, whatever tasks it still has.
        """
        if self._closing is not None and self._closing.done():
            return
        self.check_loop()
        closer = asyncio.current_task()
        assert closer is not None, "a coroutine runs in a task"
        with self.bodies.closing(closer):
            closing = self._begin_to_close()
            try:
                await asyncio.wait([closing])
            except asyncio.CancelledError:
                # While a body ends it may be that which cancels its child: then closing goes on.
                if len(self.bodies.closers) == 1 and not self.bodies.are_awaited:
                    _ = self._ask_to_end()  # a cancelled scope of anyio leaves no time at all
                    self.link.flush()
                    await self.abort()
                raise
        if not closing.cancelled():  # else it was aborted
            closing.result()

    async def abort(self) -> None:
        """Close without waiting for bodies or a server; the session may be left to expire."""
        self.check_loop()
        closing = self._begin_to_close()
        self._aborted = True
        closing.cancel()
        try:
            await asyncio.wait([closing])
        finally:
            await self._disconnect()  # who is cancelled here does not wait for the task to do it

    def _begin_to_close(self) -> asyncio.Task[None]:
        """Return the task that closes: one of its own, since a caller's may be part of a body."""
        if self._closing is None:
            self._closed = True
            steps = self._close()
            steps.send(None)  # or a cancellation before its first step would skip all of it
            # Past the loop's factory: those of tracers await the coroutine, which has begun.
            self._closing = asyncio.Task(steps, loop=self.loop, name="coordsvc-close")
            for stream in list(self._streams):
                stream.client_closed()
            for queue in self._state_queues:
                queue.put_nowait(None)
            self._conversation.claims.lose_session()  # before others can have its locks
        return self._closing

    async def _close(self) -> None:
        """Give way only to `abort`: a program that cancels all tasks wants its locks given back."""
        until = self.loop.time() + CLOSE_MS / 1000
        try:
            while True:
                try:
                    await asyncio.sleep(0)  # up to here before there is a task
                    return await self._end_session(until)
                except asyncio.CancelledError:
                    if self._aborted:
                        raise
                    if self._do_what_is_due(until):
                        return None
        finally:
            await self._disconnect()

    async def _end_session(self, until: float) -> None:
        await asyncio.sleep(0)  # an eager task begins before the bodies have been told
        if self.session > 0:
            await self.bodies.wait(until - self.loop.time())
            await asyncio.wait([self._ask_to_end()])

    def _do_what_is_due(self, until: float) -> bool:
        """Get on without waiting, as each turn may bring a cancellation; True: all is done."""
        assert self._closing is not None
        while self._closing.uncancel():  # or no timeout would be taken for one
            pass
        is_due = not self.bodies.are_awaited or self.loop.time() >= until
        return is_due and self._ask_to_end().done()

    def _ask_to_end(self) -> Answer:
        """Ask for the end of the session, unless that was done or there is none."""
        if self._ending is None:
            self._ending = self.loop.create_future()
            done = partial(self.link.settle, self._ending)
            if self.session > 0:
                limit_ms = min(self.timeout_ms, ms_of(self.lease_left()), CLOSE_MS)
                self.submit(ops.CLOSE, (), done, timeout_ms=limit_ms)
            else:
                done(codes.OK, 0, None)
        return self._ending

    async def _disconnect(self) -> None:
        """Drop the connection; tell everybody who still waits that the client is closed."""
        try:
            await self.link.close()
        finally:
            self._conversation.claims.lose_session()
            self._conversation.requests.fail_all(codes.STOPPING, "the client has been closed")

    # Requests.

    def submit(
        self,
        op: int,
        args: tuple[object, ...],
        done: Done,
        *,
        consistency: int | None = None,
        timeout_ms: int | None = None,
    ) -> None:
        """Ask without a future: `done(code, revision, value)` is called once, from the loop.

        Paths are the cluster's own, without regard to a chroot. For load generators.
        Nothing in `args` may change until then. What `done` raises goes to the loop's handler.
        """
        within_ms = self.timeout_ms if timeout_ms is None else timeout_ms
        self.link.submit(op, args, done, consistency, within_ms)

    async def request(
        self,
        op: int,
        args: tuple[object, ...],
        *,
        path: str | None = None,
        consistency: Consistency | None = None,
        timeout: Seconds | None = None,
        given_up: Callable[[object], object] | None = None,
    ) -> tuple[int, object]:
        """Ask; return revision and value. Paths in `args` are the cluster's own.

        With `given_up` the request goes on if the caller is cancelled, and that is called with
        the value if it succeeds. No task waits for it, which could be cancelled too.

        Raises:
            CoordError: the answer is not OK; `path` is what the error is said to be about.

        """
        if self._closed:
            raise Closed("the client has been closed", path=path)
        requests = self._conversation.requests
        if requests.is_full:
            raise Unavailable("too many requests are waiting", code=codes.OVERLOADED, path=path)
        level = CONSISTENCIES.get(consistency or "linearizable")
        if op in ops.WRITES:
            if self._conversation.session == ops.NO_SESSION:
                raise BadRequest("a client without a session only reads", path=path)
        elif level is None:
            raise BadRequest(f"consistency is one of {', '.join(CONSISTENCIES)}", path=path)
        answer: Answer = self.loop.create_future()
        done = partial(self.link.settle, answer)
        request = self.link.submit(op, args, done, level, self._timeout_ms(timeout))
        try:
            code, revision, value = await (answer if given_up is None else asyncio.shield(answer))
        except (asyncio.CancelledError, RuntimeError):  # the latter in another event loop
            if given_up is None:
                requests.withdraw(request)
            else:
                answer.add_done_callback(partial(_pass_on, given_up))
            raise
        if code != codes.OK:
            raise self._error(op, code, value, path=path, timeout=timeout)
        return revision, value

    def _error(
        self, op: int, code: int, text: object, *, path: str | None, timeout: Seconds | None
    ) -> CoordError:
        """Return the error that an answer stands for, with what this client can add to it."""
        if code == codes.STOPPING and self._closed:
            return Closed("the client has been closed", path=path)
        if code == codes.NO_NODE and op in (ops.CREATE, ops.PUT):
            text = "its parent is not there; parents=True creates it too"
        elif code in _LATE and text is None:
            text = self.link.with_fault(f"no answer within {self._timeout_ms(timeout) / 1000:g} s")
        return error_for(code, text, path=path)

    def _timeout_ms(self, timeout: Seconds | None) -> int:
        return self.timeout_ms if timeout is None else ms_of(timeout)

    def _guards(self, guard: Guard) -> list[object]:
        if guard is None:
            return []
        fences = guard if isinstance(guard, Sequence) else [guard]
        return [[self.chroot.inner(fence.path), fence.token] for fence in fences]


def _pass_on(given_up: Callable[[object], object], answer: Answer) -> None:
    code, _, value = answer.result()
    if code == codes.OK:
        given_up(value)
