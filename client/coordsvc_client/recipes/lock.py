"""Locks: the body runs only while the lock is held, and is cancelled before it can be lost."""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Callable
from functools import partial
from types import TracebackType
from typing import Final
from weakref import WeakKeyDictionary

from coordsvc_client.claims import TRY_AGAIN, Claim, ClaimState
from coordsvc_client.client import TreeClient
from coordsvc_client.errors import (
    BadRequest,
    Closed,
    CoordError,
    LockLost,
    LockNotAcquired,
    NodeExists,
    error_for,
)
from coordsvc_client.interruption import Interruption, is_interruption, without_interrupted
from coordsvc_client.link import Answer, Link
from coordsvc_client.listeners import call
from coordsvc_client.model import Seconds, ms_of
from coordsvc_client.task_groups import ARE_CARELESS
from coordsvc_client.timeouts import within
from coordsvc_client.wire import codes, ops

LostListener = Callable[[], None]

log: Final = logging.getLogger("coordsvc_client")

_LOST: Final[WeakKeyDictionary[asyncio.Task[object], int]] = WeakKeyDictionary()
"""How many locks a task has lost and not left yet, whichever clients they are of."""
_MAY_BE_MISCOUNTED: Final = (
    "the lock %s is lost, and its task ends as cancelled. If nobody has cancelled it, a TaskGroup "
    "in the body has failed before, which Python takes for a cancellation until 3.13"
)


class Held:
    """A lock that is held, until it is released or lost."""

    def __init__(self, client: TreeClient, path: str, claim: Claim) -> None:
        assert claim.state is ClaimState.HELD
        assert claim.token > 0
        self.path = path
        self.token: int = claim.token
        """The fencing token: grows with every grant. Hand it to what the lock protects."""
        self._client = client
        self._claim = claim
        self._listeners: list[LostListener] = []
        self._at_end: list[LostListener] = []
        self._lost = False
        self._process = os.getpid()
        self.released: bool = False
        """Whether it was given back, rather than lost."""
        self.has_body: bool = False
        """Whether somebody will release it when all that ran under it has ended, lost or not."""
        claim.changed = self._changed

    def __repr__(self) -> str:
        """Return path and token."""
        return f"<Held {self.path} token={self.token}{' lost' if self.lost else ''}>"

    @property
    def lost(self) -> bool:
        """Whether the lock may be somebody else's: asks the clock, not the network.

        It always may in the child of a fork, where nobody would hear that the parent gave it back.
        """
        if self._lost or self._claim.state is not ClaimState.HELD or os.getpid() != self._process:
            return True
        link = self._client.link
        return not link.conversation.lease.holds(link.clock())

    def check(self) -> None:
        """Raise `LockLost` unless the lock is certainly still held."""
        if self.lost:
            raise LockLost("it is no longer certain to be held", path=self.path, token=self.token)

    def on_lost(self, listener: LostListener) -> None:
        """Call `listener` once, as soon as the lock is lost."""
        if self._lost:
            listener()
        else:
            self._listeners.append(listener)

    def at_end(self, listener: LostListener) -> None:
        """Call `listener` once: when the lock is lost, or just before it is given back."""
        if self._lost:
            listener()
        else:
            self._at_end.append(listener)

    def run_in(self, thread: int) -> None:
        """Note that its body runs in this thread, where it cannot be cancelled, until `release`."""
        self.has_body = True
        self.on_lost(partial(self._client.bodies.runs_on, self, thread))

    async def release(self) -> None:
        """Give the lock back. Cancelled or not, the server will hear of it.

        Also if it was lost: should the session live, others are kept out until then.
        """
        client, link = self._client, self._client.link
        if self._claim.state is not ClaimState.HELD:
            client.bodies.ended(self)
            link.conversation.claims.abandon(self._claim)
            link.poke()
            return
        client.check_loop()  # first: a lock that is not given back must still tell of its loss
        self._listeners.clear()
        if self._at_end:
            self._tell(self._at_end)
        self.released = not self.lost
        over: Answer = client.loop.create_future()
        deadline = link.clock() + client.timeout_ms
        link.conversation.claims.release(self._claim, partial(link.settle, over), deadline)
        link.poke()
        await over

    def _changed(self, claim: Claim) -> None:
        assert claim.state is ClaimState.GONE, "a held claim can only end"
        self._lost = True
        self._tell(self._listeners)
        self._tell(self._at_end)
        if not self.has_body:
            self._client.link.conversation.claims.abandon(claim)

    @staticmethod
    def _tell(listeners: list[LostListener]) -> None:
        told = listeners.copy()
        listeners.clear()
        for listener in told:
            call(listener)


async def acquire(
    client: TreeClient,
    path: str,
    *,
    shared: bool = False,
    wait: Seconds | None = None,
    note: str = "",
    delay: Seconds = 0.0,
) -> Held:
    """Acquire the lock at `path`; the node is created if it is not there.

    Raises:
        LockNotAcquired: not within `wait` (0: at once; None: as long as it takes).

    """
    client.check_loop()
    if client.session == ops.NO_SESSION:
        raise BadRequest("a client without a session has no locks", path=path)
    wait_ms = None if wait is None else ms_of(wait)
    queue = wait_ms is None or wait_ms > 0
    claiming = _claim_until_held(
        client, path, shared=shared, queue=queue, delay_ms=ms_of(delay), note=note
    )
    if wait_ms is None:
        return await claiming
    # Also whether it is free at once somebody has to say.
    limit = (wait_ms or client.timeout_ms) / 1000
    try:
        async with within(limit):
            return await claiming
    except TimeoutError as error:
        if isinstance(error, CoordError):
            raise
        text = client.link.with_fault(f"waited {limit} s")
        raise LockNotAcquired(text, path=path, code=codes.TIMED_OUT) from None


async def _claim_until_held(
    client: TreeClient, path: str, *, shared: bool, queue: bool, delay_ms: int, note: str
) -> Held:
    """Make as many claims as it takes. Whatever ends the wait leaves none behind."""
    link, inner = client.link, client.chroot.inner(path)
    claims = link.conversation.claims
    while True:
        _check_open(client, path)
        settled: Answer = client.loop.create_future()
        changed = partial(_settle_unless_waiting, link, settled)
        claim = claims.acquire(
            inner, changed, shared=shared, wait=queue, delay_ms=delay_ms, note=note
        )
        link.poke()
        try:
            await settled
        except asyncio.CancelledError:
            claims.abandon(claim)
            link.poke()
            raise
        _check_open(client, path)
        is_held = claim.state is ClaimState.HELD
        if is_held and link.conversation.lease.holds(link.clock()):
            return Held(client, path, claim)
        claims.abandon(claim)
        if claim.code == codes.NO_NODE:
            await _make_node(client, path)
        elif not (is_held or claim.code in TRY_AGAIN):
            raise error_for(claim.code, claim.text, path=path)


def _settle_unless_waiting(link: Link, settled: Answer, claim: Claim) -> None:
    if claim.state is not ClaimState.WAITING:
        link.settle(settled, claim.code, claim.request, None)


def _check_open(client: TreeClient, path: str) -> None:
    """Raise `Closed` where there is no session that could have a claim."""
    if client.is_closed:
        raise Closed("the client has been closed", path=path)


async def _make_node(client: TreeClient, path: str) -> None:
    """Create the node of the lock; if that is in doubt, the next claim will tell."""
    try:
        await client.create(path, parents=True)
    except NodeExists:
        pass
    except CoordError as error:
        if not (error.retryable or error.code in TRY_AGAIN):
            raise


class Lock:
    """`async with client.lock(path) as held:`; once per object.

    The body never starts without the lock. If the lock is lost the body is cancelled, strictly
    before the session's lease can end at the servers, and the statement raises `LockLost`. A
    cancellation from outside stays a `CancelledError`. What is cancelled is the task that entered,
    and again every five seconds until it has left.
    """

    def __init__(
        self,
        client: TreeClient,
        path: str,
        *,
        shared: bool = False,
        wait: Seconds | None = None,
        note: str = "",
        delay: Seconds = 0.0,
    ) -> None:
        self.path = path
        self._client = client
        self._shared = shared
        self._wait = wait
        self._note = note
        self._delay = delay
        self.held: Held | None = None
        """The lock, once it was acquired."""
        self._task: asyncio.Task[object] | None = None
        self._cancelling = 0
        self._interruption: Interruption | None = None

    async def __aenter__(self) -> Held:
        """Wait for the lock."""
        if self._task is not None:
            raise RuntimeError("this lock object has been used; make another one")
        self._task = asyncio.current_task()
        assert self._task is not None, "a coroutine runs in a task"
        self.held = await acquire(
            self._client,
            self.path,
            shared=self._shared,
            wait=self._wait,
            note=self._note,
            delay=self._delay,
        )
        self.held.has_body = True
        self._cancelling = self._task.cancelling()
        self.held.on_lost(self._interrupt)
        return self.held

    async def __aexit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        """Give the lock back, or tell that it was lost."""
        if exc is not None and (meant := without_interrupted(exc)) is not exc:
            await self.__aexit__(type(meant), meant, None)
            raise meant from exc
        held, task = self.held, self._task
        assert held is not None
        assert task is not None
        await held.release()  # after which nothing interrupts any more
        if self._interruption is not None:
            self._client.bodies.stopped(self._interruption)
            await self._end_interruption(held, task, exc)
        elif exc is None and not held.released:
            raise LockLost("it was lost before the body ended", path=self.path, token=held.token)

    async def _end_interruption(
        self, held: Held, task: asyncio.Task[object], exc: BaseException | None
    ) -> None:
        """Make `LockLost` of the cancellation that was ours."""
        _LOST[task] -= 1
        pending = await self._pending_cancellation()
        others = task.uncancel() > self._cancelling
        if others and pending is not None and not _LOST[task] and is_interruption(exc):
            exc = None  # theirs goes on in the place of ours: a scope of anyio knows only its own
        if others and ARE_CARELESS and not _LOST[task] and is_interruption(exc or pending):
            log.warning(_MAY_BE_MISCOUNTED, self.path)
        if others and isinstance(exc, asyncio.CancelledError):
            return  # somebody outside cancels as well, and comes first
        if others and pending is not None:
            raise pending
        if others and _LOST[task]:
            task.cancel()  # the one that the body kept to itself stood for a lock around this too
            task.uncancel()
        exc = exc or pending
        lost = LockLost("the body was cancelled", path=self.path, token=held.token)
        if exc is None or isinstance(exc, asyncio.CancelledError):
            raise lost from exc
        exc.add_note(str(lost))

    def _interrupt(self) -> None:
        assert self._task is not None
        if self._task.done():
            raise RuntimeError(
                f"the lock {self.path} is lost and nothing can be cancelled: the task that entered "
                "it has ended. Enter a lock in the task of its body; bound the wait by `wait=`"
            )
        _LOST[self._task] = _LOST.get(self._task, 0) + 1
        self._interruption = self._client.bodies.interrupt(self._task)

    async def _pending_cancellation(self) -> BaseException | None:
        """Take the cancellation that has not reached the body any more."""
        try:
            await asyncio.sleep(0)
        except asyncio.CancelledError as error:
            return error
        return None
