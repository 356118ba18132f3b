"""Long answers in JSON are written out a portion in each turn of the event loop.

Ten thousand nodes or connections take a tenth of a second, for which every client would wait.
So a page notes what it is to show, at one revision, and leaves the rest to iterators.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator
from contextlib import AsyncExitStack
from http import HTTPStatus
from io import StringIO
from itertools import islice
from time import perf_counter
from types import NoneType
from typing import Final, TypeGuard

from aiohttp import web

from coordsvc.base import limits
from coordsvc.base.ids import Index
from coordsvc.server.admin.views import Json

TURN_S: Final = 0.001
SHORT_BYTES_MAX: Final = 128 * limits.KIB
"""Some hundred items. Not a time: a busy machine would put a monitor behind all long answers."""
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
        made, rest, is_long = StringIO(), _pieces_of(view), False
        async with AsyncExitStack() as held:
            while _has_more_after_a_portion(made, rest):
                if not is_long and made.tell() > SHORT_BYTES_MAX:
                    await held.enter_async_context(self._long)
                    is_long = True
                await asyncio.sleep(0)
                if request.transport is None:  # it has hung up, and keeps a place at the door
                    return web.Response(status=HTTPStatus.SERVICE_UNAVAILABLE)
        headers = {} if revision is None else {REVISION: str(revision)}
        return web.json_response(text=made.getvalue(), headers=headers)


def _has_more_after_a_portion(made: StringIO, rest: Iterator[str]) -> bool:
    until = perf_counter() + TURN_S
    for piece in rest:
        made.write(piece)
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
