"""Ending processes that nobody else would end any more."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
from typing import Final

SCRIPT: Final = 'trap "" HUP INT QUIT TERM; echo; read -r nothing; kill -s KILL 0'
"""Its input ends when we do, however that comes about. Signals to its group are for the others."""


class Heir:
    """A shell that leads a process group, and kills it when we end.

    It is there before the others: told of them afterwards, it would not know of one that was just
    started when we were killed.
    """

    def __init__(self) -> None:
        self._shell: subprocess.Popen[bytes] | None = None

    def new_group(self) -> int:
        """End the group there is; return a `process_group` for `Popen`. Without a shell: 0."""
        self.end_group()
        try:
            self._shell = shell = subprocess.Popen(  # noqa: S603
                ["/bin/sh", "-c", SCRIPT, "heir"],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.DEVNULL,
                process_group=0,  # Ctrl-C is for us
            )
        except OSError:
            return 0
        assert shell.stdout is not None
        shell.stdout.readline()  # it ignores signals from now on
        return shell.pid

    def end_group(self) -> None:
        """Kill whoever is left in it. Its number is ours until the shell is waited for."""
        shell, self._shell = self._shell, None
        if shell is not None:
            with contextlib.suppress(ProcessLookupError, PermissionError):  # all are dead already
                os.killpg(shell.pid, signal.SIGKILL)
            shell.communicate()
