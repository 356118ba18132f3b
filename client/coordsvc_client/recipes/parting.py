"""Taking back the node that announces somebody, whatever happens to who leaves."""

from __future__ import annotations

import asyncio
import contextlib

from coordsvc_client.client import TreeClient
from coordsvc_client.model import Fence, Node
from coordsvc_client.requests import Done, ignore
from coordsvc_client.silence import NEVER
from coordsvc_client.wire import codes, ops


def take_back(client: TreeClient, path: str, *, guard: Fence) -> None:
    """Delete a node. Nobody waits who could be cancelled, and no outage is too long for it.

    What is asked later is done later. If the session ends before, the node has gone with it.
    """
    if client.is_closed:
        return
    inner = client.chroot.inner
    guards = [[inner(guard.path), guard.token]]
    client.submit(ops.DELETE, (inner(path), -1, False, guards), ignore, timeout_ms=NEVER)


def take_back_unchanged(client: TreeClient, node: Node) -> None:
    """Delete a node as `take_back` does, unless it was set or made anew since."""
    if not client.is_closed:
        path = client.chroot.inner(node.path)
        check, delete = [ops.CHECK_MZXID, path, node.mzxid], [ops.DELETE, path, -1, False, []]
        client.submit(ops.TXN, ([check], [delete], []), ignore, timeout_ms=NEVER)


def take_back_own(client: TreeClient, node: Node, done: Done = ignore) -> None:
    """Delete a node as `take_back` does, but not a later one of its name.

    A cluster before version 9 of the state machine cannot tell them apart.
    """
    path = client.chroot.inner(node.path)
    delete: tuple[object, ...] = (path, -1, False, [])

    def answered(code: int, revision: int, value: object) -> None:
        if code == codes.MALFORMED and not client.is_closed:
            client.submit(ops.DELETE, delete, done, timeout_ms=NEVER)
        else:
            done(code, revision, value)

    if not client.is_closed:
        check = [ops.CHECK_CZXID, path, node.czxid]
        client.submit(ops.TXN, ([check], [[ops.DELETE, *delete]], []), answered, timeout_ms=NEVER)


async def leave(client: TreeClient, node: Node) -> None:
    """Delete a node as `take_back_own` does; wait for that, but no longer than for any call."""
    if client.is_closed:
        return
    gone = asyncio.Event()
    take_back_own(client, node, lambda _code, _revision, _value: gone.set())
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(client.timeout_ms / 1000):
            await gone.wait()
