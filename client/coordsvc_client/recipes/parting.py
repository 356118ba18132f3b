"""Taking back the node that announces somebody, whatever happens to who leaves."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable
from dataclasses import replace
from typing import cast

from coordsvc_client.client import TreeClient
from coordsvc_client.model import Fence, Node, Stat, stat_of
from coordsvc_client.requests import Done, ignore
from coordsvc_client.silence import NEVER
from coordsvc_client.wire import codes, ops


def take_back(client: TreeClient, path: str, *, guard: Fence) -> None:
    """Delete a node. Nobody waits who could be cancelled, and no outage is too long for it.

    What is asked later is done later. If the session ends before, the node has gone with it.
    """
    inner = client.chroot.inner
    guards = [[inner(guard.path), guard.token]]
    _ask(client, ops.DELETE, (inner(path), -1, False, guards), ignore)


def take_back_unchanged(client: TreeClient, node: Node, done: Done = ignore) -> None:
    """Delete a node as `take_back` does, unless it was set or made anew since."""
    path = client.chroot.inner(node.path)
    check, delete = [ops.CHECK_MZXID, path, node.mzxid], [ops.DELETE, path, -1, False, []]
    _ask(client, ops.TXN, ([check], [delete], []), done)


def take_back_own(client: TreeClient, node: Node, over: Callable[[], None] = lambda: None) -> None:
    """Delete a node as `take_back` does, even if it was set; not one that has taken its place."""

    def tried(code: int, _revision: int, value: object) -> None:
        if code == codes.OK and not cast("tuple[bool, object]", value)[0]:
            _ask(client, ops.STAT, (client.chroot.inner(node.path),), looked)
        else:
            over()

    def looked(code: int, _revision: int, value: object) -> None:
        if code == codes.OK and was_set_since(node, stat := stat_of(value)):
            take_back_own(client, replace(node, stat=stat), over)
        else:
            over()

    take_back_unchanged(client, node, tried)


def was_set_since(node: Node, present: Stat) -> bool:
    """Tell whether `present` is of this very node, with later data."""
    return present.czxid == node.czxid and present.mzxid > node.mzxid


async def leave(client: TreeClient, node: Node) -> None:
    """Delete a node as `take_back_own` does; wait for that, but no longer than for any call."""
    gone = asyncio.Event()
    take_back_own(client, node, gone.set)
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(client.timeout_ms / 1000):
            await gone.wait()


def _ask(client: TreeClient, op: int, args: tuple[object, ...], done: Done) -> None:
    if client.is_closed:
        done(codes.SESSION_EXPIRED, 0, None)
    else:
        client.submit(op, args, done, timeout_ms=NEVER)
