"""Those who come to a port for TLS take turns at agreeing on a key.

A handshake costs a node milliseconds of CPU, and the event loop does all whose words have come in
one turn. After a change of the leader that is hundreds: the node falls silent, its clients flee to
the others with a handshake each, and these fall silent too. So it takes a turn to begin, and one
for each flight: what the caller says before it waits for an answer (RFC 8446, section 2). Nobody
has a turn while the node waits for the caller, so those who stop half-way are in nobody's way.
"""

from __future__ import annotations

import asyncio
import select
import socket
import ssl
from typing import Final

from coordsvc.server.tls.contexts import first_byte
from coordsvc.server.tls.deciphering import Deciphering
from coordsvc.server.tls.flights import Flights
from coordsvc.server.tls.secured import Secured
from coordsvc.server.tls.turns import Turns

_HUNG_UP: Final[int] = getattr(select, "POLLRDHUP", 0)  # elsewhere than on Linux only a reset shows


class Handshakes:
    """The queues of those whose words have come."""

    def __init__(self) -> None:
        self._turns = Turns()
        self._deciphering = Deciphering()

    async def agree(
        self,
        protocol: asyncio.Protocol,
        own: socket.socket,
        tls: ssl.SSLContext,
        within_s: float,
        shutdown_s: float,
    ) -> None:
        """Agree on a key with who is at `own`, and hand it to `protocol`; or close it.

        `shutdown_s` is how long the connection's end may take.

        Raises:
            OSError: it has hung up, speaks no TLS, or is not done `within_s`, its wait included.

        """
        loop = asyncio.get_running_loop()
        async with asyncio.timeout(within_s):
            try:
                await first_byte(own)  # who says nothing is in nobody's way
                await self._turns.begin(lambda: _has_hung_up(own))
            except BaseException:
                own.close()
                raise
            _, flights = await loop.connect_accepted_socket(lambda: Flights(self._turns), own)
            raw, cipher = await flights.agree(tls)
        Secured(raw, cipher, self._deciphering, shutdown_s).begin(protocol)


def _has_hung_up(own: socket.socket) -> bool:
    look = select.poll()
    look.register(own, _HUNG_UP)
    return bool(look.poll(0))
