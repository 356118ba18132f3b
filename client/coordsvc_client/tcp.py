"""Opening a TCP connection on the event loop, to whichever address of a name answers."""

from __future__ import annotations

import asyncio
import ipaddress
import random
import socket
import ssl
from collections.abc import Awaitable, Callable
from typing import TypeAlias

Dial: TypeAlias = Callable[
    [Callable[[], asyncio.Protocol], str, int], Awaitable[asyncio.BaseTransport]
]


async def dial_tcp(
    factory: Callable[[], asyncio.Protocol],
    host: str,
    port: int,
    *,
    tls: ssl.SSLContext | None = None,
) -> asyncio.BaseTransport:
    """Open a TCP connection, with TLS on it if there is a context; names are resolved now."""
    fault = OSError(f"{host} has no address")
    for address in await addresses_of(host, port):
        try:
            connected = await asyncio.get_running_loop().create_connection(
                factory, address, port, ssl=tls, server_hostname=None if tls is None else host
            )
        except OSError as error:
            fault = error
        else:
            return connected[0]
    raise fault


async def addresses_of(host: str, port: int) -> list[str]:
    """Return the addresses of a host in any order.

    One from which nothing comes takes all the time of an attempt: were it always the first, the
    others would never have their turn.
    """
    try:
        return [str(ipaddress.ip_address(host))]  # without a thread, which may be long in coming
    except ValueError:
        found = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)
    addresses = list({str(place[0]): None for *_, place in found})
    return random.sample(addresses, len(addresses))
