"""A large file that was removed gives its room back in pieces.

While a file system frees blocks, and tells the device of them, the syncs of other files wait: on
ext4 with `discard` for up to a millisecond a MiB, and for each node that shares the disk.
"""

from __future__ import annotations

import fcntl
import os
import signal
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Final

from coordsvc.base import limits

SMALL_BYTES_MAX: Final = limits.SEGMENT_BYTES
"""So much `remove` frees at once: writes may wait for a segment to go, and each piece is a sync."""
PIECE_BYTES: Final = limits.MIB
PATIENCE_S: Final = 2.0
"""How long `remove` may take: the transfer of a snapshot may wait, and would be given up."""


class OsRemains:
    """What is left of a removed file, by its descriptor. See `files.Remains` for the promises."""

    __slots__ = ("_descriptor", "size")

    def __init__(self, descriptor: int, size: int) -> None:
        self._descriptor = descriptor
        self.size = size

    def free_piece(self) -> None:
        """Give a piece of the room back, and with the last one close."""
        self.cut(self.size - PIECE_BYTES)

    def cut(self, size: int) -> None:
        """Give back all but `size` bytes; all, if the system refuses that."""
        if size > 0:
            with suppress(OSError):
                os.ftruncate(self._descriptor, size)
                os.fdatasync(self._descriptor)  # or a journal would free many with one commit
                self.size = size
                return
        self.close()

    def close(self) -> None:
        """Give all the rest back."""
        if self.size:
            self.size = 0
            with suppress(OSError):  # it is closed all the same, and nothing in it matters
                os.close(self._descriptor)


def unlink(path: Path, sync_names: Callable[[], None]) -> OsRemains | None:
    """Remove a file for good; return its remains, unless it is small or somebody can still read it.

    Whoever has it open, or under another name, keeps all of it.

    Raises:
        OSError: it was not removed.

    """
    descriptor = _open_if_larger(path, PIECE_BYTES)
    if descriptor is not None:
        return _unlink_open(path, descriptor, sync_names)
    path.unlink()
    sync_names()
    return None


def remove(path: Path, sync_names: Callable[[], None]) -> None:
    """Remove a file, and free its room; on a slow disk the pieces are as large as patience wants.

    Raises:
        OSError: it was not removed.

    """
    descriptor = _open_if_larger(path, SMALL_BYTES_MAX)
    if descriptor is None:
        path.unlink()
    elif remains := _unlink_open(path, descriptor, sync_names):
        whole, until = remains.size, time.monotonic() + PATIENCE_S
        while remains.size:
            on_time = int(whole * (until - time.monotonic()) / PATIENCE_S)
            remains.cut(min(remains.size - PIECE_BYTES, on_time))


def _open_if_larger(path: Path, size: int) -> int | None:
    with suppress(OSError):
        if path.lstat().st_size > size:
            return os.open(path, os.O_RDWR | os.O_CLOEXEC)
    return None


def _unlink_open(path: Path, descriptor: int, sync_names: Callable[[], None]) -> OsRemains | None:
    with ExitStack() as unless_kept:
        unless_kept.callback(os.close, descriptor)
        path.unlink()
        sync_names()  # or a crash could bring its name back, with a part of its bytes
        with suppress(OSError):  # then all of it goes at once, when it is closed
            status = os.fstat(descriptor)
            if status.st_size and status.st_nlink == 0 and _is_only_opener(descriptor):
                unless_kept.pop_all()
                return OsRemains(descriptor, status.st_size)
    return None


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
