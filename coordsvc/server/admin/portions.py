"""Long answers in JSON are written out a portion in each turn of the event loop.

Ten thousand nodes or connections take a tenth of a second, for which every client would wait.
So a page notes what it is to show, at one revision, and leaves the rest to iterators.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator
from http import HTTPStatus
from itertools import islice
from time import perf_counter
from types import NoneType
from typing import Final, TypeGuard

from aiohttp import web

from coordsvc.base.ids import Index
from coordsvc.server.admin.views import Json

TURN_S: Final = 0.001
TOGETHER: Final = 32
"""So many items are encoded in one call; one by one they take twice as long."""
REVISION: Final = "X-Coordsvc-Revision"
_PLAIN: Final = frozenset({NoneType, bool, int, float, str, list, tuple, dict})
"""Iterators are of many types: each compiled generator has its own."""


class Portions:
    """Of all HTTP ports of a node. Long answers are made one after the other, to bound memory."""

    def __init__(self) -> None:
        self._long = asyncio.Lock()

    async def answer(
        self, request: web.Request, view: Json, revision: Index | None = None
    ) -> web.Response:
        """Return the answer of a view, which shows the state at `revision` if it shows any.

        An iterator stands for a list: as a value of `view`, or of an object in such a list.
        """
        made: list[str] = []
        rest = _pieces_of(view)
        if _has_more_after_a_portion(made, rest):
            async with self._long:
                has_more = True
                while has_more:
                    await asyncio.sleep(0)
                    if request.transport is None:  # it has hung up, and keeps a place at the door
                        return web.Response(status=HTTPStatus.SERVICE_UNAVAILABLE)
                    has_more = _has_more_after_a_portion(made, rest)
        headers = {} if revision is None else {REVISION: str(revision)}
        return web.json_response(text="".join(made), headers=headers)


def _has_more_after_a_portion(made: list[str], rest: Iterator[str]) -> bool:
    until = perf_counter() + TURN_S
    for piece in rest:
        made.append(piece)
        if perf_counter() > until:
            return True
    return False


def _pieces_of(value: object) -> Iterator[str]:
    if isinstance(value, Iterator):
        yield "["
        yield from _items_of(value)
        yield "]"
    elif _has_iterators(value):
        for place, (name, item) in enumerate(value.items()):
            yield f"{', ' if place else '{'}{json.dumps(name)}: "
            yield from _pieces_of(item)
        yield "}"
    else:
        yield json.dumps(value)


def _items_of(items: Iterator[object]) -> Iterator[str]:
    comma = ""
    while some := list(islice(items, TOGETHER)):
        if any(map(_has_iterators, some)):
            for item in some:
                yield comma
                yield from _pieces_of(item)
                comma = ", "
        else:
            yield comma + json.dumps(some)[1:-1]
        comma = ", "


def _has_iterators(value: object) -> TypeGuard[Json]:
    return isinstance(value, dict) and not _PLAIN.issuperset(map(type, value.values()))
