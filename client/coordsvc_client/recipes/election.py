"""One leader among many, and a way for everybody to see who it is.

The candidates queue for the lock at `path`. Who holds it puts its value into the ephemeral node
`path/leader`, guarded by the lock's token, so that a former leader can never overwrite it.
`coordctl elect` does the same: either sees the other's leaders.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator
from dataclasses import dataclass
from functools import partial
from types import TracebackType

from coordsvc_client.chroot import join
from coordsvc_client.client import TreeClient
from coordsvc_client.errors import CoordError, NodeExists, NoNode
from coordsvc_client.model import Data, Node, Seconds, bytes_of
from coordsvc_client.recipes.following import PAUSE_S, follow_children
from coordsvc_client.recipes.lock import Held, Lock, acquire
from coordsvc_client.recipes.parting import create_own, take_back, take_back_unchanged

LEADER = "leader"
NOTE_MAX = 200


@dataclass(frozen=True, slots=True)
class Leader:
    """Who leads: the value it announced and the fencing token of its term."""

    value: bytes
    token: int

    @property
    def text(self) -> str:
        """The value as UTF-8 text."""
        return self.value.decode()


class Campaign:
    """`async with election.campaign() as term:`; the body runs only while this client leads."""

    def __init__(self, client: TreeClient, path: str, value: bytes, wait: Seconds | None) -> None:
        self._client = client
        self._value = value
        self._lock = Lock(client, path, wait=wait, note=_note_of(value))

    async def __aenter__(self) -> Held:
        """Wait to be elected, then announce the value."""
        held = await self._lock.__aenter__()
        try:
            await _announce(self._client, held, self._value)
        except BaseException as error:
            await self._lock.__aexit__(type(error), error, error.__traceback__)
            raise
        return held

    async def __aexit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        """Take the announcement back and resign."""
        await self._lock.__aexit__(exc_type, exc, traceback)


def _note_of(value: bytes) -> str:
    return value.decode(errors="replace")[:NOTE_MAX]


async def _announce(client: TreeClient, held: Held, value: bytes) -> None:
    """Say who leads, until the lock ends. Then that is taken back, and the lock behind it."""
    node = join(held.path, LEADER)
    held.at_end(lambda: take_back(client, node, guard=held))
    while True:
        try:
            said = await create_own(client, node, value, given_up=take_back_unchanged, guard=held)
        except NodeExists:  # of a leader whose lock was broken; the token permits to go on
            with contextlib.suppress(NoNode):
                await client.delete(node, guard=held)
        else:  # the token of a broken lock takes nothing back, and observers wait for that
            held.at_end(partial(take_back_unchanged, client, said))
            held.check()  # an outage may have outlasted the lease, though not the session
            return


class Election:
    """Leadership of whatever `path` stands for."""

    def __init__(self, client: TreeClient, path: str, *, value: Data = b"") -> None:
        self.path = path
        self._client = client
        self._value = bytes_of(value) or b""

    def campaign(self, *, wait: Seconds | None = None) -> Campaign:
        """Return the context in which this client leads; entering waits for the election.

        Raises:
            LockNotAcquired: on entering, if not elected within `wait`.
            LockLost: on leaving, if the leadership was lost; the body was cancelled. On entering,
                if it was lost before it was announced.

        """
        return Campaign(self._client, self.path, self._value, wait)

    async def win(self, *, wait: Seconds | None = None) -> Held:
        """Wait to be elected. It ends with `release`; nobody is cancelled if it is lost before.

        For who cannot be cancelled, as a thread. Everybody else has `campaign`.

        Raises:
            LockNotAcquired: not within `wait`.
            LockLost: the leadership was lost before it was announced.

        """
        held = await acquire(self._client, self.path, wait=wait, note=_note_of(self._value))
        try:
            await _announce(self._client, held, self._value)
        except BaseException:
            await held.release()
            raise
        return held

    async def leader(self) -> Leader | None:
        """Return who leads now, or None if nobody does or it has not yet announced itself."""
        try:
            node = await self._client.get(join(self.path, LEADER))
        except NoNode:
            return None
        return await self._leader_of(node)

    async def observe(self) -> AsyncIterator[Leader | None]:
        """Yield who leads now, None if nobody does, and the same again after each change."""
        last: Leader | None = None
        first = True
        node_path = join(self.path, LEADER)
        async for nodes in follow_children(self._client, self.path):
            node = nodes.get(node_path)
            leader = None if node is None else await self._leader_in_time(node)
            if first or leader != last:
                last, first = leader, False
                yield leader

    async def _leader_in_time(self, node: Node) -> Leader | None:
        """Return the leader that wrote the node; wait for it as long as it takes."""
        while True:
            try:
                return await self._leader_of(node)
            except CoordError as error:
                if not error.retryable:
                    raise
                await asyncio.sleep(PAUSE_S)

    async def _leader_of(self, node: Node) -> Leader | None:
        """Return the leader that wrote the node, if the term in which it did still lasts."""
        try:
            lock = await self._client.lock_info(self.path)
        except NoNode:  # the leader has gone meanwhile, and the election behind it
            return None
        for claim in lock.holders:
            if claim.session == node.owner and claim.token < node.czxid:
                return Leader(node.data, claim.token)
        return None
