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
from time import monotonic
from typing import Final, TextIO

from coordsvc.base import limits
from coordsvc.server.process import threads

PATIENCE_S: Final = 0.02
"""Lines are waited for, so that they are out if the process is killed right after; but all of one
SPELL_S together no longer than this."""
SPELL_S: Final = 1.0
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
        self._patience_s = 0.0
        self._spell_ends = 0.0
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
            if len(self._backlog) == 1:
                self._wait_a_little()

    def _wait_a_little(self) -> None:
        began = monotonic()
        if began >= self._spell_ends:
            self._patience_s, self._spell_ends = PATIENCE_S, began + SPELL_S
        if self._patience_s > 0:
            self._changed.wait_for(self._is_idle, self._patience_s)
            self._patience_s -= monotonic() - began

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
        self._backlog_bytes -= len(self._backlog[0])
        if len(self._backlog) == 1 and self._dropped and self.on_gap is not None:
            dropped, self._dropped = self._dropped, 0
            self.on_gap(dropped)  # while a line is before its own, or this thread awaits itself
        self._backlog.popleft()
        self._changed.notify_all()
