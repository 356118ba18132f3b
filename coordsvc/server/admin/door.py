"""The door of the HTTP ports: only so many are let in, and who waits makes room for who comes.

A connection that asks for nothing costs its owner nothing. Without a bound such ones would use up
the descriptors that the log needs for its next segment (see server/process/descriptors.py).
"""

from __future__ import annotations

import asyncio
import logging
import socket
import ssl
from collections.abc import Callable
from contextlib import suppress
from typing import Final, TypeAlias, cast

from aiohttp import web
from aiohttp.http import HttpProcessingError
from aiohttp.typedefs import Handler

from coordsvc.server.accepting import stop_accepting
from coordsvc.server.admin.cycles import TidyHandler
from coordsvc.server.tls.contexts import HANDSHAKE, SHUTDOWN_S, Stranger, first_byte
from coordsvc.server.tls.handshakes import Handshakes

CONNECTIONS_MAX: Final = 48
"""At all HTTP ports of a node together."""
LEAVING_MAX: Final = CONNECTIONS_MAX // 2
"""Of those that were asked to leave, so many may still be reading their answers."""
ACCEPTED_AT_ONCE: Final = 16
"""By each port in one turn of the loop, before they are counted."""
KEEP_ALIVE_S: Final = 75.0
"""So long a connection may be silent before its first request and after each; and a body take."""
AGREE_S: Final = 10.0
"""So long it may take until both agree on a key."""
GOODBYE_S: Final = 1.0  # requests under way get so long when the server stops


def _is_ours(record: logging.LogRecord) -> bool:
    """Tell if it is not about HTTP that cannot be read: who sent that is told, and nobody else.

    A stranger could fill a disk with it, a kilobyte for each request.
    """
    error = record.exc_info[1] if record.exc_info else None
    if isinstance(error, UnicodeEncodeError):  # aiohttp quotes that header in its answer
        return not error.object.startswith("Unknown Expect")
    return not isinstance(error, HttpProcessingError | web.RequestPayloadError)


_LOGGER: Final = logging.getLogger("aiohttp.server")
_LOGGER.addFilter(_is_ours)

Tls: TypeAlias = Callable[[], ssl.SSLContext]
"""Returns the context for the next connection."""


class Door:
    """Counts the connections of several ports together."""

    def __init__(self) -> None:
        self._runners: list[web.AppRunner] = []
        self._ports: list[asyncio.Server] = []
        self._busy: set[web.RequestHandler] = set()
        self._leaving: list[web.RequestHandler] = []
        """In the order in which they were asked to."""
        self._lines: dict[web.RequestHandler, asyncio.Transport | None] = {}
        """Of those that were answered: aiohttp forgets one that it closes."""
        self._agreeing: dict[asyncio.Task[None], None] = {}
        """With connections that have yet to agree on a key, in the order in which they came."""
        self._handshakes = Handshakes()

    async def open(
        self, app: web.Application, host: str, port: int, tls: Tls | None = None
    ) -> None:
        """Start to answer at an address with `app`, which has `attend` among its middlewares.

        With `tls`, who begins with a handshake is answered over TLS, and others in the clear: it is
        for `app` to say to whom.

        Raises:
            OSError: the address cannot be had.

        """
        if not app.frozen:  # else it is open at another address
            app.on_response_prepare.append(self._note_line)
        runner = web.AppRunner(app, shutdown_timeout=GOODBYE_S)
        self._runners.append(runner)
        await runner.setup()
        assert runner.server is not None
        loop = asyncio.get_running_loop()
        self._ports.append(
            await loop.create_server(
                self._at(runner.server, tls), host, port, backlog=ACCEPTED_AT_ONCE
            )
        )

    @property
    def addresses(self) -> list[tuple[str, int]]:
        """Where it is open: (host, port) of each socket."""
        names = [socket.getsockname() for port in self._ports for socket in port.sockets]
        return [(str(name[0]), int(name[1])) for name in names]

    async def close(self) -> None:
        """Let nobody in any more, and end what is under way."""
        await stop_accepting(self._ports)
        for task in self._agreeing:
            task.cancel()
        for runner in self._runners:
            await runner.cleanup()

    @web.middleware
    async def attend(self, request: web.Request, handler: Handler) -> web.StreamResponse:
        """Let whoever is being answered stay; who has yet to finish its question is not."""
        if request.body_exists:
            await _hear_out(request)
        self._busy.add(request.protocol)
        try:
            return await handler(request)
        finally:
            self._busy.discard(request.protocol)

    async def _note_line(self, request: web.Request, _answer: web.StreamResponse) -> None:
        """Not in `attend`: some refusals are made before any middleware."""
        self._lines.setdefault(request.protocol, request.transport)

    def _at(self, server: web.Server, tls: Tls | None) -> Callable[[], asyncio.BaseProtocol]:
        def meet() -> asyncio.BaseProtocol:
            if not self._has_room():
                return _Refused()
            if tls is None:
                return _handler(server)
            return Stranger(lambda own, _: self._meet(own, server, tls))

        return meet

    def _meet(self, own: socket.socket, server: web.Server, tls: Tls) -> None:
        task = asyncio.get_running_loop().create_task(_agree(own, server, tls, self._handshakes))
        self._agreeing[task] = None
        task.add_done_callback(lambda done: self._agreeing.pop(done, None))

    def _has_room(self) -> bool:
        """Tell whether one more may come in; ask the one to leave who has been there longest."""
        inside = [
            one for runner in self._runners if runner.server for one in runner.server.connections
        ]
        self._see_out(set(inside))
        count = len(inside) + len(self._agreeing)
        if count - len(self._leaving) < CONNECTIONS_MAX:
            return True
        if count >= 2 * CONNECTIONS_MAX:
            return False  # over TLS a farewell takes its time
        for one in inside:
            if one not in self._busy and one not in self._leaving:
                self._leaving.append(one)
                one.force_close()  # what it was answered still leaves
                return True
        for task in self._agreeing:
            del self._agreeing[task]
            task.cancel()
            return True
        return False

    def _see_out(self, inside: set[web.RequestHandler]) -> None:
        """Forget those that are gone, and cut off the oldest of too many that do not go."""
        self._leaving = [one for one in self._leaving if one in inside]
        self._lines = {one: line for one, line in self._lines.items() if one in inside}
        for line in filter(None, map(self._lines.get, self._leaving[:-LEAVING_MAX])):
            line.abort()


def _handler(server: web.Server) -> web.RequestHandler:
    loop = asyncio.get_running_loop()
    no_log = cast("logging.Logger", None)  # as aiohttp documents it, against its types
    return TidyHandler(
        server, loop=loop, logger=_LOGGER, access_log=no_log, keepalive_timeout=KEEP_ALIVE_S
    )


async def _hear_out(request: web.Request) -> None:
    """Read the body, which the request then keeps."""
    try:
        async with asyncio.timeout(KEEP_ALIVE_S):
            await request.read()
    except TimeoutError:
        raise web.HTTPRequestTimeout from None
    except (web.RequestPayloadError, OSError):
        raise web.HTTPBadRequest from None


async def _agree(own: socket.socket, server: web.Server, tls: Tls, queue: Handshakes) -> None:
    """Hand a connection to `server`: over TLS, if that is what it begins with."""
    own.setblocking(False)
    with suppress(OSError):  # whatever goes wrong is its own affair
        try:
            async with asyncio.timeout(AGREE_S):
                first = await first_byte(own)
        except BaseException:
            own.close()
            raise
        if first != HANDSHAKE:
            await _hand_over(own, _handler(server))
            return
        await _shake_hands(own, _handler(server), tls(), queue)


async def _hand_over(own: socket.socket, handler: web.RequestHandler) -> None:
    loop = asyncio.get_running_loop()
    try:
        await loop.connect_accepted_socket(lambda: handler, own)
    except BaseException:  # uvloop does not tell it, and it would keep its place for ever
        handler.force_close()
        loop.call_soon(handler.connection_lost, None)  # when its task has begun
        raise


async def _shake_hands(
    own: socket.socket, handler: web.RequestHandler, tls: ssl.SSLContext, queue: Handshakes
) -> None:
    try:
        await queue.agree(handler, own, tls, AGREE_S, SHUTDOWN_S)
    except BaseException:
        if handler.transport is None:  # nobody else tells it, and it and its parser keep each other
            handler.connection_lost(None)
        raise


class _Refused(asyncio.Protocol):
    """A connection for which there is no room."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        transport.close()
