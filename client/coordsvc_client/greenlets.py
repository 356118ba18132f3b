"""An event loop for a thread that gevent or eventlet may have made a greenlet.

Such a thread lives on in the child of a fork, where it would take answers, events and the notice
of a lost lock from its parent's connection. And asyncio takes its loop for that of all greenlets.
Handlers of signals run in whichever greenlet is at work, so they can raise in the midst of it.
"""

from __future__ import annotations

import _thread
import asyncio
import inspect
import os
import selectors
import sys
import threading
from collections.abc import Callable


def are_threads_greenlets() -> bool:
    """Tell whether `threading` has been patched."""
    is_loaded = "gevent" in sys.modules or "eventlet" in sys.modules
    return is_loaded and not inspect.isbuiltin(threading.get_ident)


def start_thread(run: Callable[[], None], name: str) -> None:
    """Start a daemon, and let no other greenlet run meanwhile: it would find this one's loop.

    Raises:
        RuntimeError: no thread is to be had.

    """
    if are_threads_greenlets():
        _thread.start_new_thread(run, ())
    else:
        threading.Thread(target=run, name=name, daemon=True).start()


def raise_in_main(error: BaseException) -> None:
    """Have the program's first greenlet raise it, once this one waits."""
    if threading.get_ident.__module__.startswith("gevent"):
        hub = sys.modules["gevent"].get_hub()
        hub.loop.run_callback(hub.parent.throw, error)
    else:
        hub = sys.modules["eventlet"].hubs.get_hub()
        hub.schedule_call_global(0, hub.greenlet.parent.throw, error)


def end_run(loop: asyncio.AbstractEventLoop) -> None:
    """Do the `finally` of `run_forever`, which a signal's exception can pass by in Python 3.14."""
    clean_up = getattr(loop, "_run_forever_cleanup", None)
    if clean_up is not None and loop.is_running():
        clean_up()


def _swap_task(loop: asyncio.AbstractEventLoop, task: object) -> object:
    """From Python 3.14 on the current task is the thread's, as the running loop always was."""
    swap = getattr(asyncio.tasks, "_swap_current_task", None)
    return swap(loop, task) if swap is not None and sys.version_info[:2] >= (3, 14) else None


def new_loop() -> asyncio.AbstractEventLoop:
    """Return a loop to be run by a `threading.Thread`, whatever that has become."""
    if not are_threads_greenlets():
        return asyncio.new_event_loop()
    process = os.getpid()

    class Selector(selectors.DefaultSelector):  # not before now: it is replaced too
        """Where other greenlets run."""

        theirs: asyncio.AbstractEventLoop | None = None
        their_task: object = None
        is_torn = False
        """An exception has come through: gevent's selector may fail from then on."""

        def select(  # type: ignore[explicit-any]  # the standard library's, within SelectorKey
            self, timeout: float | None = None
        ) -> list[tuple[selectors.SelectorKey, int]]:
            if self.is_torn:
                return []  # the loop only winds up, for which it needs no socket
            _swap_task(loop, self.their_task)
            asyncio._set_running_loop(self.theirs)  # noqa: SLF001 - exported for authors of loops
            try:
                ready = super().select(timeout)
                if os.getpid() != process:
                    threading.Event().wait()  # for ever: to wind up would end the parent's session
            except BaseException:
                self.is_torn = True
                raise
            else:
                return ready
            finally:
                self.theirs = asyncio._get_running_loop()  # noqa: SLF001
                asyncio._set_running_loop(loop)  # noqa: SLF001
                self.their_task = _swap_task(loop, None)

    loop = asyncio.SelectorEventLoop(Selector())
    return loop
