"""Whether what was sent is still on its way.

A request of a megabyte takes seconds on a slow line, and nothing can be answered before it is
there. A server that takes it in all that time is not silent.
"""

from __future__ import annotations

import sys
from typing import Final

FEW: Final = 16 * 1024
"""So many bytes are gone at once, also into a connection at whose other end nobody is left."""

if sys.platform == "linux":
    import fcntl
    import termios

    def unacknowledged(descriptor: int) -> int:
        """Return how many bytes a socket holds that have not arrived; 0 if that is not known."""
        try:
            answer = fcntl.ioctl(descriptor, termios.TIOCOUTQ, bytes(4))
        except (OSError, ValueError):
            return 0
        return int.from_bytes(answer, sys.byteorder)

else:

    def unacknowledged(descriptor: int) -> int:  # noqa: ARG001 - nobody tells
        """Return how many bytes a socket holds that have not arrived; 0 if that is not known."""
        return 0


class Upload:
    """What one connection has yet to bring to the server."""

    __slots__ = ("left",)

    def __init__(self) -> None:
        self.left: int = 0
        """Bytes, at the last look."""

    def moves(self, unsent: int, descriptor: int) -> bool:
        """Tell whether much was left at the last look, and less of it now.

        `unsent` bytes have not even got to the socket, which is `descriptor`.
        """
        before, self.left = self.left, unsent + unacknowledged(descriptor)
        return before > FEW and self.left < before
