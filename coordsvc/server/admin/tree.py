"""The namespace over HTTP, to look at."""

from __future__ import annotations

from http import HTTPStatus
from typing import NamedTuple

from aiohttp import web

from coordsvc.base import limits, paths
from coordsvc.base.vocabulary import codes
from coordsvc.server.admin import views
from coordsvc.server.admin.asking import consistency_of, first_of, limit_of, number, path_of, switch
from coordsvc.server.admin.portions import Portions
from coordsvc.server.admin.problems import problem_of
from coordsvc.server.admin.views import Json
from coordsvc.server.local import Local
from coordsvc.state.events import Stat
from coordsvc.state.machine import StateMachine
from coordsvc.state.znode import Znode


class Tree:
    """Pages about nodes."""

    def __init__(self, local: Local, portions: Portions) -> None:
        self._portions = portions
        self._local = local

    def routes(self) -> list[web.RouteDef]:
        """Return what this answers."""
        return [
            web.get("/v1/tree{path:(/.*)?}", self.tree),
            web.get("/v1/node{path:(/.*)?}", self.node),
        ]

    async def tree(self, request: web.Request) -> web.Response:
        """Show a node, and with ?children those below it, as deep as ?depth says."""
        path = path_of(request)
        depth = number(request, "depth", 1, most=limits.PATH_DEPTH_MAX)
        limit, with_data = limit_of(request), switch(request, "data")
        wants_children = switch(request, "children") or "depth" in request.query
        machine = (await self._local.caught_up(*consistency_of(request))).machine
        node = machine.tree.nodes.get(path)
        if node is None:
            raise problem_of(codes.NO_NODE, f"there is no node {path}")
        page = Page(machine, limit, with_data=with_data)
        noted = page.note(path, node, depth if wants_children else 0, request.query.get("after"))
        return await self._portions.answer(
            request, _view(noted, with_data=with_data), machine.revision
        )

    async def node(self, request: web.Request) -> web.Response:
        """Answer the data of a node as it is; its numbers are in the headers."""
        path = path_of(request)
        machine = (await self._local.caught_up(*consistency_of(request))).machine
        node = machine.tree.nodes.get(path)
        if node is None:
            raise problem_of(codes.NO_NODE, f"there is no node {path}")
        headers = {
            "ETag": f'"{node.mzxid}"',
            "X-Coordsvc-Version": str(node.version),
            "X-Coordsvc-Created-Revision": str(node.czxid),
            "X-Coordsvc-Modified-Revision": str(node.mzxid),
            "X-Coordsvc-Modified-Ms": str(node.mtime),
            "X-Coordsvc-Kind": views.KINDS[node.kind],
            "X-Coordsvc-Owner": str(node.owner),
        }
        if node.data is None:
            return web.Response(status=HTTPStatus.NO_CONTENT, headers=headers)
        return web.Response(
            body=node.data, headers=headers, content_type="application/octet-stream"
        )


class Noted(NamedTuple):
    """What is to be shown of a node, as it was when it was asked for."""

    path: str
    stat: Stat
    data: bytes | None
    holders: int
    waiters: int
    children: list[Noted] | None
    next: str | None
    """The name to ask on `after`, where the list of children had to be cut."""


class Page:
    """One answer about a part of the tree: bounded in nodes, and in bytes of paths and data."""

    def __init__(self, machine: StateMachine, nodes_max: int, *, with_data: bool) -> None:
        self._machine = machine
        self._nodes_left = nodes_max
        self._bytes_left = limits.PAGE_BYTES_MAX
        self._with_data = with_data

    def note(self, path: str, node: Znode, depth: int, after: str | None = None) -> Noted:
        """Return a node with `depth` levels of children in order of name, as far as they go."""
        lock = self._machine.locks.by_path.get(path)
        held, waiting = (len(lock.holders), len(lock.queue)) if lock is not None else (0, 0)
        self._bytes_left -= len(path.encode())
        if self._with_data:
            self._bytes_left -= len(node.data or b"")
        children, more = self._children(path, node, depth, after) if depth else (None, None)
        return Noted(path, node.stat(), node.data, held, waiting, children, more)

    def _children(
        self, path: str, node: Znode, depth: int, after: str | None
    ) -> tuple[list[Noted], str | None]:
        least = paths.join(path, after) if after is not None else ""
        below = node.children or ()
        behind = (each for each in below if each > least)
        found = first_of(behind, self._nodes_left + 1, among=len(below))
        children: list[Noted] = []
        nodes = self._machine.tree.nodes
        for child_path in found:
            if self._nodes_left == 0 or self._bytes_left <= 0:
                return children, paths.name_of(children[-1].path) if children else after or ""
            child = nodes[child_path]
            self._nodes_left -= 1
            children.append(self.note(child_path, child, depth - 1 if child.children else 0))
        return children, None


def _view(node: Noted, *, with_data: bool) -> Json:
    view: Json = {
        "path": node.path,
        "name": paths.name_of(node.path),
        "stat": views.stat(node.stat),
        "lock": {"holders": node.holders, "waiters": node.waiters},
    }
    if with_data:
        view |= views.data(node.data)
    if node.children is not None:
        view["children"] = (_view(each, with_data=with_data) for each in node.children)
        view["next"] = node.next
    return view
