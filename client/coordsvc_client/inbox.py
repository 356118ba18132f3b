"""Where the events of one watch arrive: a bounded queue, or the listener of who waits for them."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from types import CoroutineType
from typing import Final

from coordsvc_client.chroot import Chroot
from coordsvc_client.errors import BadRequest, CoordError, error_for
from coordsvc_client.interruption import Interruption
from coordsvc_client.link import Link
from coordsvc_client.model import Event
from coordsvc_client.precedence import Precedence
from coordsvc_client.records import event_of
from coordsvc_client.watching import Watch

QUEUE_MAX: Final = 10_000
"""Events that wait for their consumer; beyond it they are dropped and the consumer is told."""
QUEUE_BYTES_MAX: Final = 128 * 1024 * 1024
"""Of their data; the same happens beyond it."""


class Caller:
    """A task that waits in `each`, and has its listener called meanwhile."""

    def __init__(self, listener: Callable[[Event], object], woken: asyncio.Future[None]) -> None:
        self.listener = listener
        self.woken = woken
        """Done from the moment that the task is cancelled, or has something to look at."""
        self.error: BaseException | None = None


def tell(listener: Callable[[Event], object], event: Event) -> None:
    """Call a listener.

    Raises:
        BadRequest: it has returned a coroutine, which nobody would run.

    """
    result = listener(event)
    if result is not None and isinstance(result, CoroutineType):
        result.close()
        raise BadRequest("nobody would await this listener: use `async for`", path=event.path)


class Inbox(Precedence):
    """What has arrived and was not yet taken; belongs to the watch, not to its consumer."""

    def __init__(
        self, link: Link, chroot: Chroot, path: str, mode: int, stopping: list[Interruption]
    ) -> None:
        super().__init__(link, stopping)
        self.loop = asyncio.get_running_loop()
        self.chroot = chroot
        self._has_prefix = bool(chroot.prefix)
        self.path = path
        self.mode = mode
        self.with_data = True
        self.events: deque[Event] = deque()
        self._bytes = 0  # of their data, at most: to take an event does not count it off
        self.fault: CoordError | None = None
        self.watch: Watch | None = None
        self.waiting: list[asyncio.Future[None]] = []
        """Of those who wait for something to look at. An `asyncio.Event` would cost each event a
        coroutine more, and before Python 3.12 a system call."""
        self.caller: Caller | None = None
        self.settled = asyncio.Event()
        """Set once a server has taken the watch up, or it has failed or was closed."""

    def start(self, *, since: int, resync: bool) -> None:
        """Set the watch up."""
        self.watch = Watch(
            self.chroot.inner(self.path),
            mode=self.mode,
            since=since,
            with_data=self.with_data,
            deliver=self.deliver,
            fail=self.fail,
        )
        self.watch.resync = resync
        self.watch.on_start = self.settled.set
        self.link.conversation.watches.add(self.watch)
        self.link.poke()

    def stop(self) -> None:
        """Take the watch down."""
        if self.watch is not None:
            self.link.conversation.watches.remove(self.watch)
            self.watch = None
            self.link.poke()

    def end(self, fault: CoordError) -> None:
        """Take no more events. The server is not told: the end of the session must not wait."""
        if self.watch is not None:
            self.link.conversation.watches.forget(self.watch)
        self.watch, self.fault = None, fault
        self.wake()

    def resume(self) -> None:
        """Set the watch up again if it was cut, when all before the cut has been taken."""
        if self.watch is None:
            self.start(since=0, resync=True)

    def discard(self) -> None:
        """Take the watch down; the stream was collected as garbage, in whatever thread."""
        if not self.loop.is_closed():
            self.loop.call_soon_threadsafe(self.stop)

    def deliver(
        self, kind: int, path: str, revision: int, stat: list[int] | None, data: bytes | None
    ) -> None:
        """Take one event from the conversation."""
        if self._has_prefix:
            path = self.chroot.outer(path)
        event = event_of(kind, path, revision, stat, data)
        caller = self.caller
        if caller is None or caller.woken.done() or self.is_cancellation_due():
            self._keep(event)
            return
        try:
            tell(caller.listener, event)
        except BaseException as error:  # noqa: BLE001 - it is the user's, and raised in its task
            caller.error = error
            self.wake()

    def _keep(self, event: Event) -> None:
        if len(self.events) >= QUEUE_MAX or (event.data and self._is_too_much(len(event.data))):
            self.stop()  # the consumer learns of the cut once it has taken what is there
        else:
            self.events.append(event)
            self.wake()

    def _is_too_much(self, more_bytes: int) -> bool:
        self._bytes += more_bytes
        if self._bytes > QUEUE_BYTES_MAX:
            self._bytes = more_bytes + sum(len(event.data or b"") for event in self.events)
        return self._bytes > QUEUE_BYTES_MAX

    def fail(self, code: int, text: str) -> None:
        """Take the end of the watch from the conversation."""
        self.fault = error_for(code, text, path=self.path)
        self.wake()

    def expect(self) -> asyncio.Future[None]:
        """Return what `wake` will finish; who has awaited it takes it out of `waiting`.

        Raises:
            CoordError: the watch has ended.

        """
        if self.fault is not None:
            raise self.fault
        self.resume()
        arrived = self.loop.create_future()
        self.waiting.append(arrived)
        return arrived

    def wake(self) -> None:
        """Let the consumer look again."""
        if self.fault is not None:
            self.settled.set()
        for arrived in self.waiting:
            if not arrived.done():
                arrived.set_result(None)
