"""Ending a process that nobody else would end any more."""

from __future__ import annotations

import contextlib
import subprocess
from typing import Final

SCRIPT: Final = 'read -r nothing; kill -s KILL -- "$1"'
"""Its input ends when we do, however that comes about."""


class Heir:
    """A shell that kills what was left to it when we end."""

    def __init__(self) -> None:
        self._shell: subprocess.Popen[bytes] | None = None

    def leave(self, pid: int) -> None:
        """Leave this process to it (negative: this group) and no other, where there is a shell."""
        self.dismiss()
        with contextlib.suppress(OSError):
            self._shell = subprocess.Popen(  # noqa: S603
                ["/bin/sh", "-c", SCRIPT, "heir", str(pid)],
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                process_group=0,  # Ctrl-C is for us
            )

    def dismiss(self) -> None:
        """Have it kill nothing: once a process has ended, another may get its number."""
        shell, self._shell = self._shell, None
        if shell is not None:
            shell.kill()
            shell.communicate()
