"""The way of log lines out of the process, which never holds a node up for long.

A reader that has stalled (a collector that is down, a terminal after Ctrl-S) makes a write wait
for ever, and one reader may be that of all nodes. So a thread writes. The descriptor is not made
non-blocking: that would hold for the parent process too, and for no file.
"""

from __future__ import annotations

import os
import select
import threading
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import Final, TextIO

from coordsvc.base import limits
from coordsvc.server import threads

PATIENCE_S: Final = 0.02
"""A line is waited for so long, so that it is out even if the process is killed right after."""
BACKLOG_BYTES_MAX: Final = limits.MIB
LAST_WORDS_S: Final = 1.0


class LogOutlet:
    """Writes lines in their order. Any thread may use it."""

    def __init__(self, stream: TextIO) -> None:
        """Write to the descriptor of `stream`, past its buffer, whose flush at exit could fail.

        Raises:
            NotNow: the system gives no more threads.

        """
        self.on_gap: Callable[[int], None] | None = None
        """Is told how many lines were dropped, when the reader has caught up."""
        self._descriptor = stream.fileno()
        self._encoding = stream.encoding
        self._changed = threading.Condition()
        self._backlog: deque[bytes] = deque()
        """The first one is being written."""
        self._backlog_bytes = 0
        self._dropped = 0
        self._is_behind = False
        threads.start_unawaited("log lines", self._write_for_ever)

    def write(self, line: str) -> None:
        """Have a line written; drop it if too much waits. Wait for it unless the reader lags."""
        data = f"{line}\n".encode(self._encoding, "backslashreplace")
        with self._changed:
            if self._backlog_bytes >= BACKLOG_BYTES_MAX:
                self._dropped += 1
                return
            self._backlog.append(data)
            self._backlog_bytes += len(data)
            self._changed.notify_all()
            if not self._is_behind and not self._changed.wait_for(self._is_idle, PATIENCE_S):
                self._is_behind = True

    def finish(self) -> None:
        """Give what waits a last chance before the process ends."""
        with self._changed:
            self._changed.wait_for(self._is_idle, LAST_WORDS_S)

    def _is_idle(self) -> bool:
        return not self._backlog

    def _write_for_ever(self) -> None:
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._backlog)
                data = self._backlog[0]
            with suppress(OSError):  # a node outlives the reader of its log, and a disk full of it
                self._write_whole(data)
            with self._changed:
                self._written()

    def _write_whole(self, data: bytes) -> None:
        while data:
            try:
                data = data[os.write(self._descriptor, data) :]
            except BlockingIOError:  # the parent process has made it so
                select.select([], [self._descriptor], [])

    def _written(self) -> None:
        self._backlog_bytes -= len(self._backlog.popleft())
        if not self._backlog and self._dropped and self.on_gap is not None:
            dropped, self._dropped = self._dropped, 0
            self._is_behind = True  # this thread cannot wait for itself
            self.on_gap(dropped)
        if not self._backlog:
            self._is_behind = False
            self._changed.notify_all()
