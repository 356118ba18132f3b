"""How many files and connections this process may have open, and who gets them.

A log that cannot open its next segment is a disk that fails, and ends the node. So connections of
clients, of which there can be any number, leave room for what the node needs itself.
"""

from __future__ import annotations

import fcntl
import os
import resource
from contextlib import suppress
from pathlib import Path
from typing import Final

RESERVED: Final = 128
"""For log, snapshots, links to the other members, and HTTP; of a small limit, half of it."""
HIGHEST: Final = 20_480
"""Beyond all that a node has open with as many clients as it takes."""
HIGH_COPIES: Final = 16
"""For the links to other members, and for the client ports."""
FEW_FILES: Final = 1_024
"""So many are closed in no time."""
_STDERR: Final = 2


def raise_limit() -> None:
    """Have as many as the system lets us have: shells begin with 1,024 for programs of before."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    with suppress(OSError, ValueError):  # some systems name a limit that they do not grant
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))


def open_count() -> int:
    """Return how many are open; -1 where the system does not tell."""
    try:
        folder = Path("/proc/self/fd")  # from Linux 6.2 on its size is their number
        return folder.stat().st_size or len(os.listdir(folder))  # noqa: PTH208 - only how many
    except OSError:
        return -1


def left_for_clients() -> int:
    """Return how many connections clients may have."""
    limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    if limit == resource.RLIM_INFINITY:
        return 1 << 30
    return limit - min(RESERVED, limit // 2)


def enlarge_table() -> None:
    """Make room for high copies before there are threads: beside them, Linux takes 20 ms for it."""
    copy = high_copy(_STDERR)
    if copy is not None:
        os.close(copy)


def high_copy(descriptor: int) -> int | None:
    """Return a copy of a descriptor above those of clients, for the caller to close; or None.

    Linux closes the files of a process that dies from the highest down, and ten thousand
    connections take it 0.2 s. The other side of one that has such a copy learns of it first.
    """
    limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    top = HIGHEST if limit == resource.RLIM_INFINITY else min(limit, HIGHEST)
    if top > FEW_FILES:
        with suppress(OSError, ValueError):  # none is free up there, or it is closed already
            return fcntl.fcntl(descriptor, fcntl.F_DUPFD_CLOEXEC, top - HIGH_COPIES)
    return None
