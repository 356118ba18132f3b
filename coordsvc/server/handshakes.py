"""Those who come to a port for TLS take turns at agreeing on a key.

A handshake costs a node milliseconds of CPU, and the event loop does all whose words have come in
one turn. After a change of the leader that is hundreds: the node falls silent, its clients flee to
the others with a handshake each, and these fall silent too.
"""

from __future__ import annotations

import asyncio
import select
import socket
import ssl
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from coordsvc.server.tls import first_byte

AT_ONCE: Final = 2
"""So many begin in two turns of the loop, which is what it takes to call the next."""
BEGUN_MAX: Final = 256
"""The last words of so many can come in one turn, at a millisecond each with a certificate."""
BEGUN_S: Final = 2.0
"""So long one that has begun keeps its place when another needs it."""
_HUNG_UP: Final[int] = getattr(select, "POLLRDHUP", 0)  # elsewhere than on Linux only a reset shows


class Handshakes:
    """The queue of those whose first words have come."""

    def __init__(self) -> None:
        self._turns = asyncio.Semaphore(AT_ONCE)
        self._places = asyncio.Semaphore(BEGUN_MAX)
        self._unhurried: dict[asyncio.Timeout, float] = {}
        """Of those that have a place: when they got it, in that order."""

    async def agree(
        self,
        protocol: Callable[[], asyncio.Protocol],
        own: socket.socket,
        tls: ssl.SSLContext,
        within_s: float,
        shutdown_s: float | None = None,
    ) -> None:
        """Agree on a key with who is at `own`, and hand it to a protocol; or close it.

        `shutdown_s` is how long the connection's end may take, if not as long as the loop allows.

        Raises:
            OSError: it has hung up, speaks no TLS, or is not done `within_s`, its wait included.

        """
        loop = asyncio.get_running_loop()
        async with asyncio.timeout(within_s) as limit:
            try:
                await self._wait_for_a_place(own)
            except BaseException:
                own.close()
                raise
            self._unhurried[limit] = loop.time()
            try:
                await loop.connect_accepted_socket(
                    protocol, own, ssl=tls, ssl_shutdown_timeout=shutdown_s
                )
            finally:
                self._unhurried.pop(limit, None)
                self._places.release()

    async def _wait_for_a_place(self, own: socket.socket) -> None:
        await first_byte(own)  # who says nothing is in nobody's way
        async with self._turns:
            await asyncio.sleep(0)
            look = select.poll()
            look.register(own, _HUNG_UP)
            if look.poll(0):
                raise ConnectionResetError("it has given up waiting")
            if self._places.locked() and self._unhurried:
                self._hurry(next(iter(self._unhurried)))
            await self._places.acquire()

    def _hurry(self, limit: asyncio.Timeout) -> None:
        end = self._unhurried.pop(limit) + BEGUN_S
        with suppress(RuntimeError):  # its time is up already
            limit.reschedule(min(end, limit.when() or end))
