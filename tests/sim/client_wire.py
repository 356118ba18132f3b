"""One connection of a simulated client."""

from __future__ import annotations

from typing import Final, Protocol

from coordsvc_client.endpoints import Address
from coordsvc_client.greeting import Greeting
from tests.sim.network import SimNetwork, Stream
from tests.sim.world import SECOND, Micros, Process

CONNECT: Final[Micros] = 3 * SECOND


class Owner(Protocol):
    """The client, as its connections know it."""

    name: str
    network: SimNetwork
    process: Process

    def wire_opened(self, wire: Wire) -> None:
        """A server took the connection."""

    def wire_failed(self, wire: Wire) -> None:
        """No server took the connection."""

    def received(self, wire: Wire, data: bytes) -> None:
        """Take bytes of a connection."""

    def wire_lost(self, wire: Wire) -> None:
        """The connection has ended."""


class Wire:
    """One connection."""

    def __init__(self, client: Owner, address: Address) -> None:
        self.address = address
        self.left: Wire | None = None
        """From which connection this one is to take over."""
        self.greeting: Greeting | None = None
        """Said already, before this connection is taken into use."""
        self.is_up = False
        self._client = client
        self._over = False
        self.stream: Stream = client.network.connect(
            client.process, host=client.name, remote=address.host, handler=self
        )
        client.process.after(CONNECT, self._give_up_unless_up)

    def opened(self) -> None:
        """The server took it."""
        self.is_up = True
        self._client.wire_opened(self)

    def received(self, data: bytes) -> None:
        """Bytes have come."""
        self._client.received(self, data)

    def closed(self, reason: str) -> None:
        """It has ended, or never came about."""
        if self.is_up:
            self._client.wire_lost(self)
        elif not self._over:
            self._over = True
            self._client.wire_failed(self)

    def give_up(self) -> None:
        """End it, and tell nobody."""
        self._over = True
        self.stream.abort()

    def _give_up_unless_up(self) -> None:
        if not self.is_up:
            self.stream.abort()
