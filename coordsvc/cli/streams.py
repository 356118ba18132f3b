"""Standard streams that are missing (`coordsvc serve 2>&-`), full or no longer read."""

from __future__ import annotations

import io
import os
import sys
from typing import TextIO

import click


def open_missing() -> None:
    """Have what is written to a closed stream go nowhere, and reading from one fail.

    Otherwise the next file that is opened gets its number: a node's log, say, into which the
    interpreter then writes its last words.
    """
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        if getattr(sys, name) is None:
            number = os.open(os.devnull, os.O_WRONLY)  # nothing to read is not an empty value
            os.set_inheritable(number, True)
            setattr(sys, name, os.fdopen(number, mode))


def write_in_full() -> None:
    """Give stdout a buffer, if PYTHONUNBUFFERED has left it none: short writes would be lost."""
    if isinstance(sys.stdout, io.TextIOWrapper):
        if isinstance(sys.stdout.buffer, io.RawIOBase):
            sys.stdout = os.fdopen(sys.stdout.fileno(), "w", 1, sys.stdout.encoding, closefd=False)
        sys.stdout.reconfigure(errors="backslashreplace")  # a terminal that is not of UTF-8


def tell(text: str) -> None:
    """Print a line for people. If nobody takes it, the work and its exit code are not affected."""
    try:
        click.echo(text, err=True)
    except OSError:
        _abandon(sys.stderr)


def give_up_output(program: str, error: OSError) -> None:
    """Say why nothing more can be printed, unless its reader has seen enough."""
    if not isinstance(error, BrokenPipeError):
        tell(f"{program}: {error}")
    _abandon(sys.stdout)


def _abandon(stream: TextIO) -> None:
    """Have a stream lead nowhere: what is still buffered must not complain at exit."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), stream.fileno())
