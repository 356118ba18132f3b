"""Where aiohttp would leave an error in a cycle with its frames, and all that these hold.

A node never frees such a one (see server/process/collector.py): each client that hung up on a
long answer would cost it that answer for good. Two of aiohttp's private names are used: should they
change, nothing is lost but memory.
"""

from __future__ import annotations

import sys

from aiohttp import web

from coordsvc.server.process.collector import untangle


def untangle_route(request: web.Request) -> None:
    """Let go of a route that was made for this one 404: it holds itself."""
    if request.match_info.http_exception is not None:
        vars(request.match_info.route).pop("_handler", None)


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
