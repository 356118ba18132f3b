"""Where aiohttp would leave an error in a cycle with its frames, and all that these hold.

A node never frees such a one (see server/collector.py): each client that hung up on a long answer
would cost it that answer for good. Two of aiohttp's private names are used: should they change,
nothing is lost but memory.
"""

from __future__ import annotations

import asyncio
import sys
from typing import Final

from aiohttp import web
from aiohttp.typedefs import Handler

from coordsvc.server.collector import untangle

DELIVER_S: Final = 75.0
"""Who has not taken its answer by then is cut off, or it would keep that for good too."""


@web.middleware
async def deliver(request: web.Request, handler: Handler) -> web.StreamResponse:
    """Send the answer, so as to get hold of the error if that fails; the outermost middleware."""
    response = await handler(request)
    if request.match_info.http_exception is not None:  # a route made for this 404 holds itself
        vars(request.match_info.route).pop("_handler", None)
    transport = request.transport  # aiohttp forgets one that it closes
    try:
        async with asyncio.timeout(DELIVER_S):
            await response.prepare(request)
            await response.write_eof()
    except TimeoutError:
        if transport is not None:
            transport.abort()
    except ConnectionError as error:  # aiohttp tries once more, and so learns of it too
        untangle(error)
    return response


class TidyHandler(web.RequestHandler):
    """A connection that breaks up what its requests have left."""

    def connection_lost(self, exc: BaseException | None) -> None:
        """Let go of the requests that waited for their turn: their bodies lead back here."""
        super().connection_lost(exc)
        waiting = getattr(self, "_messages", [])
        for message, body in waiting:
            untangle(getattr(message, "exc", None))
            untangle(body.exception())
        waiting.clear()

    def handle_error(
        self,
        request: web.BaseRequest,
        status: int = 500,
        exc: BaseException | None = None,
        message: str | None = None,
    ) -> web.StreamResponse:
        """Answer what was no HTTP, or what has made a page fail."""
        is_gone = self.transport is None or self.transport.is_closing()
        if is_gone and isinstance(exc, ConnectionResetError):  # before its "100 Continue"
            self.force_close()
            response = web.StreamResponse(status=status)
        else:
            response = super().handle_error(request, status, exc, message)
        untangle(exc)
        return response

    async def finish_response(
        self, request: web.BaseRequest, resp: web.StreamResponse, start_time: float | None
    ) -> tuple[web.StreamResponse, bool]:
        """Send what is left to send, also a refusal that came before any middleware."""
        finished = await super().finish_response(request, resp, start_time)
        if isinstance(resp, web.HTTPException):
            untangle(resp)
        return finished

    def log_exception(self, *args: object, **kw: object) -> None:
        """Log it; the error of a body comes here once more, when the rest of that is skipped."""
        super().log_exception(*args, **kw)
        untangle(sys.exception())
