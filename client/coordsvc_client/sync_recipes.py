"""Locks, elections and groups of the blocking client: `with` for what lives in its thread."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import sys
import threading
from collections.abc import Callable, Coroutine, Iterator
from functools import partial
from types import TracebackType
from typing import Final, NamedTuple, Self

from coordsvc_client import api
from coordsvc_client.errors import Closed, LockLost
from coordsvc_client.loopthread import LoopThread
from coordsvc_client.model import (
    Seconds,
)
from coordsvc_client.recipes import election as elections
from coordsvc_client.recipes import lock as locks
from coordsvc_client.recipes.election import Leader
from coordsvc_client.recipes.membership import MemberData, Membership

_RESUMABLE: Final = inspect.CO_GENERATOR | inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR


class Held:
    """A lock that is held, until it is released or lost."""

    def __init__(self, thread: LoopThread, held: locks.Held) -> None:
        self.path: str = held.path
        self.token: int = held.token
        """The fencing token: grows with every grant. Hand it to what the lock protects."""
        self._thread = thread
        self._held = held

    def __repr__(self) -> str:
        """Return path and token."""
        return repr(self._held)

    @property
    def lost(self) -> bool:
        """Whether the lock may be somebody else's: asks the clock, not the network."""
        return self._held.lost

    @property
    def released(self) -> bool:
        """Whether it was given back, rather than lost."""
        return self._held.released

    def check(self) -> None:
        """Raise `LockLost` unless the lock is certainly still held."""
        self._held.check()

    def release(self) -> None:
        """Give the lock back."""
        self._thread.finish(self._held.release())

    def release_soon(self) -> None:
        """Give the lock back without waiting for that."""
        self._thread.post(self._held.release())


class _Body(NamedTuple):
    """One that is inside a lock: where it entered, and what it has."""

    caller: int
    thread: int
    held: Held


def _caller() -> int:
    """Return what stands for the generator that enters or leaves a lock; 0 for any other caller.

    Only a `with` in one can go on in another thread. To keep its frame would keep all that it has.
    """
    frame = sys._getframe(1).f_back  # noqa: SLF001 - documented; a `with` tells its end nothing else
    return id(frame) if frame and frame.f_code.co_flags & _RESUMABLE else 0


class Lock:
    """`with client.lock(path) as held:`; the body starts only with the lock.

    Several threads may enter one object, as with those of `threading`: each waits for itself.
    What is entered without `with` and left in another thread needs an object of its own.
    """

    def __init__(
        self,
        thread: LoopThread,
        acquire: Callable[[], Coroutine[object, object, locks.Held]],
        on_lost: Callable[[], None] | None,
    ) -> None:
        self._thread = thread
        self._acquire = acquire
        self._on_lost = on_lost
        self._bodies: list[_Body] = []

    def __enter__(self) -> Held:
        """Wait for the lock."""
        caller, thread = _caller(), threading.get_ident()
        had = self._thread.take(partial(self._enter, thread), locks.Held.release)
        held = Held(self._thread, had)
        self._bodies.append(_Body(caller, thread, held))
        return held

    def __exit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        """Give the lock back, or tell that it was lost."""
        held = self._leave(_caller())
        try:
            lost = held.lost and not held.released
            with contextlib.suppress(Closed):  # then the end of the session has given it back
                held.release()
        except BaseException:
            held.release_soon()  # an interruption may have come before it was on its way
            raise
        if lost and exc is None:
            raise LockLost("it was lost during the body", path=held.path, token=held.token)

    def _leave(self, caller: int) -> Held:
        """Return what the body had that ends: that of this generator, or else of this thread."""
        bodies, thread = self._bodies[::-1], threading.get_ident()

        def likeness(body: _Body) -> tuple[bool, bool, bool]:
            return 0 != caller == body.caller, body.thread == thread, body.caller == caller

        body = max(bodies, key=likeness)
        self._bodies.remove(body)
        return body.held

    async def _enter(self, thread: int) -> locks.Held:
        held = await self._acquire()
        held.run_in(thread)
        if self._on_lost is not None:
            held.on_lost(self._on_lost)
        return held


class Election:
    """Leadership of whatever `path` stands for."""

    def __init__(self, thread: LoopThread, election: elections.Election) -> None:
        self.path: str = election.path
        self._thread = thread
        self._election = election

    def campaign(
        self, *, wait: Seconds | None = None, on_lost: Callable[[], None] | None = None
    ) -> Lock:
        """Return `with` for leading. As with a lock, to lose it does not stop the body."""
        return Lock(self._thread, lambda: self._election.win(wait=wait), on_lost)

    def leader(self) -> Leader | None:
        """Return who leads now, or None if nobody does or it has not yet announced itself."""
        return self._thread.call(self._election.leader())

    def observe(self) -> Iterator[Leader | None]:
        """Yield who leads now, None if nobody does, and after each change; blocks for the next."""
        return self._thread.each(self._election.observe())


class Joined:
    """`with client.join(path, data) as me:`; comes back by itself after a lost session."""

    def __init__(
        self,
        thread: LoopThread,
        client: api.Client,
        path: str,
        data: MemberData,
        name: str | None,
    ) -> None:
        self._thread = thread
        self._membership = client.join(path, data, name=name)
        self._entering = asyncio.Lock()  # an attempt that was interrupted may not have ended yet

    @property
    def name(self) -> str:
        """The name of the member's node."""
        return self._membership.name

    def set(self, data: MemberData) -> None:
        """Announce something else."""
        self._thread.call(self._membership.set(data))

    def __enter__(self) -> Self:
        """Announce the member."""
        self._thread.take(self._enter, lambda me: me.__aexit__(None, None, None))
        return self

    async def _enter(self) -> Membership:
        async with self._entering:
            return await self._membership.__aenter__()

    def __exit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        """Take the announcement back."""
        try:
            with contextlib.suppress(Closed):  # then it has gone with the session
                self._thread.finish(self._membership.__aexit__(None, None, None))
        except BaseException:  # an interruption may have come before it was on its way
            self._thread.post(self._membership.__aexit__(None, None, None))
            raise
