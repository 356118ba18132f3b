"""TLS of the ports: contexts from PEM files, and who a client's certificate names."""

from __future__ import annotations

import asyncio
import os
import socket
import ssl
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple, TypeAlias, cast

from coordsvc.base.errors import SetupError

NONE: Final = "none"
OPTIONAL: Final = "optional"
REQUIRED: Final = "required"

HANDSHAKE: Final = b"\x16"
"""With this begins who speaks TLS."""
SHUTDOWN_S: Final = 1.0
"""How long the other side may take to say that it has heard the end."""

_ASKS: Final = {
    NONE: ssl.CERT_NONE,
    OPTIONAL: ssl.CERT_OPTIONAL,
    REQUIRED: ssl.CERT_REQUIRED,
}

# RFC 2253, as Java writes names by default: these by keyword, all others by number.
_KEYWORDS: Final = {
    "commonName": "CN",
    "localityName": "L",
    "stateOrProvinceName": "ST",
    "organizationName": "O",
    "organizationalUnitName": "OU",
    "countryName": "C",
    "streetAddress": "STREET",
    "domainComponent": "DC",
    "userId": "UID",
    "UID": "UID",
}
_EMAIL: Final = "1.2.840.113549.1.9.1"
_IA5_STRING: Final = 0x16
_SPECIAL: Final = frozenset(',+"\\<>;=#')

Subject: TypeAlias = Sequence[Sequence[tuple[str, str]]]
"""A subject as the ssl module gives it: one sequence of (type, value) for each relative name."""


class MemberContexts(NamedTuple):
    """How a member speaks TLS to the others."""

    accepts: ssl.SSLContext
    dials: ssl.SSLContext
    """Takes a certificate only if it is for the host that was dialled."""


def server_context(
    *, certificate: Path, key: Path, authorities: Path | None, clients: str, password: str = ""
) -> ssl.SSLContext:
    """Return the context of a port.

    Args:
        certificate: PEM: the server's certificate, and those between it and the root.
        key: PEM: its private key; may be the same file.
        authorities: PEM: whose certificates clients may show.
        clients: NONE, OPTIONAL or REQUIRED: what is asked of them.
        password: of the key, if it is encrypted.

    Raises:
        SetupError: a file cannot be used; says which.

    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    _load(context, certificate, key, authorities, password)
    context.verify_mode = _ASKS[clients]
    return context


def member_contexts(
    *, certificate: Path, key: Path, authorities: Path, password: str = ""
) -> MemberContexts:
    """Return the contexts of the port for members, and of links that are dialled from here.

    Both sides show certificates. Takes the same as `server_context`.

    Raises:
        SetupError: a file cannot be used; says which.

    """
    accepts = server_context(
        certificate=certificate,
        key=key,
        authorities=authorities,
        clients=REQUIRED,
        password=password,
    )
    dials = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    _load(dials, certificate, key, authorities, password)
    return MemberContexts(accepts, dials)


def http_contexts(
    *, certificate: Path, key: Path, authorities: Sequence[Path], password: str = ""
) -> MemberContexts:
    """Return the contexts of the HTTP ports, and of what is asked of other members there.

    Who asks shows no certificate.

    Args:
        certificate: as of `server_context`, like `key` and `password`.
        key: its private key.
        authorities: PEM: who may sign for the other members, beside those this machine trusts.
        password: of the key, if it is encrypted.

    Raises:
        SetupError: a file cannot be used; says which.

    """
    accepts = server_context(
        certificate=certificate, key=key, authorities=None, clients=NONE, password=password
    )
    dials = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    dials.load_default_certs()
    for file in authorities:
        _trust(dials, file)
    return MemberContexts(accepts, dials)


def do_without_system_authorities() -> None:
    """Have OpenSSL read no file of the authorities that this machine trusts; before any thread.

    Only `http_contexts` needs them. To import aiohttp reads them twice, which takes each start
    0.1 s of CPU and the process 2 MB for good.
    """
    os.environ["SSL_CERT_FILE"] = os.devnull


def _load(
    context: ssl.SSLContext, certificate: Path, key: Path, authorities: Path | None, password: str
) -> None:
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    try:
        context.load_cert_chain(certificate, key, lambda: password)
    except (OSError, ssl.SSLError) as error:
        raise SetupError(f"{certificate}, {key}: no certificate with its key: {error}") from error
    if authorities is not None:
        _trust(context, authorities)


def _trust(context: ssl.SSLContext, authorities: Path) -> None:
    try:
        context.load_verify_locations(authorities)
    except (OSError, ssl.SSLError) as error:
        raise SetupError(f"{authorities}: no certificates: {error}") from error


def taken_from(transport: asyncio.BaseTransport) -> socket.socket | None:
    """Take a connection away from its transport, which has not read anything yet.

    A server of asyncio tells of a connection over TLS only when a key is agreed on. Whoever never
    does that would not be counted, and could have all the descriptors that there are. So it is
    accepted in the clear, and goes on from here.

    Returns None, and the connection is closed, if there is no descriptor left.
    """
    own = None
    with suppress(OSError):
        own = socket.socket(fileno=os.dup(transport.get_extra_info("socket").fileno()))
    cast("asyncio.Transport", transport).abort()
    return own


class Stranger(asyncio.Protocol):
    """A connection to a port for TLS, until somebody takes care of it."""

    def __init__(self, meet: Callable[[socket.socket, str], None]) -> None:
        """Prepare to give its socket to `meet`, with the host that it comes from."""
        self._meet = meet

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Hand it over."""
        peer = transport.get_extra_info("peername")
        own = taken_from(transport)
        if own is not None:
            self._meet(own, peer[0] if peer else "")


async def first_byte(own: socket.socket) -> bytes:
    """Return the first byte that comes, and leave it there.

    Raises:
        ConnectionError: none comes.

    """
    loop = asyncio.get_running_loop()
    readable = asyncio.Event()
    loop.add_reader(own, readable.set)
    try:
        await readable.wait()
    finally:
        loop.remove_reader(own)
    first = own.recv(1, socket.MSG_PEEK)
    if not first:
        raise ConnectionResetError("it has hung up")
    return first


def name_of(subject: Subject) -> str:
    """Return a subject as ZooKeeper writes it in ACLs: RFC 2253, the most specific name first."""
    return ",".join("+".join(map(_pair, names)) for names in reversed(subject))


def _pair(pair: tuple[str, str]) -> str:
    kind, value = pair
    if kind in _KEYWORDS:
        return f"{_KEYWORDS[kind]}={_escaped(value)}"
    if kind == "emailAddress":
        raw = value.encode("ascii", "replace")[:127]
        return f"{_EMAIL}=#{bytes((_IA5_STRING, len(raw))).hex()}{raw.hex()}"
    return f"{kind}={_escaped(value)}"


def _escaped(value: str) -> str:
    text = "".join(f"\\{each}" if each in _SPECIAL else each for each in value)
    if text.startswith(" "):
        text = f"\\{text}"
    if text.endswith(" ") and len(text) > 1:
        text = f"{text[:-1]}\\ "
    return text
