"""Child: a command in a process group of its own, whose start is not waited for.

`subprocess` waits until the program is loaded. From a file server that can take longer than a
lease, which nobody would renew meanwhile: the command would then begin without its lock.
"""

from __future__ import annotations

import contextlib
import errno
import os
import signal
import warnings
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final, NoReturn

_IGNORED_BY_PYTHON: Final = (signal.SIGPIPE, signal.SIGXFSZ)
_SET_BY_PYTHON: Final = "LC_CTYPE"
"""Where there is no locale, as under cron (PEP 538). It changes what `grep` takes for text."""


def given_environment() -> dict[str, str]:
    """Return the variables for a command: ours, less what Python added, where that can be told."""
    environment = dict(os.environ)
    try:
        given = os.fsdecode(Path("/proc/self/environ").read_bytes()).split("\0")
    except OSError:
        return environment
    environment.pop(_SET_BY_PYTHON, None)
    for name, _, value in (each.partition("=") for each in given):
        if name == _SET_BY_PYTHON:
            environment.setdefault(name, value)
    return environment


class CannotRunError(Exception):
    """The command could not be started; the text says why."""

    def __init__(self, error: OSError) -> None:
        super().__init__(error.strerror)
        self.exit_code = 127 if isinstance(error, FileNotFoundError) else 126  # as of a shell


class Child:
    """One process. As under a shell, it inherits the descriptors that this one was given."""

    def __init__(
        self, command: Sequence[str], environment: Mapping[str, str], first: Callable[[], None]
    ) -> None:
        """Start it; `first` is called in the new process, before that becomes the command.

        Raises:
            OSError: there can be no further process.

        """
        self._code: int | None = None
        self._failure, to_parent = os.pipe()
        # Until the child has put our handlers aside, they would swallow what is to end it.
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
        try:
            # Python warns of other threads; ours look names up, which the child does not.
            with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
                self.pid = os.fork()
            if self.pid == 0:
                _become(command, environment, first, mask, to_parent)
            with contextlib.suppress(OSError):  # it has done so itself
                os.setpgid(self.pid, self.pid)
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)
            os.close(to_parent)

    def poll(self) -> int | None:
        """Return its exit code, or minus the signal that ended it; None while it runs.

        Raises:
            CannotRunError: there is no such command, or it may not be run. Only once.

        """
        return self._reap(os.WNOHANG)

    def wait(self) -> None:
        """Wait for its end, whatever that is."""
        with contextlib.suppress(CannotRunError):
            self._reap(0)

    def _reap(self, how: int) -> int | None:
        if self._code is None:
            pid, status = os.waitpid(self.pid, how)
            if pid:
                self._code = os.waitstatus_to_exitcode(status)
                told = os.read(self._failure, 16)
                os.close(self._failure)
                if told:
                    raise CannotRunError(OSError(int(told), os.strerror(int(told))))
        return self._code


def _become(
    command: Sequence[str],
    environment: Mapping[str, str],
    first: Callable[[], None],
    mask: set[int | signal.Signals],
    to_parent: int,
) -> NoReturn:
    try:
        os.setpgid(0, 0)
        first()
        signal.signal(signal.SIGPIPE, signal.SIG_IGN)  # drops one that `first` has earned
        for number in signal.valid_signals():
            if number in _IGNORED_BY_PYTHON or callable(signal.getsignal(number)):
                signal.signal(number, signal.SIG_DFL)
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)
        named = {name: value for name, value in environment.items() if name}  # or Python refuses
        os.execvpe(command[0], list(command), named)  # noqa: S606 - that is the purpose
    except OSError as error:
        os.write(to_parent, b"%d" % (error.errno or 0))
    except ValueError:  # an empty word
        os.write(to_parent, b"%d" % errno.ENOENT)
    finally:
        os._exit(126)
