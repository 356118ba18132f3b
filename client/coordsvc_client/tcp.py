"""Opening a TCP connection on the event loop, to whichever address of a name answers."""

from __future__ import annotations

import asyncio
import random
import ssl
from collections.abc import Awaitable, Callable
from typing import Final, TypeAlias

from coordsvc_client.resolver import Resolver

Dial: TypeAlias = Callable[
    [Callable[[], asyncio.Protocol], str, int], Awaitable[asyncio.BaseTransport]
]
READ_BYTES: Final = 120 * 1024
"""What Python's own event loop asks for at each read, in place of 256 KiB. From 128 KiB on glibc
maps a block afresh, shrinks and unmaps it: three system calls and two page faults for any answer
(mallopt(3)). With uvloop, or over TLS, that does not happen."""


def over_tcp(tls: ssl.SSLContext | None = None) -> Dial:
    """Return how one client opens connections, with TLS on them if there is a context."""
    resolver = Resolver()

    async def dial(
        factory: Callable[[], asyncio.Protocol], host: str, port: int
    ) -> asyncio.BaseTransport:
        addresses = await resolver.addresses(host)
        fault = OSError(f"{host} has no address")
        # One from which nothing comes takes all the time of an attempt: were it always the first,
        # the others would never have their turn.
        for address in random.sample(addresses, len(addresses)):
            try:
                transport, _ = await asyncio.get_running_loop().create_connection(
                    factory, address, port, ssl=tls, server_hostname=None if tls is None else host
                )
            except OSError as error:
                fault = error
            else:
                if hasattr(transport, "max_size"):  # not documented, but there since Python 3.4
                    transport.max_size = READ_BYTES
                return transport
        raise fault

    return dial
