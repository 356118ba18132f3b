"""The blocking twin: the same names, for scripts and threads.

    with coordsvc_client.sync.connect() as c:
        with c.lock("/locks/deploy", wait=30) as held:
            for batch in work:
                held.check()
                write(batch, fence=held.token)

An event loop runs in a thread of its own, so heartbeats go on while the caller computes or
sleeps. One thing is different: a thread cannot be cancelled from outside. A lock that is lost
does not interrupt the body. Ask `held.lost`, call `held.check()` before each step, or pass
`on_lost=`, which is called in the loop's thread and so can neither call this client nor exit.
Leaving the body of a lost lock raises `LockLost`. The fencing token protects what checks it.
"""

from __future__ import annotations

import asyncio
import contextlib
import threading
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator, Sequence
from types import TracebackType
from typing import Self, TypeVar

from coordsvc_client import api
from coordsvc_client.acl import Acl
from coordsvc_client.conversation import State
from coordsvc_client.errors import Closed, LockLost, Timeout
from coordsvc_client.loopthread import LoopThread
from coordsvc_client.model import (
    Consistency,
    Data,
    Event,
    Guard,
    LockInfo,
    Node,
    Seconds,
    Stat,
)
from coordsvc_client.recipes import election as elections
from coordsvc_client.recipes import lock as locks
from coordsvc_client.recipes.election import Leader
from coordsvc_client.recipes.membership import Member, MemberData
from coordsvc_client.silence import SILENCE_MS
from coordsvc_client.transaction import Txn, TxnResult

T = TypeVar("T")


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


class Lock:
    """`with client.lock(path) as held:`; the body starts only with the lock.

    Several threads may enter one object, as with those of `threading`: each waits for itself.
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
        self._bodies: list[tuple[int, Held]] = []  # who is inside, by thread

    def __enter__(self) -> Held:
        """Wait for the lock."""
        held = Held(self._thread, self._thread.take(self._enter, locks.Held.release))
        self._bodies.append((threading.get_ident(), held))
        return held

    def __exit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        """Give the lock back, or tell that it was lost."""
        held = self._leave()
        try:
            lost = held.lost and not held.released
            with contextlib.suppress(Closed):  # then the end of the session has given it back
                held.release()
        except BaseException:
            held.release_soon()  # an interruption may have come before it was on its way
            raise
        if lost and exc is None:
            raise LockLost("it was lost during the body", path=held.path, token=held.token)

    def _leave(self) -> Held:
        """Return what the body had that ends: this thread's, unless it was entered in another."""
        mine = [body for body in self._bodies if body[0] == threading.get_ident()]
        body = (mine or self._bodies)[-1]
        self._bodies.remove(body)
        return body[1]

    async def _enter(self) -> locks.Held:
        held = await self._acquire()
        held.has_body = True
        if self._on_lost is not None:
            held.on_lost(self._on_lost)
        return held


class Transaction:
    """Gathers operations with the methods of `ops`; `commit` sends them."""

    def __init__(self, thread: LoopThread, txn: Txn) -> None:
        self.ops = txn
        """The builder: the same as in the asynchronous client, apart from its `commit`."""
        self._thread = thread

    def commit(self, *, timeout: Seconds | None = None) -> TxnResult:
        """Do it: all or nothing."""
        return self._thread.call(self.ops.commit(timeout=timeout))


class Client:
    """A blocking client; its methods may be called from any thread."""

    def __init__(self, thread: LoopThread, client: api.Client) -> None:
        self.aio = client
        """The asynchronous client, which lives in the loop's thread."""
        self._thread = thread
        self._closed = False

    @property
    def servers(self) -> tuple[str, ...]:
        """Where the members of the cluster are, as the server last said (`host:port` each)."""
        return self.aio.servers

    @property
    def state(self) -> State:
        """How far the session can be relied on."""
        return self.aio.state

    @property
    def session(self) -> int:
        """The number of the session."""
        return self.aio.session

    def get(
        self,
        path: str,
        *,
        consistency: Consistency = "linearizable",
        timeout: Seconds | None = None,
    ) -> Node:
        """Return the node at `path`."""
        return self._thread.call(self.aio.get(path, consistency=consistency, timeout=timeout))

    def exists(
        self,
        path: str,
        *,
        consistency: Consistency = "linearizable",
        timeout: Seconds | None = None,
    ) -> Stat | None:
        """Return the stat of the node at `path`, or None if there is none."""
        return self._thread.call(self.aio.exists(path, consistency=consistency, timeout=timeout))

    def children(
        self,
        path: str,
        *,
        consistency: Consistency = "linearizable",
        timeout: Seconds | None = None,
    ) -> list[str]:
        """Return the names of all children in order."""
        return self._thread.call(self.aio.children(path, consistency=consistency, timeout=timeout))

    def nodes(self, path: str, *, consistency: Consistency = "linearizable") -> Iterator[Node]:
        """Yield the children of `path` with their data, in order of name."""
        return _each(self._thread, self.aio.nodes(path, consistency=consistency))

    def create(
        self,
        path: str,
        data: Data | None = b"",
        *,
        ephemeral: bool = False,
        sequence: bool = False,
        container: bool = False,
        ttl: Seconds | None = None,
        parents: bool = False,
        acl: Acl | None = None,
        guard: Guard = None,
        timeout: Seconds | None = None,
    ) -> Node:
        """Create a node and return it; with `sequence`, its name has the number."""
        return self._thread.call(
            self.aio.create(
                path,
                data,
                ephemeral=ephemeral,
                sequence=sequence,
                container=container,
                ttl=ttl,
                parents=parents,
                acl=acl,
                guard=guard,
                timeout=timeout,
            )
        )

    def get_acl(self, path: str, *, timeout: Seconds | None = None) -> dict[str, str]:
        """Return who may do what with the node at `path`."""
        return self._thread.call(self.aio.get_acl(path, timeout=timeout))

    def set_acl(self, path: str, acl: Acl, *, timeout: Seconds | None = None) -> Stat:
        """Say who may do what with a node, in the place of what was said before."""
        return self._thread.call(self.aio.set_acl(path, acl, timeout=timeout))

    def put(
        self,
        path: str,
        data: Data | None,
        *,
        parents: bool = False,
        guard: Guard = None,
        timeout: Seconds | None = None,
    ) -> Stat:
        """Set the data of a node; create it if it is not there."""
        return self._thread.call(
            self.aio.put(path, data, parents=parents, guard=guard, timeout=timeout)
        )

    def set(
        self,
        path: str,
        data: Data | None,
        *,
        version: int = -1,
        guard: Guard = None,
        timeout: Seconds | None = None,
    ) -> Stat:
        """Set the data of an existing node."""
        return self._thread.call(
            self.aio.set(path, data, version=version, guard=guard, timeout=timeout)
        )

    def delete(
        self,
        path: str,
        *,
        version: int = -1,
        recursive: bool = False,
        guard: Guard = None,
        timeout: Seconds | None = None,
    ) -> int:
        """Delete a node, or with `recursive` all of its subtree; return how many nodes went."""
        return self._thread.call(
            self.aio.delete(
                path, version=version, recursive=recursive, guard=guard, timeout=timeout
            )
        )

    def txn(self) -> Transaction:
        """Start a transaction."""
        return Transaction(self._thread, self.aio.txn())

    def watch(
        self,
        path: str,
        *,
        recursive: bool = False,
        children: bool = False,
        since: int = 0,
        data: bool = True,
    ) -> Iterator[Event]:
        """Yield the changes at `path`; block for the next one. None after this call is missed."""

        async def start() -> AsyncIterator[Event]:
            events = self.aio.watch(
                path, recursive=recursive, children=children, since=since, data=data
            )
            try:
                async with asyncio.timeout(self.aio.timeout_ms / 1000):
                    return await events.__aenter__()
            except TimeoutError:
                await events.aclose()
                raise Timeout("no server has taken the watch up in time", path=path) from None

        return _each(self._thread, self._thread.call(start()))

    def lock(
        self,
        path: str,
        *,
        shared: bool = False,
        wait: Seconds | None = None,
        note: str = "",
        delay: Seconds = 0.0,
        on_lost: Callable[[], None] | None = None,
    ) -> Lock:
        """Return `with` for the lock at `path`. A lost lock does not stop the body: see above."""
        return Lock(
            self._thread,
            lambda: locks.acquire(self.aio, path, shared=shared, wait=wait, note=note, delay=delay),
            on_lost,
        )

    def lock_info(self, path: str, *, timeout: Seconds | None = None) -> LockInfo:
        """Return who holds the lock at `path` and who waits for it."""
        return self._thread.call(self.aio.lock_info(path, timeout=timeout))

    def break_lock(self, path: str, *, note: str, timeout: Seconds | None = None) -> int:
        """Take a lock from its holders; return how many lost it. The service keeps the note."""
        return self._thread.call(self.aio.break_lock(path, note=note, timeout=timeout))

    def check_token(self, path: str, token: int, *, timeout: Seconds | None = None) -> bool:
        """Tell whether `token` holds the lock at `path` right now."""
        return self._thread.call(self.aio.check_token(path, token, timeout=timeout))

    def election(self, path: str, *, value: Data = b"") -> Election:
        """Return the election at `path`, to campaign in or to observe."""
        return Election(self._thread, self.aio.election(path, value=value))

    def join(self, path: str, data: MemberData = b"", *, name: str | None = None) -> Joined:
        """Return `with` for being a member of the group at `path`."""
        return Joined(self._thread, self.aio, path, data, name)

    def members(self, path: str) -> Iterator[tuple[Member, ...]]:
        """Yield all members of the group at `path`: as they are, and after each change."""
        return _each(self._thread, self.aio.members(path))

    def close(self) -> None:
        """End the session, the connection and the thread."""
        if not self._closed and not self._thread.is_gone:  # the session is the parent's
            self._thread.refuse_hangs()
            self._closed = True
            try:
                self._thread.call(self.aio.close())
            finally:
                self._thread.stop()

    def __enter__(self) -> Self:
        """Return the client itself."""
        return self

    def __exit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        """Close the client."""
        self.close()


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
        return _each(self._thread, self._election.observe())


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

    @property
    def name(self) -> str:
        """The name of the member's node."""
        return self._membership.name

    def set(self, data: MemberData) -> None:
        """Announce something else."""
        self._thread.call(self._membership.set(data))

    def __enter__(self) -> Self:
        """Announce the member."""
        self._thread.take(self._membership.__aenter__, lambda me: me.__aexit__(None, None, None))
        return self

    def __exit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        """Take the announcement back."""
        with contextlib.suppress(Closed):  # then it has gone with the session
            self._thread.finish(self._membership.__aexit__(None, None, None))


def _each(thread: LoopThread, items: AsyncIterator[T]) -> Iterator[T]:
    """Yield what comes over there."""

    async def step() -> T:
        return await anext(items)

    try:
        while True:
            try:
                yield thread.call(step())
            except StopAsyncIteration:
                return
    finally:
        close = getattr(items, "aclose", None)
        if close is not None:
            thread.post(close())


def connect(
    where: str | Sequence[str] | None = None,
    *,
    name: str = "",
    session: bool = True,
    session_timeout: Seconds = 10.0,
    timeout: Seconds = 10.0,
    prefer_leader: bool = True,
    silence: Seconds = SILENCE_MS / 1000,
) -> Client:
    """Return a connected client. The options are those of `coordsvc_client.connect`."""

    async def open_client() -> api.Client:
        return await api.connect(
            where,
            name=name,
            session=session,
            session_timeout=session_timeout,
            timeout=timeout,
            prefer_leader=prefer_leader,
            silence=silence,
        )

    thread = LoopThread()
    try:
        return Client(thread, thread.call(open_client()))
    except BaseException:
        thread.stop()
        raise
