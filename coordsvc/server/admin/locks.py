"""Locks over HTTP: who holds them, who waits, breaking one, checking a token."""

from __future__ import annotations

from functools import partial
from itertools import islice
from typing import Final

from aiohttp import web

from coordsvc.base import limits, paths
from coordsvc.base.ports import Logger
from coordsvc.base.vocabulary import codes, ops
from coordsvc.server.admin import views
from coordsvc.server.admin.access import Access, changing, require_caller
from coordsvc.server.admin.asking import (
    body_of,
    consistency_of,
    limit_of,
    number_in,
    page_of,
    path_of,
    text_in,
)
from coordsvc.server.admin.portions import Portions
from coordsvc.server.admin.problems import problem_of
from coordsvc.server.admin.views import Json
from coordsvc.server.local import Local

CLAIMS_MAX: Final = 10_000
"""Who holds a lock or waits for one: behind so many a page ends, whatever its limit."""
LISTED_MAX: Final = 1_000
"""Of one lock's holders in a list of locks, and of its waiters."""


class Locks:
    """Pages about locks."""

    def __init__(self, local: Local, access: Access, log: Logger, portions: Portions) -> None:
        self._portions = portions
        self._local = local
        self._access = access
        self._log = log

    def routes(self) -> list[web.RouteDef]:
        """Return what this answers."""
        return [
            web.get("/v1/locks", self.locks),
            web.get("/v1/locks{path:/.*}", self.lock),
            web.post("/v1/locks{path:/.*}/break", changing(self._access, self.break_)),
            web.post("/v1/fence/check", self.check),
        ]

    async def locks(self, request: web.Request) -> web.Response:
        """List locks that are held or waited for, in order of path, a page at a time."""
        limit = limit_of(request)
        prefix, after = request.query.get("prefix", paths.ROOT), request.query.get("after", "")
        machine = (await self._local.caught_up(*consistency_of(request))).machine
        by_path = machine.locks.by_path
        behind = (path for path in by_path if path > after and paths.is_within(path, prefix))
        page, more = page_of(behind, limit, among=len(by_path))
        shown: list[Json] = []
        room, room_bytes = CLAIMS_MAX, limits.PAGE_BYTES_MAX
        for path in page:
            if room <= 0 or room_bytes <= 0:  # thousands may wait for each
                more = page[len(shown) - 1]
                break
            live = by_path[path]
            claims = (
                *islice(live.holders.values(), LISTED_MAX),
                *islice(live.queue.values(), LISTED_MAX),
            )
            room -= len(claims)
            room_bytes -= len(path.encode()) + sum(len(claim.note.encode()) for claim in claims)
            shown.append(views.lock(machine, path, LISTED_MAX))
        return await self._portions.answer(
            request, {"locks": iter(shown), "next": more}, machine.revision
        )

    async def lock(self, request: web.Request) -> web.Response:
        """Show one lock; a node that nobody locked has one without holders and waiters."""
        path = path_of(request)
        machine = (await self._local.caught_up(*consistency_of(request))).machine
        if path not in machine.tree.nodes:
            raise problem_of(codes.NO_NODE, f"there is no node {path}")
        return await self._portions.answer(request, views.lock(machine, path), machine.revision)

    async def break_(self, request: web.Request) -> web.Response:
        """Take a lock from all its holders; the next in the queue gets it.

        With a `token` in the body, only if that holds the lock.
        """
        path, body = path_of(request), await body_of(request)
        note, check = text_in(body, "note", ""), partial(require_caller, request)
        if "token" in body:
            token = number_in(body, "token")
            applied = await self._local.order(ops.BREAK_TOKEN, path, token, note, check=check)
        else:
            applied = await self._local.order(ops.BREAK, path, note, check=check)
        self._log.warning(
            "lock broken by an operator" if applied.code == codes.OK else "lock not broken",
            path=path, by=request.remote, note=note, code=applied.code, holders=applied.value,
        )  # fmt: skip
        if applied.code == codes.STALE_TOKEN:
            raise problem_of(applied.code, f"that token does not hold the lock {path} any more")
        if applied.code != codes.OK:
            raise problem_of(applied.code, f"the lock {path} was not broken")
        return web.json_response({"path": path, "broken": applied.value})

    async def check(self, request: web.Request) -> web.Response:
        """Tell whether a token holds its lock now; changes nothing."""
        body = await body_of(request)
        path, token = text_in(body, "lock"), number_in(body, "token")
        machine = (await self._local.caught_up(*consistency_of(request))).machine
        valid = machine.locks.is_valid(path, token)
        return web.json_response(
            {"lock": path, "token": token, "valid": valid, "revision": machine.revision}
        )
