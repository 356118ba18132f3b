"""One connection on its way to TLS: what its caller says is kept until there is a turn for it."""

from __future__ import annotations

import asyncio
import ssl
from typing import Final, cast

from coordsvc.server.tls.secured import Cipher
from coordsvc.server.tls.turns import Turns

PIECE_BYTES: Final = 4_096
"""So much is read of who waits; the rest stays with the kernel. Most flights are shorter."""


class Flights(asyncio.BufferedProtocol):
    """The protocol of a connection until a key is agreed on."""

    __slots__ = ("_agreed", "_cipher", "_kept", "_room", "_transport", "_turns")

    _cipher: Cipher
    _transport: asyncio.Transport

    def __init__(self, turns: Turns) -> None:
        self._turns = turns
        self._agreed: asyncio.Future[None] | None = None
        """While `agree` waits; not longer, or an error and its frames would hold each other."""
        self._room = bytearray()
        self._kept = b""

    async def agree(self, context: ssl.SSLContext) -> tuple[asyncio.Transport, Cipher]:
        """Agree on a key as the server; return the connection, which reads no more, or close it.

        Raises:
            OSError: the caller has hung up, speaks no TLS, or is not let in.

        """
        try:
            if not self._transport.is_closing():
                self._cipher = Cipher.of_a_server(context)
                self._agreed = asyncio.get_running_loop().create_future()
                if self._kept:
                    self._turns.add(self._pass_on)
                await self._agreed
        except BaseException:
            self._transport.abort()
            raise
        finally:
            self._agreed = None
        if self._transport.is_closing():
            raise ConnectionResetError("it has hung up")
        return self._transport, self._cipher

    def _pass_on(self) -> None:
        flight, self._kept = self._kept, b""
        if self._agreed is None or self._agreed.done() or self._transport.is_closing():
            return
        tls, incoming, outgoing = self._cipher
        incoming.write(flight)
        try:
            tls.do_handshake()
        except ssl.SSLWantReadError:
            self._transport.resume_reading()
        except OSError as error:
            self._agreed.set_exception(error)  # the caller is told why, by an alert
        else:
            self._agreed.set_result(None)
        self._transport.write(outgoing.read())

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Keep the transport."""
        self._transport = cast("asyncio.Transport", transport)  # uvloop's is not one by its class

    def get_buffer(self, _sizehint: int) -> bytearray:
        """Return room for one piece."""
        self._room = bytearray(PIECE_BYTES)
        return self._room

    def buffer_updated(self, nbytes: int) -> None:
        """Keep the piece, and read no more until it has had its turn."""
        piece, self._room = self._room[:nbytes], bytearray()
        if not piece:
            return
        if self._agreed is not None and not self._kept:
            self._turns.add(self._pass_on)
        self._kept += piece
        self._transport.pause_reading()

    def connection_lost(self, _exc: Exception | None) -> None:
        """End `agree`. An end of the caller's words comes here too."""
        if self._agreed is not None and not self._agreed.done():
            self._agreed.set_result(None)
