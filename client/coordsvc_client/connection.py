"""One connection to a server, as the event loop sees it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Protocol, cast

from coordsvc_client.endpoints import Address
from coordsvc_client.greeting import Greeting
from coordsvc_client.upload import FEW, Upload


class Owner(Protocol):
    """Whom connections serve, one at a time.

    Who names this as a base is called directly when compiled.
    """

    __slots__ = ()

    connection: Connection | None
    """The one in use."""
    clock: Callable[[], int]
    """Milliseconds, as the conversation counts them."""

    def receive(self, connection: Connection, data: bytes) -> None:
        """Take bytes of a connection."""

    def poke(self) -> None:
        """Send what has been asked, at the end of this turn of the loop."""

    def lost(self, connection: Connection) -> None:
        """Have a connection left that has ended, or is of no more use."""


class Connection(asyncio.Protocol):
    """One connection: hands over what happens to it, as long as it is the current one."""

    __slots__ = (
        "_link",
        "address",
        "fault",
        "gone",
        "greeting",
        "judged",
        "paused",
        "transport",
        "upload",
        "written",
    )

    def __init__(self, link: Owner, address: Address) -> None:
        self._link = link
        self.address = address
        self.transport: asyncio.Transport | None = None
        self.gone: bool = False
        self.fault: str = ""
        """Why it has ended, if by an error: TLS 1.3 refuses a certificate only so."""
        self.paused: bool = False
        self.greeting: Greeting | None = None
        """Said already, before this connection is taken into use."""
        self.judged: asyncio.Event = asyncio.Event()
        """Set once the greeting has a verdict, or the connection is gone."""
        self.upload: Upload = Upload()
        self.written: int = 0
        """Bytes since the last look at the upload, which costs a system call."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Keep the transport. The link greets when it takes this connection into use."""
        self.transport = cast("asyncio.Transport", transport)  # uvloop's is not one by its class

    def data_received(self, data: bytes) -> None:
        """Hand over bytes; before the connection is in use, they belong to the greeting."""
        if self.greeting is None:
            self._link.receive(self, data)
        elif self.greeting.receive(data) is not None:
            self.judged.set()

    def greet(self, greeting: Greeting) -> None:
        """Send the first words, ahead of being taken into use."""
        assert self.transport is not None
        self.greeting = greeting
        if not self.gone:  # uvloop raises then
            self.transport.write(greeting.hello)

    def pause_writing(self) -> None:
        """Hold back: the socket's buffer is full."""
        self.paused = True

    def resume_writing(self) -> None:
        """Go on."""
        self.paused = False
        self._link.poke()

    def connection_lost(self, exc: Exception | None) -> None:
        """Hand over the end."""
        self.fault = "" if exc is None else str(exc)
        self.gone = True
        self.judged.set()
        self._link.lost(self)

    @property
    def moves(self) -> bool:
        """Whether the server has taken some of what is on its way since this was last asked."""
        if self.transport is None or self.gone or self.upload.left + self.written <= FEW:
            return False
        self.written = 0
        endpoint = self.transport.get_extra_info("socket")
        descriptor = -1 if endpoint is None else endpoint.fileno()
        return self.upload.moves(self.transport.get_write_buffer_size(), descriptor)

    def drop(self) -> None:
        """Close at once; what is unsent is dropped."""
        if self.transport is not None and not self.gone:  # asyncio may raise then
            self.transport.abort()
