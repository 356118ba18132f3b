"""A connection over TLS once a key is agreed on: a socket's protocol, and a transport for another.

The event loop's own TLS deciphers whatever has come, megabytes at once, and goes on reading while
its protocol has paused. Here that takes turns (deciphering.py), and a pause is the socket's:
so to its protocol the connection behaves as one in the clear does, to its very end.
"""

from __future__ import annotations

import asyncio
import ssl
from contextlib import suppress
from time import perf_counter
from typing import Final, NamedTuple, Protocol, runtime_checkable

from coordsvc.server.tls.deciphering import Deciphering

RECORD_BYTES: Final = 16_384
"""The most that one record carries (RFC 8446, section 5.1). OpenSSL is handed no more at a time:
its buffers keep for good the largest size that they have had."""
TURN_S: Final = 0.001
"""After so long the rest of a read waits behind those of others. Whole records take less."""
ANSWERS_BYTES_MAX: Final = 4_096
"""What TLS may answer by itself between two writes of the protocol: 150 key updates. No pause
holds these back, so a caller that does not read could fill the memory with them."""


@runtime_checkable
class Vouching(Protocol):
    """A protocol that takes silence amiss."""

    def vouch(self) -> None:
        """Count the caller as heard from: what it has sent waits to be deciphered."""


class Cipher(NamedTuple):
    """OpenSSL's side of a connection, and its buffers for what comes and what is to leave."""

    tls: ssl.SSLObject
    incoming: ssl.MemoryBIO
    outgoing: ssl.MemoryBIO

    @classmethod
    def of_a_server(cls, context: ssl.SSLContext) -> Cipher:
        """Return one that waits for a caller's hello."""
        incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        return cls(context.wrap_bio(incoming, outgoing, server_side=True), incoming, outgoing)


class Secured(asyncio.Transport, asyncio.Protocol):
    """Stands between a socket and the protocol that is spoken over it."""

    __slots__ = (
        "_answers_bytes", "_certificate", "_deadline", "_deciphering", "_has_ended", "_incoming",
        "_is_paused", "_is_told", "_kept", "_outgoing", "_protocol", "_raw", "_shutdown_s", "_tls",
        "_vouching", "_waits",
    )  # fmt: skip

    def __init__(
        self, raw: asyncio.Transport, cipher: Cipher, deciphering: Deciphering, shutdown_s: float
    ) -> None:
        """Prepare; `raw` does not read now, and after `close` its end may take `shutdown_s`."""
        self._raw = raw
        self._tls, self._incoming, self._outgoing = cipher
        self._deciphering = deciphering
        self._shutdown_s = shutdown_s
        self._protocol: asyncio.Protocol | None = None
        self._vouching: Vouching | None = None
        self._certificate: object = None
        """The caller's. OpenSSL does not tell it once the caller has begun to shake hands again."""
        self._answers_bytes = 0
        self._kept = self._incoming.read()
        """Read, and not deciphered yet. While there is any, no more is read."""
        self._waits = False
        """Whether it stands in a line for that."""
        self._is_paused = False
        self._has_ended = False
        """Whether the caller has said all, by TLS or by TCP."""
        self._is_told = False
        """Whether the protocol knows of that end."""
        self._deadline: asyncio.TimerHandle | None = None
        """Of `close`."""

    def begin(self, protocol: asyncio.Protocol) -> None:
        """Take the socket over for `protocol`, with what came behind the handshake."""
        self._protocol = protocol
        self._vouching = protocol if isinstance(protocol, Vouching) else None
        self._raw.set_protocol(self)
        try:
            self._certificate = self._tls.getpeercert()
            protocol.connection_made(self)
        except BaseException:
            self.abort()
            raise
        self._go_on()

    # What the socket tells

    def data_received(self, data: bytes) -> None:
        """Pass on what it says, now or in its turn."""
        self._kept += data
        self._tell_if_there_is_time()

    def eof_received(self) -> bool:
        """Nothing more comes. Closing is left to us: what is said meanwhile can still leave."""
        self._has_ended = True
        self._tell_if_there_is_time()
        return True

    def connection_lost(self, exc: Exception | None) -> None:
        """Tell the protocol, and let go of it."""
        protocol, self._kept = self._protocol, b""
        self._protocol = self._vouching = None
        if self._deadline is not None:
            self._deadline.cancel()
        if protocol is not None:
            protocol.connection_lost(exc)

    def pause_writing(self) -> None:
        """Tell the protocol."""
        if self._protocol is not None:
            self._protocol.pause_writing()

    def resume_writing(self) -> None:
        """Tell the protocol."""
        if self._protocol is not None:
            self._protocol.resume_writing()

    # What the line tells

    def have_turn(self) -> None:
        """Decipher what is next."""
        self._waits = False
        try:
            self._tell()
        except BaseException:  # as a socket's transport does: nothing is acted on behind a gap
            self.abort()
            raise
        self._go_on()

    def still_waits(self) -> None:
        """Tell a protocol that wants to know: the caller's pings are not read meanwhile."""
        if self._vouching is not None:
            self._vouching.vouch()

    def _tell_if_there_is_time(self) -> None:
        if not self._waits and self._deciphering.share_for(len(self._kept)).is_free:
            self._tell()
        if self._kept or self._has_ended:
            self._go_on()

    def _go_on(self) -> None:
        """Read on, or not; stand in line if anything is left to tell the protocol."""
        if self._raw.is_closing():
            return
        is_left = bool(self._kept) or (self._has_ended and not self._is_told)
        if is_left and not self._is_paused and not self._waits:
            self._waits = True
            self._deciphering.share_for(len(self._kept)).add(self)
        if is_left or self._is_paused or self._has_ended:
            self._raw.pause_reading()
        else:
            self._raw.resume_reading()

    def _tell(self) -> None:
        """Hand over what is deciphered in one turn; then the end, if that is all that is left."""
        protocol = self._protocol
        if protocol is None:
            return
        if self._kept and self._may_go_on():
            said = self._decipher_a_turn()
            if said and self._deadline is None:
                protocol.data_received(said)
        if self._has_ended and not (self._kept or self._is_told) and self._may_go_on():
            self._is_told = True
            if self._deadline is not None:
                self._raw.close()
            elif not protocol.eof_received():
                self.close()

    def _may_go_on(self) -> bool:
        return not (self._is_paused or self._raw.is_closing())

    def _decipher_a_turn(self) -> bytes:
        said: list[bytes] = []
        kept, at = self._kept, 0
        began = now = perf_counter()
        try:
            while at < len(kept) and now - began < TURN_S:
                self._incoming.write(kept[at : at + RECORD_BYTES])
                at += RECORD_BYTES
                if not self._decipher(said):
                    self._has_ended, at = True, len(kept)
                now = perf_counter()
        except ssl.SSLError:  # it is no TLS, or forged
            self.abort()
            return b""
        finally:
            self._deciphering.share_for(len(kept)).spend(perf_counter() - began)
        self._kept = kept[at:]
        if self._outgoing.pending:
            self._send_what_tls_answers()
        return b"".join(said)

    def _send_what_tls_answers(self) -> None:
        answers = self._outgoing.read()
        self._answers_bytes += len(answers)
        if self._answers_bytes > ANSWERS_BYTES_MAX:
            self.abort()
        elif self._deadline is None:
            self._raw.write(answers)

    def _decipher(self, said: list[bytes]) -> bool:
        """Add what all whole records say; return False if the last one says that no more come."""
        try:
            while self._incoming.pending:
                words = self._tls.read(RECORD_BYTES)
                if not words:
                    return False
                said.append(words)
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLZeroReturnError:  # the same word, after ours
            return False
        return True

    # What the protocol asks

    def write(self, data: bytes | bytearray | memoryview) -> None:
        """Send it; nothing is sent once the connection is closing."""
        if not data or self.is_closing():
            return
        records: list[bytes] = []
        at, size = 0, len(data)
        try:
            while at < size:
                at += self._tls.write(data[at : at + RECORD_BYTES])
                records.append(self._outgoing.read())
        except ssl.SSLError:  # the caller has begun a handshake anew, which is not allowed
            self.abort()
            return
        self._answers_bytes = 0
        self._raw.write(b"".join(records))

    def pause_reading(self) -> None:
        """Tell the protocol nothing of what comes, nor of its end, until `resume_reading`."""
        self._is_paused = self._deadline is None
        self._go_on()

    def resume_reading(self) -> None:
        """Go on where `pause_reading` has stopped."""
        self._is_paused = False
        self._go_on()

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        """Set those of the socket, in bytes."""
        self._raw.set_write_buffer_limits(high, low)

    def get_extra_info(self, name: str, default: object = None) -> object:
        """Return "sslcontext", "peercert", or what the socket's transport knows by that name."""
        if name == "sslcontext":
            return self._tls.context
        if name == "peercert":
            return self._certificate
        return self._raw.get_extra_info(name, default)

    def is_closing(self) -> bool:
        """Whether it is closed, or on its way there."""
        return self._deadline is not None or self._raw.is_closing()

    def close(self) -> None:
        """Say that all is said, and close when that is sent and the caller has ended too.

        Until then what comes is deciphered in its turn, and dropped: left unread it would reset
        the connection, and with that what the caller has yet to receive.
        """
        if self.is_closing():
            return
        self._deadline = asyncio.get_running_loop().call_later(self._shutdown_s, self._raw.abort)
        with suppress(ssl.SSLError):  # it wants to wait for the caller's word
            self._tls.unwrap()
        self._raw.write(self._outgoing.read())
        if self._has_ended or self._raw.is_closing():
            self._raw.close()
            return
        self.resume_reading()
        try:
            self._raw.write_eof()
        except OSError:
            self._raw.abort()

    def abort(self) -> None:
        """Close at once; what is not sent is lost."""
        if self._protocol is not None:
            self._raw.abort()
