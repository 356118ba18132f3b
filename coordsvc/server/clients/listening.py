"""The addresses at which clients are accepted, also when thousands come at once.

uvloop accepts one connection for each descriptor and turn, and a greeting that waits to be
accepted keeps no session alive. So a port is listened at by several descriptors.
"""

from __future__ import annotations

import asyncio
import os
import socket
from collections.abc import Callable
from itertools import cycle
from typing import Final

from coordsvc.server.accepting import stop_accepting
from coordsvc.server.process.descriptors import high_copy, left_for_clients
from coordsvc.server.socket_options import probe_after, watch_over
from coordsvc.server.tls.turns import SHARES_MAX

BACKLOG: Final = 4_096
"""Who finds it full dials again a second later at best."""
SECURE_BACKLOG: Final = 1_024
"""With TLS, where each costs a handshake, also one that has given up meanwhile."""
ACCEPTED_PER_TURN: Final = 16
CLIENTS_PER_COPY: Final = 256
"""A further descriptor is spared for so many that clients may have."""
DESCRIPTORS_PER_COPY: Final = 4
"""Itself, and what it accepts in the turns that it takes to close one that is too many."""
PROBED_TOGETHER_MAX: Final = 128
"""So many connections keep the time that they inherit, after which a silent one is probed."""
PROBED_AFTER_S: Final = range(30, 120)
"""The others take these in turn. Linux rounds such timers to seconds, and would probe all that came
together in one go: 10,000 held the cores for up to 60 ms, each minute."""


class Listeners:
    """The listening sockets of the client port."""

    def __init__(self) -> None:
        self.servers: list[asyncio.Server] = []
        """One for each address that was added."""
        self._copies: list[asyncio.Server] = []
        self._high_copies: list[int] = []
        """If this process dies, who dials it is refused at once and not after all its clients."""
        self._probed_after_s = cycle(PROBED_AFTER_S)

    @property
    def room(self) -> int:
        """How many connections may be open, for all that descriptors say."""
        return left_for_clients() - DESCRIPTORS_PER_COPY * len(self._copies)

    async def add(
        self, protocol: Callable[[], asyncio.Protocol], host: str, port: int, *, secure: bool
    ) -> None:
        """Accept connections there; of `secure` ones as many in a turn as can begin at best.

        Raises:
            OSError: the address cannot be had.

        """
        serve = asyncio.get_running_loop().create_server
        backlog = SECURE_BACKLOG if secure else BACKLOG
        server = await serve(protocol, host, port, backlog=backlog, start_serving=False)
        self.servers.append(server)
        for listener in server.sockets:
            # A client with a session ends with that; one that only reads would stay for ever.
            # Connections inherit it: to tell each took a tenth of what it costs to let one in.
            watch_over(listener, idle_s=60, interval_s=10, probes=6)
            if (copy := high_copy(listener.fileno())) is not None:
                self._high_copies.append(copy)
        await server.start_serving()
        per_turn = SHARES_MAX if secure else ACCEPTED_PER_TURN
        copies = min(per_turn - 1, self.room // CLIENTS_PER_COPY)
        for listener in list(server.sockets) * copies:
            self._copies.append(await serve(protocol, sock=listener.dup(), backlog=backlog))

    def stagger(self, accepted: socket.socket, *, among: int) -> None:
        """Have a connection probed at another time than the rest, if it is `among` many."""
        if among >= PROBED_TOGETHER_MAX:
            probe_after(accepted, next(self._probed_after_s))

    async def close(self) -> None:
        """Accept no more."""
        while self._high_copies:
            os.close(self._high_copies.pop())
        await stop_accepting([*self.servers, *self._copies])
