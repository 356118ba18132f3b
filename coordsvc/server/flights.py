"""One connection on its way to TLS: what its caller says is kept until there is a turn for it.

The loop's TLS works on bytes the moment they come. So until a key is agreed on, a protocol of ours
stands between the socket and it; then it steps aside, and no request passes through it.
"""

from __future__ import annotations

import asyncio
import ssl
from typing import Final, cast

from coordsvc.server.turns import Turns

PIECE_BYTES: Final = 4_096
"""So much is read of who waits; the rest stays with the kernel. Most flights are shorter."""


class _Early(asyncio.Protocol):
    """Keeps the first request: Python's own loop hands it over before it tells of the key."""

    def __init__(self) -> None:
        self.said = b""

    def data_received(self, data: bytes) -> None:
        self.said += data


class Flights(asyncio.BufferedProtocol):
    """The protocol of a connection in the clear, until `secure` has returned."""

    __slots__ = ("_kept", "_room", "_tls", "_transport", "_turns")

    _transport: asyncio.Transport

    def __init__(self, turns: Turns) -> None:
        self._turns = turns
        self._tls: asyncio.BufferedProtocol | None = None
        self._room = bytearray()
        self._kept = b""

    async def secure(
        self, protocol: asyncio.Protocol, context: ssl.SSLContext, shutdown_s: float | None
    ) -> None:
        """Agree on a key as the server, and hand the connection to `protocol`; or close it.

        Raises:
            OSError: the caller has hung up, speaks no TLS, or is not let in.

        """
        loop, transport, early = asyncio.get_running_loop(), self._transport, _Early()
        if transport.is_closing():
            raise ConnectionResetError("it has hung up")
        loop.call_soon(self._step_in)  # after `start_tls` has taken our place, before it reads
        try:
            secured = await loop.start_tls(
                transport, early, context, server_side=True, ssl_shutdown_timeout=shutdown_s
            )
        except BaseException:
            transport.abort()
            raise
        if secured is None or self._tls is None:
            raise ConnectionResetError("it has hung up")  # the loops take that for no error
        transport.set_protocol(self._tls)
        secured.set_protocol(protocol)
        protocol.connection_made(secured)
        if early.said:
            protocol.data_received(early.said)

    def _step_in(self) -> None:
        self._tls = cast("asyncio.BufferedProtocol", self._transport.get_protocol())
        self._transport.set_protocol(self)
        if self._kept:
            self._turns.add(self._pass_on)

    def _pass_on(self) -> None:
        flight, self._kept = self._kept, b""
        if self._tls is None or self._transport.is_closing():
            return
        memoryview(self._tls.get_buffer(len(flight)))[: len(flight)] = flight
        self._tls.buffer_updated(len(flight))
        # If that was the last flight, `secure` is to hand the connection over first.
        asyncio.get_running_loop().call_soon(self._read_on)

    def _read_on(self) -> None:
        if not self._kept and not self._transport.is_closing():
            self._transport.resume_reading()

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
        if self._tls is not None and not self._kept:
            self._turns.add(self._pass_on)
        self._kept += piece
        self._transport.pause_reading()

    def connection_lost(self, exc: Exception | None) -> None:
        """Have TLS know, which ends `secure`. An end of the caller's words comes here too."""
        tls, self._tls = self._tls, None
        if tls is not None:
            tls.connection_lost(exc)
