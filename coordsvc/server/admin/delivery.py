"""Answers on their way to those who asked: bounded in time, and the long ones in bytes together.

An answer stays in memory until its last byte is taken, and a caller need not read.
"""

from __future__ import annotations

import asyncio
from typing import Final

from aiohttp import hdrs, web
from aiohttp.typedefs import Handler

from coordsvc.base import limits
from coordsvc.base.vocabulary import codes
from coordsvc.server.admin.cycles import untangle_route
from coordsvc.server.admin.problems import problem_of, response_of
from coordsvc.server.process.collector import untangle

DELIVER_S: Final = 75.0
"""Who has not taken its answer by then is cut off."""
SHORT_BYTES_MAX: Final = limits.DATA_BYTES_MAX
"""Such an answer is never refused: the number of connections bounds these."""
LONG_BYTES_MAX: Final = 64 * limits.MIB
"""While longer ones of so many bytes are on their way, the next is refused."""


class Delivery:
    """Of the answers of all HTTP ports of a node."""

    def __init__(self) -> None:
        self._long_bytes = 0

    @web.middleware
    async def deliver(self, request: web.Request, handler: Handler) -> web.StreamResponse:
        """Send the answer, or 503 if there is no room for it; the outermost middleware."""
        response = await handler(request)
        untangle_route(request)
        size = _bytes_kept(response)
        if size <= SHORT_BYTES_MAX or request.method != hdrs.METH_GET:  # 503: nothing was done
            return await _send(request, response)
        if self._long_bytes >= LONG_BYTES_MAX:
            text = "others have yet to take their long answers; try again, or with a lower limit"
            response = response_of(problem_of(codes.OVERLOADED, text))
            return await _send(request, response)
        self._long_bytes += size
        try:
            return await _send(request, response)
        finally:
            self._long_bytes -= size


def _bytes_kept(response: web.StreamResponse) -> int:
    """Return the size of its body; what is streamed has none."""
    return (response.content_length or 0) if isinstance(response, web.Response) else 0


async def _send(request: web.Request, response: web.StreamResponse) -> web.StreamResponse:
    """Return when its last byte has left: that keeps all of it, and over TLS no close awaits it."""
    transport = request.transport  # aiohttp forgets one that it closes
    try:
        async with asyncio.timeout(DELIVER_S):
            await response.prepare(request)
            await response.write_eof()
            if transport is not None and not transport.is_closing():
                transport.set_write_buffer_limits(0)
                await request.writer.drain()
    except TimeoutError:
        if transport is not None:
            transport.abort()
    except ConnectionError as error:  # aiohttp tries once more, and so learns of it too
        untangle(error)
    return response
