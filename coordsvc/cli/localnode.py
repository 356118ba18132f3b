"""One node of a cluster on this machine: where it is, and its process."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from coordsvc.cli.heir import Heir

HOST: Final = "127.0.0.1"
RUNNING, PAUSED, STOPPED, DEAD = "running", "paused", "stopped", "dead"


@dataclass(frozen=True, slots=True)
class NodePlan:
    """Where one node listens and writes."""

    name: str
    folder: Path
    client_port: int
    peer_port: int
    http_port: int
    host: str = HOST

    @property
    def log_path(self) -> Path:
        """Return the file that takes what it logs."""
        return self.folder.with_suffix(".log")

    @property
    def client_address(self) -> str:
        """Return where clients reach it."""
        return f"{self.host}:{self.client_port}"

    @property
    def http_address(self) -> str:
        """Return where its HTTP is reached."""
        return f"{self.host}:{self.http_port}"

    @property
    def peer_address(self) -> str:
        """Return where the other nodes reach it."""
        return f"{self.host}:{self.peer_port}"

    @property
    def as_member(self) -> str:
        """Return it in the syntax of the option `members`."""
        return f"{self.name}={self.peer_address}/{self.client_port}/{self.http_port}"

    @property
    def arguments(self) -> list[str]:
        """Return the options of `coordsvc serve` that say all this."""
        return [
            *("--node", self.name),
            *("--data-dir", str(self.folder)),
            *("--client-address", self.client_address),
            *("--peer-address", self.peer_address),
            *("--http-address", self.http_address),
        ]


def members_text(plans: Iterable[NodePlan]) -> str:
    """Return the option `members` of a cluster of these."""
    return ",".join(plan.as_member for plan in plans)


class LocalNode:
    """One node process. It does not outlive this one, however that ends."""

    def __init__(self, plan: NodePlan, arguments: list[str]) -> None:
        self.plan = plan
        self.state = STOPPED
        self.module = "coordsvc"
        """What to run, as `python -m` takes it."""
        self._arguments = arguments
        self._process: subprocess.Popen[bytes] | None = None
        self._heir = Heir()

    @property
    def pid(self) -> int:
        """Return its process, or 0."""
        return self._process.pid if self._process and self.state in (RUNNING, PAUSED) else 0

    def start(self) -> None:
        """Start the process. It has a process group of its own: Ctrl-C reaches the parent only."""
        # -P: the folder we are called in is somebody's project, whose secrets.py is not Python's.
        self._spawn([sys.executable, "-P", "-m", self.module, "serve", *self._arguments], {})

    def _spawn(self, command: list[str], variables: dict[str, str]) -> None:
        assert not self.pid, "it runs already"
        environment = {k: v for k, v in os.environ.items() if not k.startswith("COORDSVC_")}
        with self.plan.log_path.open("ab") as log:
            self._process = subprocess.Popen(  # noqa: S603
                command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=environment | variables,
                process_group=self._heir.new_group(),
            )
        self.state = RUNNING

    def send(self, number: signal.Signals) -> None:
        """Send a signal if the process is there."""
        if self.pid and self._process:
            self._process.send_signal(number)

    def wait(self, until: float) -> None:
        """Wait for the end of the process, at `until` (monotonic) by force."""
        if self._process is not None:
            try:
                self._process.wait(max(0.0, until - time.monotonic()))
            except subprocess.TimeoutExpired:
                self._process.kill()
                self._process.wait()
        self._heir.end_group()

    def death(self) -> int | None:
        """Return the exit code if it has just been found dead without being asked to end."""
        if self.state not in (RUNNING, PAUSED) or self._process is None:
            return None
        code = self._process.poll()
        if code is not None:
            self.state = DEAD
            self._heir.end_group()
        return code

    def last_words(self) -> str:
        """Return the last line it logged."""
        with contextlib.suppress(OSError):
            lines = self.plan.log_path.read_text(errors="replace").splitlines()
            return lines[-1] if lines else ""
        return ""
