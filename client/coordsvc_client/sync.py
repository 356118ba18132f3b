"""The blocking twin: the same names, for scripts and threads.

    with coordsvc_client.sync.connect() as c:
        with c.lock("/locks/deploy", wait=30) as held:
            for batch in work:
                held.check()
                write(batch, fence=held.token)

An event loop runs in a thread of its own, so heartbeats go on while the caller computes or
sleeps. One thing is different: a thread cannot be cancelled from outside. A lock that is lost
does not interrupt the body. Ask `held.lost`, call `held.check()` before each step, or pass
`on_lost=`, which is called in the loop's thread: it can neither call this client nor exit, and
while it waits, as for a mutex, every call of every thread does. Set a `threading.Event` there.
Leaving the body of a lost lock raises `LockLost`. The fencing token protects what checks it.
"""

from __future__ import annotations

import asyncio
import contextlib
import threading
from collections.abc import Callable, Iterator, Sequence
from types import TracebackType
from typing import Final, Self

from coordsvc_client import api
from coordsvc_client.acl import Acl
from coordsvc_client.errors import Closed, Timeout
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
from coordsvc_client.precedence import Precedence
from coordsvc_client.recipes import lock as locks
from coordsvc_client.recipes.membership import Member, MemberData
from coordsvc_client.silence import SILENCE_MS
from coordsvc_client.standing import State
from coordsvc_client.stream import WatchStream
from coordsvc_client.sync_recipes import Election, Held, Joined, Lock
from coordsvc_client.transaction import Txn, TxnResult

__all__ = ["Client", "Election", "Held", "Joined", "Lock", "Transaction", "connect"]

EVENTS_AT_ONCE_MAX: Final = 1_000
"""A thread fetches up to so many of those that wait for it, and never waits for more than one."""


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
        self._precedence = Precedence(client.link, client.bodies.stopping)
        self._closers: set[int] = set()
        thread.last = client.abort  # a write on its way is of unknown outcome then, not `Closed`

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
        pages = self.aio.node_pages(path, consistency=consistency)
        return self._thread.each_of(pages, self._precedence.due)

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

        async def start() -> WatchStream:
            events = self.aio.watch(
                path, recursive=recursive, children=children, since=since, data=data
            )
            try:
                async with asyncio.timeout(self.aio.timeout_ms / 1000):
                    return await events.__aenter__()
            except TimeoutError:
                await events.aclose()
                text = self.aio.link.with_fault("no server has taken the watch up in time")
                raise Timeout(text, path=path) from None

        batches = self._thread.call(start()).batches(EVENTS_AT_ONCE_MAX)
        return self._thread.each_of(batches, self._precedence.due)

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

    def break_lock(
        self, path: str, *, note: str, token: int | None = None, timeout: Seconds | None = None
    ) -> int:
        """Take a lock from its holders, if `token` is one of theirs; return how many lost it."""
        return self._thread.call(self.aio.break_lock(path, note=note, token=token, timeout=timeout))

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
        return self._thread.each(self.aio.members(path))

    def close(self) -> None:
        """End the session, the connection and the thread.

        Other threads hear that their locks are lost, and have two seconds to leave them before
        others get them.
        """
        closer = threading.get_ident()
        if closer in self._closers or self._thread.is_gone:  # the session is the parent's
            return
        self._thread.refuse_hangs()
        self._closers.add(closer)  # a signal's handler that comes between must not wait for it
        try:
            with contextlib.suppress(Closed):  # by another thread
                self._thread.call(self._close(closer))
        finally:
            self._thread.stop()

    async def _close(self, closer: int) -> None:
        with self.aio.bodies.closing(closer):
            await self.aio.close()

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
