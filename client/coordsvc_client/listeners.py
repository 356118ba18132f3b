"""Calling what the user wants to have called."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import ParamSpec

P = ParamSpec("P")


def call(listener: Callable[P, object], *args: P.args, **kwargs: P.kwargs) -> None:
    """Call a listener from the event loop; an error of its own goes to the loop's handler.

    Whoever comes behind it must hear too: that a lock is lost, above all. So `sys.exit` takes
    effect when they have.
    """
    try:
        listener(*args, **kwargs)
    except BaseException as error:  # noqa: BLE001 - it is the user's, and reported as asyncio does
        report(listener, error)


def report(listener: object, error: BaseException) -> None:
    """Hand the loop what a listener has raised, where no caller can be given it."""
    loop = asyncio.get_running_loop()
    if isinstance(error, SystemExit | KeyboardInterrupt):
        loop.call_soon(_raise, error)
    else:
        message = f"a listener of coordsvc_client failed: {listener!r}"
        loop.call_exception_handler({"message": message, "exception": error})


def _raise(error: BaseException) -> None:
    raise error
