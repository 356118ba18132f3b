"""Taking back the node that announces somebody, whatever happens to who leaves."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable
from typing import Final, cast
from weakref import WeakKeyDictionary

from coordsvc_client.client import TreeClient
from coordsvc_client.model import Fence, Node, Seconds
from coordsvc_client.records import stat_of
from coordsvc_client.requests import ignore
from coordsvc_client.silence import NEVER
from coordsvc_client.timeouts import within
from coordsvc_client.wire import codes, ops

_under_way: Final = WeakKeyDictionary[TreeClient, dict[str, list[asyncio.Event]]]()
"""What `take_back_own` has not finished, by its path."""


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


def take_back_own(client: TreeClient, node: Node) -> asyncio.Event:
    """Delete a node as `take_back` does, but not a later one of its name; return its being done.

    A cluster before version 9 of the state machine cannot tell them apart, and is asked again
    without the condition. What was asked meanwhile is done first there: see `taken_back`.
    """
    done = asyncio.Event()
    if client.is_closed:
        done.set()
        return done
    under_way = _under_way.setdefault(client, {})
    path = client.chroot.inner(node.path)
    delete: tuple[object, ...] = (path, -1, False, [])

    def finish(_code: int, _revision: int, _value: object) -> None:
        under_way[node.path].remove(done)
        if not under_way[node.path]:
            del under_way[node.path]
        done.set()

    def answered(code: int, revision: int, value: object) -> None:
        if code == codes.MALFORMED and not client.is_closed:
            client.submit(ops.DELETE, delete, finish, timeout_ms=NEVER)
        else:
            finish(code, revision, value)

    check = [ops.CHECK_CZXID, path, node.czxid]
    client.submit(ops.TXN, ([check], [[ops.DELETE, *delete]], []), answered, timeout_ms=NEVER)
    under_way.setdefault(node.path, []).append(done)
    return done


async def create_own(
    client: TreeClient,
    path: str,
    data: bytes,
    *,
    given_up: Callable[[TreeClient, Node], object],
    sequence: bool = False,
    parents: bool = False,
    guard: Fence | None = None,
    timeout: Seconds | None = None,
) -> Node:
    """Create an ephemeral node as `create` does; `given_up` gets it if the caller is cancelled."""

    def node_of(value: object) -> Node:
        made, stat = cast("tuple[str, object]", value)
        return Node(client.chroot.outer(made), data, stat_of(stat))

    inner = client.chroot.inner
    guards = [] if guard is None else [[inner(guard.path), guard.token]]
    _, value = await client.request(
        ops.CREATE,
        (inner(path), data, ops.EPHEMERAL, sequence, parents, 0, guards),
        path=path,
        timeout=timeout,
        given_up=lambda value: given_up(client, node_of(value)),
    )
    return node_of(value)


async def taken_back(client: TreeClient, path: str) -> None:
    """Return when `take_back_own` will delete nothing at `path` any more."""
    for done in list(_under_way.get(client, {}).get(path, ())):
        await done.wait()


async def leave(client: TreeClient, node: Node) -> None:
    """Delete a node as `take_back_own` does; wait for that, but no longer than for any call."""
    gone = take_back_own(client, node)
    with contextlib.suppress(TimeoutError):
        async with within(client.timeout_ms / 1000):
            await gone.wait()
