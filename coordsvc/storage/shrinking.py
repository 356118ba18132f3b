"""A large file that was removed gives its room back in pieces.

While a file system frees blocks, and tells the device of them, the syncs of other files wait:
60 ms for 160 MiB at once on ext4 with `discard`, 1.5 ms for each piece.
"""

from __future__ import annotations

import fcntl
import os
import signal
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

from coordsvc.base import limits

SMALL_BYTES_MAX: Final = limits.SEGMENT_BYTES
"""So much goes at once: writes may wait for the removal of a segment, and each piece is a sync."""
PIECE_BYTES: Final = 4 * limits.MIB
PATIENCE_S: Final = 1.0
"""After this the rest goes at once: the transfer of a snapshot may wait, and would be given up."""


def remove(path: Path, sync_names: Callable[[], None]) -> None:
    """Remove a file; whoever has it open, or under another name, keeps all of it.

    Raises:
        OSError: it was not removed.

    """
    descriptor = _open_if_large(path)
    if descriptor is None:
        path.unlink()
        return
    try:
        path.unlink()
        sync_names()  # or a crash could bring its name back, with a part of its bytes
        with suppress(OSError):  # then the rest goes at once, when it is closed
            _shrink(descriptor)
    finally:
        os.close(descriptor)


def _open_if_large(path: Path) -> int | None:
    with suppress(OSError):
        if path.lstat().st_size > SMALL_BYTES_MAX:
            return os.open(path, os.O_RDWR | os.O_CLOEXEC)
    return None


def _shrink(descriptor: int) -> None:
    status, until = os.fstat(descriptor), time.monotonic() + PATIENCE_S
    if status.st_nlink == 0 and _is_only_opener(descriptor):
        for size in reversed(range(0, status.st_size, PIECE_BYTES)):
            os.ftruncate(descriptor, size)
            os.fdatasync(descriptor)  # or a journal would free many pieces with one commit
            if time.monotonic() >= until:
                return


def _is_only_opener(descriptor: int) -> bool:
    """Ask for a write lease, which is refused if anybody else has the file open: fcntl(2)."""
    if sys.platform != "linux":
        return False
    # Should somebody open it during the lease, the usual signal would end this process.
    fcntl.fcntl(descriptor, fcntl.F_SETSIG, signal.SIGURG)
    try:
        fcntl.fcntl(descriptor, fcntl.F_SETLEASE, fcntl.F_WRLCK)
    except BlockingIOError:
        return False
    fcntl.fcntl(descriptor, fcntl.F_SETLEASE, fcntl.F_UNLCK)
    return True
