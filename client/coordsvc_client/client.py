"""The tree: read, write, list, watch, transact. Locks and their kin stand on this."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import cast

from coordsvc_client import deletion
from coordsvc_client.acl import Acl, entries_of, rules_of
from coordsvc_client.chroot import join
from coordsvc_client.errors import (
    BadRequest,
    Closed,
    CoordError,
    NoNode,
    OutcomeUnknown,
    SessionExpired,
    Timeout,
    Unavailable,
    error_for,
)
from coordsvc_client.model import (
    Consistency,
    Data,
    Guard,
    LockInfo,
    Node,
    Seconds,
    Stat,
    bytes_of,
    lock_of,
    ms_of,
)
from coordsvc_client.precedence import Precedence
from coordsvc_client.records import stat_of
from coordsvc_client.session import SessionClient
from coordsvc_client.stream import WatchStream
from coordsvc_client.transaction import Txn, kind_of
from coordsvc_client.wire import codes, ops

PAGE: int = 1_000
"""Children asked for at a time."""
LISTINGS_MAX: int = 5
"""How often a listing is begun; its cursor is lost with the server it was begun at."""

_PARTLY_GONE = "a part of the subtree has been deleted"


class TreeClient(SessionClient):
    """A connected client. All methods belong to the event loop it was made in.

    `timeout` bounds each call, in seconds; within it everything is tried again that may be.
    """

    # Reading.

    async def get(
        self,
        path: str,
        *,
        consistency: Consistency = "linearizable",
        timeout: Seconds | None = None,
    ) -> Node:
        """Return the node at `path`.

        Raises:
            NoNode: there is none.

        """
        args = (self.chroot.inner(path),)
        _, value = await self.request(
            ops.GET, args, path=path, consistency=consistency, timeout=timeout
        )
        data, stat = cast("tuple[bytes | None, object]", value)
        return Node(path, data or b"", stat_of(stat))

    async def exists(
        self,
        path: str,
        *,
        consistency: Consistency = "linearizable",
        timeout: Seconds | None = None,
    ) -> Stat | None:
        """Return the stat of the node at `path`, or None if there is none."""
        args = (self.chroot.inner(path),)
        try:
            _, value = await self.request(
                ops.STAT, args, path=path, consistency=consistency, timeout=timeout
            )
        except NoNode:
            return None
        return stat_of(value)

    async def children(
        self,
        path: str,
        *,
        consistency: Consistency = "linearizable",
        timeout: Seconds | None = None,
    ) -> list[str]:
        """Return the names of all children in order, as they were at one revision.

        Raises:
            NoNode: there is no node at `path`.

        """
        names: list[str] = []
        listings = 1
        while True:
            try:
                async for page, _ in self.pages(path, consistency=consistency, timeout=timeout):
                    names.extend(cast("list[str]", page))
            except CoordError as error:
                if error.code != codes.CURSOR_LOST or listings == LISTINGS_MAX:
                    raise
            else:
                return names
            names.clear()
            listings += 1

    async def nodes(
        self,
        path: str,
        *,
        consistency: Consistency = "linearizable",
        timeout: Seconds | None = None,
    ) -> AsyncIterator[Node]:
        """Yield the children of `path` with their data, in order of name.

        Those that come and go meanwhile may be among them or not.

        Raises:
            NoNode: there is no node at `path`.

        """
        precedence = Precedence(self.link, self.bodies.stopping)
        async for page in self.node_pages(path, consistency=consistency, timeout=timeout):
            for node in page:
                if precedence.is_cancellation_due():
                    await precedence.let_cancellation_pass()
                yield node

    async def node_pages(
        self,
        path: str,
        *,
        consistency: Consistency = "linearizable",
        timeout: Seconds | None = None,
    ) -> AsyncIterator[list[Node]]:
        """Yield what `nodes` does, as many at a time as one answer has brought."""
        last: str | None = None
        while True:
            pages = self.pages(
                path, data=True, after=last, consistency=consistency, timeout=timeout
            )
            try:
                async for page, _ in pages:
                    if items := cast("list[tuple[str, bytes | None, object]]", page):
                        yield [
                            Node(join(path, name), data or b"", stat_of(stat))
                            for name, data, stat in items
                        ]
                        last = items[-1][0]
            except CoordError as error:
                if error.code != codes.CURSOR_LOST:
                    raise
            else:
                return

    async def pages(
        self,
        path: str,
        *,
        data: bool = False,
        limit: int = PAGE,
        after: str | None = None,
        consistency: Consistency = "linearizable",
        timeout: Seconds | None = None,
    ) -> AsyncIterator[tuple[list[object], int]]:
        """Yield pages of children behind `after`, raw, each with the revision it was read at."""
        inner, cursor = self.chroot.inner(path), 0
        while True:
            revision, value = await self.request(
                ops.CHILDREN,
                (inner, limit, after, cursor, data),
                path=path,
                consistency=consistency,
                timeout=timeout,
            )
            items, cursor = cast("tuple[list[object], int]", value)
            yield items, revision
            if cursor == 0 or not items:
                return
            last = items[-1]
            after = cast("str", last[0] if isinstance(last, list) else last)

    async def get_acl(
        self,
        path: str,
        *,
        consistency: Consistency = "linearizable",
        timeout: Seconds | None = None,
    ) -> dict[str, str]:
        """Return who may do what with the node at `path`: {"anyone": "all"} unless it was set.

        Raises:
            NoNode: there is none.

        """
        args = (self.chroot.inner(path),)
        _, value = await self.request(
            ops.GET_ACL, args, path=path, consistency=consistency, timeout=timeout
        )
        entries, _version = cast("tuple[object, int]", value)
        return rules_of(entries)

    # Writing.

    async def create(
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
        """Create a node and return it; with `sequence`, its name has the number.

        With an `acl`, such as {"me": "all"}, there are neither `parents` nor a `guard`.

        Raises:
            NodeExists: there is one already (never this very call's own).
            NoNode: there is no parent, and `parents` was not asked for.

        """
        kind = kind_of(ephemeral=ephemeral, container=container, ttl=ttl)
        ttl_ms = 0 if ttl is None else ms_of(ttl)
        content = bytes_of(data)
        inner = self.chroot.inner(path)
        if acl is None:
            args = (inner, content, kind, sequence, parents, ttl_ms, self._guards(guard))
            _, value = await self.request(ops.CREATE, args, path=path, timeout=timeout)
        elif parents or guard is not None:
            raise BadRequest("a node with an acl has to be created by itself", path=path)
        else:
            rules = (inner, content, kind, sequence, ttl_ms, self._entries(acl, path))
            _, value = await self.request(ops.CREATE_ACL, rules, path=path, timeout=timeout)
        created, stat = cast("tuple[str, object]", value)
        return Node(self.chroot.outer(created), content or b"", stat_of(stat))

    async def put(
        self,
        path: str,
        data: Data | None,
        *,
        parents: bool = False,
        guard: Guard = None,
        timeout: Seconds | None = None,
    ) -> Stat:
        """Set the data of a node; create it if it is not there."""
        args = (self.chroot.inner(path), bytes_of(data), parents, self._guards(guard))
        _, value = await self.request(ops.PUT, args, path=path, timeout=timeout)
        _, stat = cast("tuple[bool, object]", value)
        return stat_of(stat)

    async def set(
        self,
        path: str,
        data: Data | None,
        *,
        version: int = -1,
        guard: Guard = None,
        timeout: Seconds | None = None,
    ) -> Stat:
        """Set the data of an existing node.

        Raises:
            NoNode: there is none.
            BadVersion: it has another version than asked for (-1: any will do).

        """
        args = (self.chroot.inner(path), bytes_of(data), version, self._guards(guard))
        _, value = await self.request(ops.SET, args, path=path, timeout=timeout)
        return stat_of(value)

    async def set_acl(self, path: str, acl: Acl, *, timeout: Seconds | None = None) -> Stat:
        """Say who may do what with a node, in the place of what was said before.

        Raises:
            NoNode: there is none.
            Denied: this client may not.

        """
        args = (self.chroot.inner(path), self._entries(acl, path), -1)
        _, value = await self.request(ops.SET_ACL, args, path=path, timeout=timeout)
        return stat_of(value)

    def _entries(self, acl: Acl, path: str) -> list[list[object]]:
        try:
            return entries_of(acl, self.link.conversation.credentials)
        except ValueError as error:
            raise BadRequest(str(error), path=path) from None

    async def delete(
        self,
        path: str,
        *,
        version: int = -1,
        recursive: bool = False,
        guard: Guard = None,
        timeout: Seconds | None = None,
    ) -> int:
        """Delete a node, or with `recursive` all of its subtree; return how many nodes went.

        Up to 10,000 nodes go at once. More go in portions, children before their parents, each
        of which `timeout` bounds; others see what is left meanwhile.

        Raises:
            NoNode: there is none.
            NotEmpty: it has children.
            OutcomeUnknown: also if portions have gone and the next could not be asked for. If
                that is refused, its error has a note that says so.

        """
        inner, guards = self.chroot.inner(path), self._guards(guard)
        try:
            args = (inner, version, recursive, guards)
            _, value = await self.request(ops.DELETE, args, path=path, timeout=timeout)
            return cast("int", value)
        except CoordError as error:
            if error.code != codes.TOO_MANY or not recursive:
                raise
        return await self._delete_by(deletion.in_portions(inner, version, guards), path, timeout)

    async def _delete_by(self, steps: deletion.Steps, path: str, timeout: Seconds | None) -> int:
        request, is_begun = next(steps), False
        while True:
            code, value = codes.OK, None
            try:
                _, value = await self.request(*request, path=path, timeout=timeout)
            except CoordError as error:
                code = error.code
                if code not in deletion.EXPECTED:
                    if is_begun and isinstance(error, Timeout | Unavailable | SessionExpired):
                        raise OutcomeUnknown(_PARTLY_GONE, path=path) from error
                    if is_begun:
                        error.add_note(_PARTLY_GONE)
                    raise
            is_begun = is_begun or deletion.has_deleted(request[0], (code, value))
            try:
                request = steps.send((code, value))
            except StopIteration as done:
                return cast("int", done.value)
            except deletion.PortionRefused as refused:
                failure = error_for(refused.code, refused.text, path=path)
                if is_begun:
                    failure.add_note(_PARTLY_GONE)
                raise failure from None

    def txn(self) -> Txn:
        """Start a transaction: gather operations, then `await ... .commit()`."""

        async def send(args: tuple[object, ...], timeout: Seconds | None) -> tuple[int, object]:
            return await self.request(ops.TXN, args, timeout=timeout)

        return Txn(send, self.chroot)

    # Watching.

    def watch(
        self,
        path: str,
        *,
        recursive: bool = False,
        children: bool = False,
        since: int = 0,
        data: bool = True,
    ) -> WatchStream:
        """Return the changes at `path` from now on, or after the revision `since`.

        `children` adds those of direct children coming and going, `recursive` everything below.
        *Now* is when a server takes the watch up: `async with` waits for that, and like the
        wait for an event for as long as it takes. `asyncio.timeout` bounds either.
        """
        self.check_loop()
        if recursive and children:
            raise BadRequest("a watch is recursive or on children, not both", path=path)
        if self._closed:
            raise Closed("the client has been closed", path=path)
        mode = ops.WATCH_CHILDREN if children else ops.WATCH_NODE
        if recursive:
            mode = ops.WATCH_SUBTREE
        stream = WatchStream(
            self.link,
            self.chroot,
            path,
            mode=mode,
            stopping=self.bodies.stopping,
            since=since,
            data=data,
        )
        self._streams.add(stream)
        return stream

    # Looking at locks.

    async def lock_info(
        self,
        path: str,
        *,
        consistency: Consistency = "linearizable",
        timeout: Seconds | None = None,
    ) -> LockInfo:
        """Return who holds the lock at `path` and who waits for it."""
        args = (self.chroot.inner(path),)
        _, value = await self.request(
            ops.LOCK_GET, args, path=path, consistency=consistency, timeout=timeout
        )
        return lock_of(value, path)

    async def check_token(self, path: str, token: int, *, timeout: Seconds | None = None) -> bool:
        """Tell whether the token holds the lock at `path` now."""
        args = (self.chroot.inner(path), token)
        try:
            await self.request(ops.TOKEN_GET, args, path=path, timeout=timeout)
        except CoordError as error:
            if error.code == codes.STALE_TOKEN:
                return False
            raise
        return True

    async def break_lock(
        self, path: str, *, note: str, token: int | None = None, timeout: Seconds | None = None
    ) -> int:
        """Take a lock from its holders; return how many lost it. The service keeps the note.

        Name the `token` of the holder that you mean: the lock may have passed on since you looked.

        Raises:
            StaleToken: `token` does not hold the lock; nothing was done.

        """
        inner = self.chroot.inner(path)
        op = ops.BREAK if token is None else ops.BREAK_TOKEN
        args = (inner, note) if token is None else (inner, token, note)
        _, value = await self.request(op, args, path=path, timeout=timeout)
        return cast("int", value)
