"""Whether what was sent is still on its way.

A request of a megabyte takes seconds on a slow line, and nothing can be answered before it is
there. A server that takes it in all that time is not silent.
"""

from __future__ import annotations

import sys
from typing import Final

FEW: Final = 16 * 1024
"""So many bytes are gone at once, also into a connection at whose other end nobody is left."""
_BYTES_ACKED: Final = slice(120, 128)  # of struct tcp_info in <linux/tcp.h>

if sys.platform == "linux":
    import fcntl
    import socket
    import termios

    def unacknowledged(descriptor: int) -> int:
        """Return how many bytes a socket holds that have not arrived; 0 if that is not known."""
        try:
            answer = fcntl.ioctl(descriptor, termios.TIOCOUTQ, bytes(4))
        except (OSError, ValueError):
            return 0
        return int.from_bytes(answer, sys.byteorder)

    def acknowledged(descriptor: int) -> int:
        """Return how many bytes of a socket have arrived so far; 0 if that is not known."""
        try:
            with socket.fromfd(descriptor, socket.AF_INET, socket.SOCK_STREAM) as copy:
                info = copy.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _BYTES_ACKED.stop)
        except OSError:
            return 0
        return int.from_bytes(info[_BYTES_ACKED], sys.byteorder)

else:

    def unacknowledged(descriptor: int) -> int:  # noqa: ARG001 - nobody tells
        """Return how many bytes a socket holds that have not arrived; 0 if that is not known."""
        return 0

    acknowledged = unacknowledged


class Upload:
    """What one connection has yet to bring to the server."""

    __slots__ = ("_arrived", "left")

    def __init__(self) -> None:
        self.left: int = 0
        """Bytes, at the last look."""
        self._arrived = 0

    def moves(self, unsent: int, descriptor: int) -> bool:
        """Tell whether much was left at the last look, and some of it has arrived since.

        `unsent` bytes have not even got to the socket, which is `descriptor`. A transport for TLS
        does not tell of all those, so what is left may grow while it moves.
        """
        before, self.left = self.left, unsent + unacknowledged(descriptor)
        if max(before, self.left) <= FEW:
            return False
        arrived, self._arrived = self._arrived, max(self._arrived, acknowledged(descriptor))
        return before > FEW and (self.left < before or self._arrived > arrived)
