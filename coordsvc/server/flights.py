"""One connection on its way to TLS: what its caller says is kept until there is a turn for it.

The loop's TLS works on bytes the moment they come. So until a key is agreed on, a protocol of ours
stands between the socket and it; then it steps aside, and no request passes through it.
"""

from __future__ import annotations

import asyncio
import ssl
from typing import cast


class _Early(asyncio.Protocol):
    """Keeps the first request: Python's own loop hands it over before it tells of the key."""

    def __init__(self) -> None:
        self.said = b""

    def data_received(self, data: bytes) -> None:
        self.said += data


class Flights(asyncio.Protocol):
    """The protocol of a connection in the clear, until `secure` has returned."""

    _transport: asyncio.Transport

    def __init__(self, turns: asyncio.Semaphore) -> None:
        self._turns = turns
        self._tls = asyncio.BufferedProtocol()  # hears nothing; then the loop's
        self._kept = b""
        self._came = asyncio.Event()
        self._is_lost = False

    async def secure(
        self, protocol: asyncio.Protocol, context: ssl.SSLContext, shutdown_s: float | None
    ) -> None:
        """Agree on a key as the server, and hand the connection to `protocol`; or close it.

        Raises:
            OSError: the caller has hung up, speaks no TLS, or is not let in.

        """
        early = _Early()
        try:
            secured = await self._agree(early, context, shutdown_s)
        except BaseException:
            self._transport.abort()
            raise
        self._transport.set_protocol(self._tls)
        self._read_on()
        secured.set_protocol(protocol)
        protocol.connection_made(secured)
        if early.said:
            protocol.data_received(early.said)

    async def _agree(
        self, early: _Early, context: ssl.SSLContext, shutdown_s: float | None
    ) -> asyncio.Transport:
        loop = asyncio.get_running_loop()
        if self._transport.is_closing():
            raise ConnectionResetError("it has hung up")
        passing = loop.create_task(self._pass_on_in_turns())
        try:
            secured = await loop.start_tls(
                self._transport, early, context, server_side=True, ssl_shutdown_timeout=shutdown_s
            )
        finally:
            passing.cancel()
        if secured is None or self._is_lost:  # of an end without an error the loops say nothing
            raise ConnectionResetError("it has hung up")
        return secured

    async def _pass_on_in_turns(self) -> None:
        # By now `start_tls` has put its protocol in our place; it reads only after this.
        self._tls = cast("asyncio.BufferedProtocol", self._transport.get_protocol())
        self._transport.set_protocol(self)
        while True:
            await self._came.wait()
            async with self._turns:
                self._pass_on()
                await asyncio.sleep(0)  # if that was the last flight, this task ends here
            self._read_on()

    def _pass_on(self) -> None:
        flight, self._kept = self._kept, b""
        self._came.clear()
        while flight and not self._transport.is_closing():
            room = memoryview(self._tls.get_buffer(len(flight)))
            size = min(len(room), len(flight))
            room[:size], flight = flight[:size], flight[size:]
            self._tls.buffer_updated(size)

    def _read_on(self) -> None:
        if not self._kept and not self._transport.is_closing():
            self._transport.resume_reading()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Keep the transport."""
        self._transport = cast("asyncio.Transport", transport)  # uvloop's is not one by its class

    def data_received(self, data: bytes) -> None:
        """Keep it, and read no more until it has had its turn."""
        self._kept += data
        self._transport.pause_reading()
        self._came.set()

    def connection_lost(self, exc: Exception | None) -> None:
        """Have TLS know, which ends `secure`. An end of the caller's words comes here too."""
        self._is_lost = True
        self._tls.connection_lost(exc)
