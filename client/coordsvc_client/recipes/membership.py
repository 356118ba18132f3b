"""Who is here: a node per member, gone when the member is gone."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass
from types import TracebackType
from typing import Self, TypeAlias, cast

from coordsvc_client.chroot import join
from coordsvc_client.client import TreeClient
from coordsvc_client.errors import (
    BadRequest,
    CoordError,
    Denied,
    DiskFull,
    NodeExists,
    NoNode,
    QuotaExceeded,
    Timeout,
    TooLarge,
    error_for,
)
from coordsvc_client.model import Data, Node, Stat, bytes_of
from coordsvc_client.recipes.following import follow_children
from coordsvc_client.recipes.parting import create_own, leave, take_back_own, taken_back
from coordsvc_client.standing import State
from coordsvc_client.timeouts import within
from coordsvc_client.wire import codes, ops

PAUSE_S = 0.5
"""Before another attempt to come back, when one has failed."""
ANSWER_S = 1e9
"""To know what became of a node that was asked for, somebody waits as long as it takes."""
PATIENCE_TENTHS = 15
"""Of the session's timeout: within it the session of one that was killed has ended."""
PREFIX = "member-"
REFUSALS = (Denied, DiskFull, NodeExists, QuotaExceeded, TooLarge)
"""What keeps a member from coming back although the cluster is there."""

MemberData: TypeAlias = Data | Mapping[str, object]
"""What a member tells of itself; a mapping is written as JSON."""


@dataclass(frozen=True, slots=True)
class Member:
    """One member, as it announced itself."""

    name: str
    data: bytes
    session: int

    @property
    def text(self) -> str:
        """The data as UTF-8 text."""
        return self.data.decode()

    def json(self) -> object:
        """Return the data read as JSON."""
        return json.loads(self.data)


def encode_member(data: MemberData) -> bytes:
    """Return the bytes to announce."""
    if isinstance(data, Mapping):
        return json.dumps(dict(data), separators=(",", ":"), sort_keys=True).encode()
    return bytes_of(data) or b""


class Membership:
    """`async with client.join(path, data) as me:`; comes back by itself after a lost session.

    A `name` that is taken is waited for, because a program that was killed has it until its session
    ends. Who still has it after one and a half session timeouts is alive: `NodeExists`.

    What keeps a member from coming back is told to the loop's exception handler, and it goes on
    trying. A member whose node is deleted stays away until its session is replaced, and leaves
    alone whoever takes its name (from version 9 of the state machine on).
    """

    def __init__(
        self, client: TreeClient, path: str, data: MemberData = b"", *, name: str | None = None
    ) -> None:
        if name is not None and (not name or "/" in name):  # nobody would see such a member
            raise BadRequest(
                f"a member has a name without a slash, or None: not {name!r}", path=path
            )
        self.path = path
        self._client = client
        self._data = self._accepted = encode_member(data)
        self._name = name
        self._is_entered = False
        self._node: Node | None = None
        self._last_name: str | None = None
        self._session_changed = asyncio.Event()
        self._keeper: asyncio.Task[None] | None = None

    @property
    def name(self) -> str:
        """The name of the member's node; another one after the session was replaced."""
        assert self._last_name is not None, "a membership has a name once it is entered"
        return self._last_name

    async def set(self, data: MemberData) -> None:
        """Announce something else. What is too large, also for a quota, leaves it as it was."""
        self._data = wanted = encode_member(data)
        node = self._node
        if node is None or node.owner != self._client.session:
            return  # coming back announces it
        try:
            await _set_own(self._client, node, wanted)
        except NoNode:
            pass
        except (QuotaExceeded, TooLarge):
            self._give_up(wanted)
            raise
        except CoordError:
            if node.owner == self._client.session:
                raise
        else:
            self._accepted = wanted

    def _give_up(self, data: bytes) -> None:
        """Do not try to come back with what no server takes."""
        if self._data is data:
            self._data = self._accepted

    async def __aenter__(self) -> Self:
        """Announce the member."""
        if self._is_entered:
            raise RuntimeError("this membership has been entered and not left; make another one")
        self._is_entered = True
        self._client.on_state(self._state_changed)
        try:
            await self._announce()
        except BaseException:
            if (node := self._end()) is not None:
                take_back_own(self._client, node)
            raise
        self._begin_keeping()
        return self

    async def __aexit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        """Take the announcement back."""
        if (node := self._end()) is not None:
            await leave(self._client, node)

    def _end(self) -> Node | None:
        """Return the node to take back, and forget it: the next of its name may be another's."""
        self._is_entered = False
        self._client.forget_state(self._state_changed)
        if self._keeper is not None:
            self._keeper.cancel()  # what it is about to create it takes back itself
            self._keeper = None
        node, self._node = self._node, None
        return node if node is not None and node.owner == self._client.session else None

    def _state_changed(self, state: State) -> None:
        if state is not State.CONNECTED or self._node is None:
            return
        is_unkept = self._keeper is not None and self._keeper.cancelled()  # with all of a program's
        if not self._is_announced or (is_unkept and self._data is not self._accepted):
            self._session_changed.set()
            if is_unkept:
                self._begin_keeping()

    def _begin_keeping(self) -> None:
        self._keeper = self._client.loop.create_task(self._keep(), name="coordsvc-member")
        self._keeper.add_done_callback(self._keeper_ended)

    def _keeper_ended(self, keeper: asyncio.Task[None]) -> None:
        """It may have been coming back. Look later: who cancels all tasks may be about to end."""
        if keeper is self._keeper:
            self._client.loop.call_later(PAUSE_S, lambda: self._state_changed(self._client.state))

    async def _announce(self) -> None:
        """Create the node; one of the same name from an earlier session gives way."""
        refusals = 0
        while True:
            path, data = join(self.path, self._name or PREFIX), self._data
            try:
                self._node = await self._create(path, data)
            except NodeExists:
                # An attempt that this client gave up is taken back ahead of the next one.
                refusals += 1
                if refusals == 2 and not await self._remove_own(path):
                    await self._outlast(path)
                elif refusals > 2:  # somebody else was faster, so he lives
                    raise
            except TooLarge:
                self._give_up(data)
                raise
            else:
                self._accepted, self._last_name = data, self._node.name
                if self._data is not data:  # `set` was called meanwhile
                    await self.set(self._data)
                return

    async def _create(self, path: str, data: bytes) -> Node:
        """Create the node. Whoever gives up before the answer comes is to leave none behind."""
        client = self._client
        try:
            async with within(client.timeout_ms / 1000):
                # Each attempt queued in an outage would be a member after it, for a moment.
                if client.session != ops.NO_SESSION:
                    await client.ready(timeout=ANSWER_S)
                await taken_back(client, path)
                return await create_own(
                    client,
                    path,
                    data,
                    given_up=take_back_own,
                    sequence=self._name is None,
                    parents=True,
                    timeout=ANSWER_S,
                )
        except TimeoutError as error:
            if isinstance(error, CoordError):
                raise
            raise Timeout(client.link.with_fault("not joined in time"), path=path) from None

    async def _remove_own(self, path: str) -> bool:
        """Delete the node if it is this member's of before; tell whether the name is free."""
        before = self._node
        try:
            present = await self._client.get(path)
            if before is None or present.czxid != before.czxid:
                return False
        except NoNode:
            return True
        await leave(self._client, present)
        return True

    async def _outlast(self, path: str) -> None:
        """Wait until the name is free: who has it may be this program before it was killed.

        Raises:
            NodeExists: by then a session that is dead would have ended.

        """
        client = self._client
        patience_ms = client.link.conversation.lease.timeout_ms * PATIENCE_TENTHS // 10
        until = client.loop.time() + patience_ms / 1000
        async with client.watch(path, data=False) as events:
            holder = present = await client.exists(path)
            while _may_go(holder, present, client.session):
                try:
                    async with within(until - client.loop.time()):
                        await anext(events)
                except TimeoutError:
                    break
                present = await client.exists(path)
        if present is not None:
            raise NodeExists("this name has a member that is alive", path=path)

    @property
    def _is_announced(self) -> bool:
        return self._node is not None and self._node.owner == self._client.session

    async def _keep(self) -> None:
        told: type[CoordError] | None = None
        while True:
            await self._session_changed.wait()
            self._session_changed.clear()
            try:
                if not self._is_announced:
                    await self._announce()
                elif self._data is not self._accepted:  # an outage came between the two
                    await self.set(self._data)
            except CoordError as error:
                if isinstance(error, REFUSALS) and type(error) is not told:
                    told = type(error)
                    _report(error, is_back=self._is_announced)
                await asyncio.sleep(PAUSE_S)
                self._session_changed.set()
            else:
                told = None


async def _set_own(client: TreeClient, node: Node, data: bytes) -> None:
    """Set the data of this very node; raise as `set` does, also `NoNode` for a later one."""
    inner = client.chroot.inner(node.path)
    check, change = [ops.CHECK_CZXID, inner, node.czxid], [ops.SET, inner, data, -1, []]
    try:
        _, value = await client.request(ops.TXN, ([check], [change], []), path=node.path)
    except CoordError as error:
        if error.code != codes.MALFORMED:
            raise
        await client.set(node.path, data)  # a cluster before version 9 of the state machine
        return
    _, outcomes = cast("tuple[bool, list[tuple[int, object]]]", value)
    code, text = outcomes[0] if outcomes else (codes.NO_NODE, "")
    if code != codes.OK:
        raise error_for(code, text, path=node.path)


def _report(error: CoordError, *, is_back: bool) -> None:
    """Tell of a refusal that no caller has heard."""
    keeps = is_back or isinstance(error, TooLarge)
    what = "keeps its earlier data" if keeps else "cannot come back yet"
    asyncio.get_running_loop().call_exception_handler(
        {"message": f"a member {what}", "exception": error}
    )


def _may_go(holder: Stat | None, present: Stat | None, session: int) -> bool:
    """Tell whether the node is there that was, and may be that of a dead session."""
    if holder is None or present is None:
        return False
    return present.czxid == holder.czxid and present.owner not in (0, session)


async def members(client: TreeClient, path: str) -> AsyncIterator[tuple[Member, ...]]:
    """Yield all members in order of name: as they are, and again after each change."""
    async for nodes in follow_children(client, path):
        ordered = sorted(nodes.values(), key=lambda node: node.name)
        yield tuple(Member(node.name, node.data, node.owner) for node in ordered)
