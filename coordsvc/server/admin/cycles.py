"""Where aiohttp would leave an error in a cycle with its frames, and all that these hold.

A node never frees such a one (see server/collector.py): each client that hung up on a long answer
would cost it that answer for good.
"""

from __future__ import annotations

from aiohttp import web
from aiohttp.typedefs import Handler

from coordsvc.server.collector import untangle


@web.middleware
async def deliver(request: web.Request, handler: Handler) -> web.StreamResponse:
    """Send the answer, so as to get hold of the error if that fails; the outermost middleware."""
    response = await handler(request)
    try:
        await response.prepare(request)
        await response.write_eof()
    except ConnectionError as error:  # aiohttp tries once more, and so learns of it too
        untangle(error)
    return response


class TidyHandler(web.RequestHandler):
    """A connection that does not keep for good what was no HTTP."""

    def data_received(self, data: bytes) -> None:
        """Read requests; an error among them waits for its turn, which may never come."""
        super().data_received(data)
        waiting = getattr(self, "_messages", None)  # not public: without it only memory is lost
        error = getattr(waiting[-1][0], "exc", None) if waiting else None
        if error is not None:
            untangle(error)
