"""What many connections are sent in one go leaves with one system call, where there is one."""

from __future__ import annotations

import asyncio
from typing import Final

from coordsvc.server.clients.kernel_send import LOST, PIECE_BYTES_MAX, SENDS_MAX, KernelSend

FEW: Final = 4
"""Connections that are better sent to one by one: preparing the call costs as much as it saves."""


class Together:
    """Gathers what is to be sent, one piece for each connection.

    Call `leave` before anything else happens to the connections: what is added is not in the
    buffers of their transports, and a socket that is closed gives its number to another one.
    """

    __slots__ = ("_descriptors", "_kernel", "_pieces", "_transports")

    def __init__(self, kernel: KernelSend) -> None:
        self._kernel: KernelSend | None = kernel
        self._transports: list[asyncio.Transport] = []
        self._descriptors: list[int] = []
        self._pieces: list[bytes] = []

    def add(self, transport: asyncio.Transport, descriptor: int, data: bytes) -> None:
        """Send `data` to a connection with no TLS on it, whose socket is `descriptor`."""
        if (
            self._kernel is None
            or len(data) > PIECE_BYTES_MAX
            or transport.get_write_buffer_size()
            or transport.is_closing()  # it drops what it is given: nothing may follow a gap
        ):
            transport.write(data)  # in its turn
            return
        self._transports.append(transport)
        self._descriptors.append(descriptor)
        self._pieces.append(data)
        if len(self._pieces) == SENDS_MAX:
            self.leave()

    def leave(self) -> None:
        """Send what was added. What a socket has no room for now is left to its transport."""
        transports, pieces = self._transports, self._pieces
        if not pieces or self._kernel is None:
            return
        sent = self._kernel.send(self._descriptors, pieces)
        self._transports, self._descriptors, self._pieces = [], [], []
        for at, size in enumerate(sent):
            if size == LOST:
                transports[at].abort()
                self.close()  # whatever it still holds is not to come out later
            elif size != len(pieces[at]):  # after an error the transport finds out what is wrong
                transports[at].write(pieces[at][max(size, 0) :])

    def close(self) -> None:
        """Release what it sends by; from now on everything is left to the transports."""
        if self._kernel is not None:
            self._kernel.close()
            self._kernel = None
