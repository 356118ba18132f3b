"""The events of one watch, as an asynchronous iterator or as calls of a listener."""

from __future__ import annotations

import weakref
from collections.abc import Callable
from types import TracebackType
from typing import Self

from coordsvc_client import listeners
from coordsvc_client.chroot import Chroot
from coordsvc_client.errors import BadRequest, Closed
from coordsvc_client.inbox import Caller, Inbox, tell
from coordsvc_client.interruption import Interruption
from coordsvc_client.link import Link
from coordsvc_client.model import Event


class WatchStream:
    """Events in the order of their revisions, without a gap; `aclose` or garbage ends it.

    It survives the loss of servers and of the session. Where the history does not reach back (nor,
    with a `since` from another cluster, so far ahead), or the consumer was too slow, an event of
    kind `resync` stands for what is missing.
    """

    def __init__(
        self,
        link: Link,
        chroot: Chroot,
        path: str,
        *,
        mode: int,
        stopping: list[Interruption],
        since: int = 0,
        data: bool = True,
    ) -> None:
        self._inbox = Inbox(link, chroot, path, mode, stopping)
        self._inbox.with_data = data
        self._closed = self._has_listener = False
        self._inbox.start(since=since, resync=False)
        self._finalizer = weakref.finalize(self, self._inbox.discard)
        self._finalizer.atexit = False

    def __aiter__(self) -> WatchStream:
        """Return the stream itself."""
        return self

    async def __anext__(self) -> Event:
        """Return the next event; wait for it as long as it takes."""
        inbox = self._inbox
        while True:
            if inbox.events and inbox.is_cancellation_due():
                await inbox.let_cancellation_pass()
            if inbox.events:
                return inbox.events.popleft()
            if self._closed:
                raise StopAsyncIteration
            arrived = inbox.expect()
            try:
                await arrived
            finally:
                inbox.waiting.remove(arrived)

    def batches(self, most: int) -> Batches:
        """Return this stream as lists of up to `most` events; for the blocking client.

        A task under a lock iterates the stream itself, to be cancelled between any two events.
        """
        return Batches(self, self._inbox, most)

    async def each(self, listener: Callable[[Event], object]) -> None:
        """Do what `async for event in self: listener(event)` does, without a task's turn for each.

        The listener is called as the event is read from the connection: mostly outside the
        caller's task and its context variables, and it must not block. What it raises is raised
        here, and later events wait in the stream. As in such a loop, a cancellation takes effect
        when no more events wait, that for a lock whose lease is over before the next event; from
        then on the listener is not called.

        Raises:
            BadRequest: the listener has returned a coroutine, or the stream has one already.
            CoordError: the watch cannot go on.

        """
        if self._has_listener:
            raise BadRequest("a stream has one listener at a time", path=self._inbox.path)
        self._has_listener = True
        try:
            await self._tell_all(listener)
        finally:
            self._has_listener = False

    async def _tell_all(self, listener: Callable[[Event], object]) -> None:
        inbox = self._inbox
        while not self._closed:
            if inbox.events:
                if inbox.is_cancellation_due():
                    await inbox.let_cancellation_pass()
                else:
                    tell(listener, inbox.events.popleft())
                continue
            caller = inbox.caller = Caller(listener, inbox.expect())
            try:
                await caller.woken
            except BaseException:
                if caller.error is not None:  # the cancellation goes first
                    listeners.report(listener, caller.error)
                raise
            finally:
                inbox.caller = None
                inbox.waiting.remove(caller.woken)
            if caller.error is not None:
                raise caller.error

    @property
    def has_overflowed(self) -> bool:
        """Whether the consumer was too slow, so that a `resync` follows the events that wait."""
        return self._inbox.watch is None and self._inbox.fault is None and not self._closed

    def pending(self) -> int:
        """Return how many events are here already; 1 if only the error that ended the watch is.

        Who polls with this, and never waits for an event, misses neither a `resync` nor the end.
        """
        inbox = self._inbox
        if inbox.events or self._closed:
            return len(inbox.events)
        if inbox.fault is not None:
            return 1
        inbox.resume()
        return 0

    async def __aenter__(self) -> Self:
        """Wait until a server has taken the watch up: no change after that is missed."""
        await self._inbox.settled.wait()
        if self._inbox.fault is not None:
            raise self._inbox.fault
        return self

    async def __aexit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        """End the watch."""
        await self.aclose()

    async def aclose(self) -> None:
        """End the watch; whoever iterates sees the end."""
        self._closed = True
        self._finalizer.detach()
        self._inbox.stop()
        self._inbox.events.clear()
        self._inbox.settled.set()
        self._inbox.wake()

    def client_closed(self) -> None:
        """Note that the client is closed: whoever iterates gets `Closed`."""
        self._inbox.end(Closed("the client has been closed"))


class Batches:
    """Each next event of a stream, with those that wait behind it.

    Not a generator: from Python 3.13 on, one whose closing is given up unwinds in that thread.
    """

    def __init__(self, stream: WatchStream, inbox: Inbox, most: int) -> None:
        self._stream = stream
        self._waiting = inbox.events
        self._most = most

    def __aiter__(self) -> Batches:
        """Return the iterator itself."""
        return self

    async def __anext__(self) -> list[Event]:
        """Return at least one event. Who takes them asks `Precedence.due` before each."""
        first = await anext(self._stream)
        more = min(len(self._waiting), self._most - 1)
        return [first, *(self._waiting.popleft() for _ in range(more))]

    async def aclose(self) -> None:
        """End the watch."""
        await self._stream.aclose()
