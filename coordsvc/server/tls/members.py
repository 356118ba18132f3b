"""TLS on the links between members: who is let in, and how a cluster comes to it while it runs."""

from __future__ import annotations

import asyncio
import socket
import ssl
from collections.abc import Callable
from typing import Final

from coordsvc.base.errors import RemoteProtocolError
from coordsvc.base.ids import NodeId
from coordsvc.server.tls.contexts import HANDSHAKE, SHUTDOWN_S, MemberContexts, first_byte

_HUNG_UP: Final = (ssl.SSLError, ConnectionResetError, ConnectionAbortedError, BrokenPipeError)


class PeerTls:
    """How one member speaks TLS to the others.

    While it is not required, callers may also speak in the clear, and so is called who has just not
    taken TLS. A link that breaks is tried over TLS first: so a cluster comes to speak it everywhere
    while one member after the other is told to.
    """

    def __init__(self, contexts: Callable[[], MemberContexts], *, required: bool) -> None:
        """Prepare; `contexts` returns those for the next link."""
        self._contexts = contexts
        self._required = required
        self._declined: set[NodeId] = set()
        """Who did not take TLS, and is called in the clear next."""

    async def accept(self, own: socket.socket, link: asyncio.Protocol) -> None:
        """Hand a caller's connection to `link`, once both agree on a key or it may do without.

        Raises:
            RemoteProtocolError: it is not let in; says why, and what to do.
            OSError: it is gone.

        """
        loop = asyncio.get_running_loop()
        own.setblocking(False)
        try:
            host = own.getpeername()[0]
            first = await first_byte(own)
        except BaseException:
            own.close()
            raise
        if first == HANDSHAKE:  # a greeting in the clear begins with a zero
            tls = self._contexts().accepts
            try:
                await loop.connect_accepted_socket(
                    lambda: link, own, ssl=tls, ssl_shutdown_timeout=SHUTDOWN_S
                )
            except ssl.SSLError as error:
                raise RemoteProtocolError(f"{host} is not let in: {_reason(error)}") from error
        elif self._required:
            own.close()
            raise RemoteProtocolError(
                f"{host} speaks no TLS, and peer-tls is required here. If it is a member, set "
                "peer-tls there: on all of them to optional first"
            )
        else:
            await loop.connect_accepted_socket(lambda: link, own)

    def context_for(self, peer: NodeId) -> ssl.SSLContext | None:
        """Return the context with which to call `peer` now; None: in the clear."""
        if peer in self._declined:
            self._declined.discard(peer)
            return None
        return self._contexts().dials

    def linked(self, peer: NodeId) -> None:
        """Forget a refusal: `peer` has called first, and may take TLS when that link is over."""
        self._declined.discard(peer)

    def failed(self, peer: NodeId, error: Exception | None) -> str | None:
        """Take note that a call over TLS came to nothing; return what is to be said about it.

        Args:
            peer: who was called.
            error: what happened; None: it hung up before it had greeted.

        """
        if error is not None and not isinstance(error, _HUNG_UP):
            return None  # nobody is there
        if not self._required:
            self._declined.add(peer)
        if isinstance(error, ssl.SSLCertVerificationError):
            return f"the certificate of {peer} does not count: {_reason(error)}"
        if not self._required:
            return None  # as it is to be while not all members speak TLS
        return (
            f"{peer} hung up: it speaks no TLS, or does not accept the certificate of this node. "
            "Its log says which"
        )


def _reason(error: ssl.SSLError) -> str:
    """Return what is wrong with the other side's certificate, and what it has to be."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return (
            f"{error.verify_message}. A member's certificate has to be signed by who is in "
            "peer-tls-ca-file, valid now, for the host it is called by, and for servers and clients"
        )
    return str(error.reason or error).lower().replace("_", " ")
