"""`coordsvc serve`: run one node until it is told to stop."""

from __future__ import annotations

import os
import signal
import sys
from pathlib import Path
from types import FrameType

import click

from coordsvc.base.errors import NotNow, SetupError
from coordsvc.cli.main import OTHER_EXIT, SETUP_EXIT
from coordsvc.cli.settings import node_parameters, resolve_or_exit
from coordsvc.cli.streams import tell


@click.command(params=node_parameters())
def serve(config: Path | None, zoo_cfg: Path | None, **given: str | bool | None) -> None:
    """Run one node until SIGTERM or SIGINT.

    An option is taken from its flag, else its variable, else the file, else its default.
    """
    _end_at_signals()
    resolved = resolve_or_exit(config, zoo_cfg, given)
    from coordsvc.server.main import run  # noqa: PLC0415 - takes most of a start, heard or not

    try:
        code = run(resolved.settings, resolved.warnings)
    except SetupError as error:
        _end_at_signals()  # the closed loop swallows them, and stderr's reader may have stalled
        tell(f"coordsvc: {error}")
        code = OTHER_EXIT if isinstance(error, NotNow) else SETUP_EXIT
    sys.exit(code)


def _end_at_signals() -> None:
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, _end_at_once)


def _end_at_once(_number: int, _frame: FrameType | None) -> None:
    """End while the program is loaded and the state is read, which takes long if it is large.

    Nobody is served yet. Without this the first process of a container would not hear the signal.
    """
    os._exit(0)
