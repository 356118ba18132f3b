"""An event loop for a thread that gevent or eventlet may have made a greenlet.

Such a thread lives on in the child of a fork, where it would take answers, events and the notice
of a lost lock from its parent's connection. And asyncio takes its loop for that of all greenlets.
"""

from __future__ import annotations

import asyncio
import inspect
import os
import selectors
import threading


def new_loop() -> asyncio.AbstractEventLoop:
    """Return a loop to be run by a `threading.Thread`, whatever that has become."""
    if inspect.isbuiltin(threading.get_ident):
        return asyncio.new_event_loop()
    process = os.getpid()

    class Selector(selectors.DefaultSelector):  # not before now: it is replaced too
        """Where other greenlets run."""

        theirs: asyncio.AbstractEventLoop | None = None

        def select(  # type: ignore[explicit-any]  # the standard library's, within SelectorKey
            self, timeout: float | None = None
        ) -> list[tuple[selectors.SelectorKey, int]]:
            asyncio._set_running_loop(self.theirs)  # noqa: SLF001 - exported for authors of loops
            try:
                ready = super().select(timeout)
                if os.getpid() != process:
                    threading.Event().wait()  # for ever: to wind up would end the parent's session
                return ready
            finally:
                self.theirs = asyncio._get_running_loop()  # noqa: SLF001
                asyncio._set_running_loop(loop)  # noqa: SLF001

    loop = asyncio.SelectorEventLoop(Selector())
    return loop
