"""A node takes the threads that it cannot do without when it starts.

Python's pools make one when it is first needed, which may be weeks later. If a limit on processes
(`pids.max`, `TasksMax`, `ulimit -u`) is reached just then, whoever asked gets an error that it can
do nothing about, and the job is queued all the same.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from coordsvc.base.errors import NotNow

ODD_JOBS_MAX: Final = 5
"""At once: looks at the disk's room and at three sets of certificates may hang, and leave one."""


def started_pool(name: str, threads: int = 1) -> ThreadPoolExecutor:
    """Return a pool all of whose threads run.

    Raises:
        NotNow: the system gives no more threads.

    """
    pool, all_run = ThreadPoolExecutor(threads, thread_name_prefix=name), threading.Event()
    try:
        for _ in range(threads):
            pool.submit(all_run.wait)  # an idle one would be used again
    except RuntimeError as error:
        pool.shutdown(wait=False)
        raise _none_for(name) from error
    finally:
        all_run.set()
    return pool


def start_unawaited(name: str, work: Callable[[], None]) -> None:
    """Start a thread that the end of the process does not wait for.

    Raises:
        NotNow: the system gives no more threads.

    """
    try:
        threading.Thread(target=work, name=name, daemon=True).start()
    except RuntimeError as error:
        raise _none_for(name) from error


def _none_for(name: str) -> NotNow:
    return NotNow(
        f"cannot start a thread for {name}: raise the limit on processes (pids.max, TasksMax,"
        " ulimit -u), or end some"
    )
