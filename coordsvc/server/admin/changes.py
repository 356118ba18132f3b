"""The latest changes to the tree over HTTP: what has happened, for people who look."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from aiohttp import web

from coordsvc.base import limits, paths
from coordsvc.base.vocabulary import messages, ops
from coordsvc.server.admin.asking import consistency_of, limit_of, number_of
from coordsvc.server.admin.portions import Portions
from coordsvc.server.admin.views import Json
from coordsvc.server.local import Local
from coordsvc.state.events import Event

WORDS: Final[Mapping[int, str]] = {
    ops.CREATED: "created",
    ops.CHANGED: "changed",
    ops.DELETED: "deleted",
}


class Changes:
    """The page about changes: the history that watches resume from, read backwards."""

    def __init__(self, local: Local, portions: Portions) -> None:
        self._portions = portions
        self._local = local

    def routes(self) -> list[web.RouteDef]:
        """Return what this answers."""
        return [web.get("/v1/changes", self.changes)]

    async def changes(self, request: web.Request) -> web.Response:
        """List the latest changes, newest first; behind `complete_after` none is missing."""
        limit, prefix = limit_of(request), request.query.get("prefix", paths.ROOT)
        after = number_of(request.query.get("after", "0"), "after")
        machine = (await self._local.caught_up(*consistency_of(request))).machine
        history = machine.history
        complete_after = max(after, history.compacted)
        shown: list[Event] = []
        room = limits.PAGE_BYTES_MAX
        for event in reversed(history.events):
            if event.revision <= after:
                break
            if not paths.is_within(event.path, prefix):
                continue
            if len(shown) == limit or room <= 0:
                complete_after = event.revision
                break
            room -= len(event.path.encode())
            shown.append(event)
        view = {"changes": (_view(event) for event in shown), "complete_after": complete_after}
        return await self._portions.answer(request, view, machine.revision)


def _view(event: Event) -> Json:
    stat = dict(zip(messages.STAT_FIELDS, event.stat, strict=True))
    is_gone = event.kind == ops.DELETED  # its numbers are those from before
    return {
        "revision": event.revision,
        "change": WORDS[event.kind],
        "path": event.path,
        "version": None if is_gone else stat["version"],
        "at": None if is_gone else stat["mtime"],
    }
