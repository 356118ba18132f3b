"""A leader moves a large tree into huge pages.

To write a node takes five reads from memory, one after the other. In a large tree none is in a
cache, nor is the address of its page: with pages of 2 MiB at least that is. Python does not ask for
them, so the kernel is asked afterwards, by MADV_COLLAPSE (Linux 6.1; see madvise(2)). It changes no
byte, and where it fails nothing is lost.

A follower does not: it has CPU to spare, and may be sent a snapshot. When many huge pages are freed
at once, a virtual machine that hands them to its host holds up its disk (docs/tuning.md).
"""

from __future__ import annotations

import asyncio
import ctypes
import mmap
import os
import re
import threading
import time
from array import array
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Final

from coordsvc.replica.replica import Replica

LARGE_NODES: Final = 250_000
LOOK_S: Final = 15.0
REST: Final = 9
"""So many times as long as it took to move a page: who needs it meanwhile waits, up to 6 ms."""
HUGE_BYTES: Final = 2 * 1024 * 1024
ADDED_BYTES_MAX: Final = HUGE_BYTES // 32
"""Of a huge page, that were not resident before: Python leaves the edges of its arenas alone."""

POLICY: Final = Path("/sys/kernel/mm/transparent_hugepage")
MAPS: Final = Path("/proc/self/maps")
PAGEMAP: Final = Path("/proc/self/pagemap")
"""Eight bytes for each page. Not mincore(2): for that, the unit in deploy/ has a node killed."""
_IS_RESIDENT: Final = 1 << 63
_OWN_MEMORY: Final = re.compile(rb"^(\w+)-(\w+) rw-p \w+ 00:00 0 +(?:\[anon:.*)?$", re.MULTILINE)
"""Not the heap: to give its holes back would split the pages again, once a minute."""
_MADV_COLLAPSE: Final = 25


def are_allowed() -> bool:
    """Tell whether this machine has pages of that size, and its operator has not forbidden them.

    The kernel would not ask the latter.
    """
    try:
        size, enabled = ((POLICY / name).read_text() for name in ("hpage_pmd_size", "enabled"))
    except OSError:
        return False
    return size.split() == [str(HUGE_BYTES)] and "[never]" not in enabled


def places(maps: bytes) -> list[int]:
    """Return the addresses at which a huge page would fit, by the text of `MAPS`."""
    found: list[int] = []
    for start, end in _OWN_MEMORY.findall(maps):
        first = -(-int(start, 16) // HUGE_BYTES) * HUGE_BYTES
        found += range(first, int(end, 16) - HUGE_BYTES + 1, HUGE_BYTES)
    return found


@cache  # a library and its functions hold each other
def _madvise() -> Callable[[ctypes.c_void_p, ctypes.c_size_t, int], object]:
    return ctypes.CDLL(None).madvise


def collapse(address: int, pagemap: int) -> None:
    """Make one huge page of the small ones there, if nearly all of them are resident.

    Args:
        address: one of `places`.
        pagemap: a descriptor of `PAGEMAP`.

    """
    first, count = address // mmap.PAGESIZE, HUGE_BYTES // mmap.PAGESIZE
    pages = array("Q", os.pread(pagemap, 8 * count, 8 * first))
    resident = sum(page >= _IS_RESIDENT for page in pages)
    if (count - resident) * mmap.PAGESIZE <= ADDED_BYTES_MAX:
        _madvise()(ctypes.c_void_p(address), ctypes.c_size_t(HUGE_BYTES), _MADV_COLLAPSE)


class HugePages:
    """Goes over this process's memory again and again, while it leads and the tree is large."""

    def __init__(self, replica: Replica) -> None:
        self._replica = replica
        self._ended = threading.Event()
        self._looking: asyncio.Task[None] | None = None

    def start(self) -> None:
        """Begin to look."""
        self._looking = asyncio.create_task(self._look_on())

    async def close(self) -> None:
        """Look no more, and move no further page."""
        if self._looking is not None:
            self._looking.cancel()
            await asyncio.gather(self._looking, return_exceptions=True)

    async def _look_on(self) -> None:
        try:
            while True:
                await asyncio.sleep(LOOK_S)
                if self._replica.leading and len(self._replica.machine.tree) >= LARGE_NODES:
                    await asyncio.to_thread(self._collapse_all)
        finally:
            self._ended.set()  # here: a node that has failed is not closed, and awaits its threads

    def _collapse_all(self) -> None:
        if not are_allowed():
            return
        with suppress(OSError), PAGEMAP.open("rb") as pagemap:  # hidden, or no descriptor is left
            for address in places(MAPS.read_bytes()):
                began_s = time.thread_time()
                collapse(address, pagemap.fileno())
                if self._ended.wait(REST * (time.thread_time() - began_s)):
                    return
