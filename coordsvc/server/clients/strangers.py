"""Connections to the client port for TLS, from when they are let in until they have a key."""

from __future__ import annotations

import asyncio
import socket
import ssl
from contextlib import suppress

from coordsvc.server.clients.hosts import Hosts
from coordsvc.server.tls.handshakes import Handshakes


class Strangers:
    """They count among the connections of their hosts: who says nothing holds a descriptor too."""

    def __init__(self, hosts: Hosts) -> None:
        self.waiting: dict[asyncio.Protocol, str] = {}
        """Who has yet to agree on a key, and where it comes from."""
        self.agreeing: set[asyncio.Task[None]] = set()
        self._hosts = hosts
        self._handshakes = Handshakes()

    def meet(
        self,
        client: asyncio.Protocol,
        own: socket.socket,
        tls: ssl.SSLContext,
        *,
        host: str,
        within_s: float,
    ) -> None:
        """Have `client` take over `own` once there is a key; close it if its host has too many.

        To agree on one may take `within_s`, and so may the connection's end.
        """
        if not self._hosts.admit(host):
            own.close()
            return
        self.waiting[client] = host
        task = asyncio.create_task(self._agree(client, own, tls, within_s))
        self.agreeing.add(task)
        task.add_done_callback(self.agreeing.discard)

    async def _agree(
        self, client: asyncio.Protocol, own: socket.socket, tls: ssl.SSLContext, within_s: float
    ) -> None:
        try:
            with suppress(OSError):  # whatever goes wrong is its own affair
                await self._handshakes.agree(client, own, tls, within_s, within_s)
        finally:
            self.forget(client)

    def forget(self, client: asyncio.Protocol) -> None:
        """Count it here no longer, if it ever was."""
        host = self.waiting.pop(client, None)
        if host is not None:
            self._hosts.dismiss(host)

    def close(self) -> None:
        """Break off all handshakes."""
        for task in self.agreeing:
            task.cancel()
