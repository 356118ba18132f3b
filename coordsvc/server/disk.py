"""The log's way to disk: in the order given, many writes with one sync, off the event loop.

One batch is under way at a time; what arrives meanwhile waits and shares the next sync (group
commit). A batch of plain appends is written here and synced by the kernel (kernel_sync.py);
anything that may take longer (a new segment, or all of it where the kernel offers no such sync)
is done by a thread, which has the log to itself meanwhile. In between that thread does chores,
piece by piece: it removes the segments that were dropped, and prepares the next. A failure of the
disk is final: nothing after it is acknowledged, and the process ends.
"""

from __future__ import annotations

import asyncio
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable
from functools import partial
from typing import Final, TypeAlias

from coordsvc.base.errors import CoordsvcError, DiskFailed, DiskFull, Fatal
from coordsvc.base.ports import Logger
from coordsvc.replica.effects import LogReset, Write
from coordsvc.server.kernel_sync import KernelSync
from coordsvc.server.process.threads import started_pool
from coordsvc.storage.wal import WriteAheadLog

Job: TypeAlias = Write | LogReset | int
"""An int: drop the log before this index."""

FULL_PAUSE_S: Final = 0.5  # between two attempts to write to a full disk
CHORE_PAUSE_S: Final = 0.01  # between pieces of the chores, unless a batch ends sooner
_now: Final = time.monotonic
RECORD_ROOM_BYTES: Final = 256
"""What a write may take beside its payload: two headers, their padding, the hard state."""


class LogWriter:
    """Owns the write-ahead log. Needs a running event loop, on which it calls back."""

    def __init__(
        self,
        wal: WriteAheadLog,
        log: Logger,
        *,
        written: Callable[[int, float], None],
        failed: Callable[[CoordsvcError], None],
        kernel_sync: bool = True,
    ) -> None:
        """Take over `wal`.

        Args:
            wal: nobody else touches it from now on.
            log: is told if the kernel does not sync after all.
            written: called with how many Writes became durable, and how long the sync took.
            failed: called once, when the log can take nothing more.
            kernel_sync: use the kernel's asynchronous sync where there is one.

        """
        self._wal = wal
        self._log = log
        self._written = written
        self._failed = failed
        self._loop = asyncio.get_running_loop()
        self._pool = started_pool("log")
        self._kernel = KernelSync.open(self._loop, self._on_synced) if kernel_sync else None
        self._jobs: list[Job] = []
        self._syncing = 0
        self._started = 0.0
        self._at_chore = False
        self._is_tidy = False  # no chore is left, and the thread has not had the log since
        self._chores_from = 0.0  # time.monotonic
        self._broken = False
        self._stop = threading.Event()
        self._ended: asyncio.Future[None] | None = None
        """Somebody waits for the end of what is queued."""
        self.busy_since: float | None = None
        """Since when (`time.monotonic`) the present batch is being written; None: idle."""

    def put(self, jobs: list[Job]) -> None:
        """Queue jobs behind all earlier ones."""
        self._jobs += jobs
        if self.busy_since is None:
            self._next()

    def abandon(self) -> None:
        """Begin nothing more, and wait for room no longer: the process ends when the thread has."""
        self._broken = True
        self._stop.set()
        self._end()

    async def close(self) -> None:
        """Finish what is queued and close the log."""
        self._stop.set()
        if self.busy_since is not None and not self._broken:
            self._ended = self._loop.create_future()
            await self._ended
        if self._kernel is not None:
            self._kernel.close()
        await self._loop.run_in_executor(self._pool, self._wal.close)
        self._pool.shutdown()

    def _next(self) -> None:
        """Begin with what is queued."""
        jobs = self._jobs
        if not jobs or self._broken:
            return
        self._jobs = []
        self.busy_since = _now()
        try:
            if self._kernel is None or not self._write_here(jobs, self._kernel):
                self._hand_over(jobs)
        except Exception as error:  # noqa: BLE001 - also for want of memory: no batch would follow
            self._fail(error)

    # By the kernel.

    def _write_here(self, jobs: list[Job], kernel: KernelSync) -> bool:
        """Write a batch that fits into the present segment; False if it is not such a batch."""
        size = 0
        writes = [job for job in jobs if type(job) is Write]
        if len(writes) < len(jobs):
            return False
        for write in writes:
            size += RECORD_ROOM_BYTES + len(write.payload)
        if size > self._wal.room_bytes:
            return False
        for write in writes:
            self._append(write)
        self._syncing = len(writes)
        self._started = _now()
        try:
            descriptor = self._wal.write()
        except DiskFull:  # where files are copied on write, room may lack anywhere
            self._hand_over([], len(jobs))
            return True
        if not kernel.start(descriptor):
            # Linux before 4.18 has the rest of it, but no sync. The thread does it from now on.
            self._log.warning("the kernel refused to sync the log: a thread does it, more slowly")
            kernel.close()
            self._kernel = None
            self._hand_over([], len(jobs))
        return True

    def _on_synced(self, error: int) -> None:
        try:
            self._wal.synced(error)
        except DiskFailed as failure:
            self._fail(failure)
            return
        self._done(self._syncing, _now() - self._started)

    # By the thread.

    def _hand_over(self, jobs: list[Job], appended: int = 0) -> None:
        work = self._loop.run_in_executor(self._pool, self._carry_out, jobs, appended)
        work.add_done_callback(self._on_carried_out)

    def _carry_out(self, jobs: list[Job], appended: int) -> tuple[int, float]:
        """Do everything in `jobs`, with one sync; return (writes, seconds of the sync).

        So many writes are appended already, and wait for the sync only.
        """
        writes, rest = appended, deque(jobs)
        while rest:
            job = rest.popleft()
            if isinstance(job, Write):
                self._until_there_is_room(partial(self._append, job), rest)
                writes += 1
            elif isinstance(job, LogReset):
                self._until_there_is_room(partial(self._wal.reset, job.index), (job, *rest))
            else:
                self._wal.drop_before(job)
        started = _now()
        self._until_there_is_room(self._wal.sync, rest)
        return writes, _now() - started

    def _on_carried_out(self, work: asyncio.Future[tuple[int, float]]) -> None:
        error = work.exception()
        self._is_tidy = False
        if error is None:
            self._done(*work.result())
        elif isinstance(error, Exception):
            self._fail(error)

    def _append(self, write: Write) -> None:
        if write.hard_state is not None:
            self._wal.save_state(write.hard_state)
        if write.payload:
            self._wal.append(write.first, write.last, write.payload)

    def _until_there_is_room(self, do: Callable[[], None], rest: Iterable[Job]) -> None:
        """A full disk harms nothing that is durable: wait for room and go on.

        What a drop or a reset in the queue makes void goes first, as its snapshot is durable: that
        may be all the room there will ever be.
        """
        while True:
            try:
                do()
            except DiskFull:
                taken = self._wal.bytes_on_disk
                for job in (*rest, *self._jobs.copy()):
                    if not isinstance(job, Write):
                        self._wal.drop_before(job if isinstance(job, int) else job.index)
                self._wal.remove_dropped()  # no chore is done while this waits
                if self._wal.bytes_on_disk == taken and self._stop.wait(FULL_PAUSE_S):
                    raise Fatal("stopped while the disk was full") from None
            else:
                return

    # Afterwards.

    def _done(self, writes: int, seconds: float) -> None:
        self.busy_since = None
        if writes:
            self._written(writes, seconds)
        if self._jobs and self.busy_since is None:
            self._next()
        if self._ended is not None and self.busy_since is None:
            self._end()
        if not self._is_tidy:
            self._maybe_do_chore()

    def _end(self) -> None:
        if self._ended is not None and not self._ended.done():
            self._ended.set_result(None)

    # Chores are done beside the writes to the present segment: they share no file.

    def _maybe_do_chore(self) -> None:
        if self._at_chore or self._broken or self._stop.is_set():
            return
        self._is_tidy = self._wal.next_is_ready and not self._wal.has_dropped
        if not self._is_tidy and _now() >= self._chores_from:
            self._at_chore = True
            chore = self._loop.run_in_executor(self._pool, self._do_chore)
            chore.add_done_callback(self._on_chore_done)

    def _do_chore(self) -> None:
        try:
            self._wal.remove_next()
            self._wal.prepare_next()  # not afterwards: to remove a long log takes seconds
        except DiskFull:
            self._wal.remove_dropped()
            # The present segment may have room for much: its writes must not wait for more.
            self._chores_from = _now() + FULL_PAUSE_S

    def _on_chore_done(self, work: asyncio.Future[None]) -> None:
        self._at_chore = False
        error = work.exception()
        if error is None:
            pause_s = CHORE_PAUSE_S + max(0.0, self._chores_from - _now())
            self._loop.call_later(pause_s, self._maybe_do_chore)
        elif isinstance(error, Exception):
            self._fail(error)

    def _fail(self, error: Exception) -> None:
        if self._broken:
            return  # a batch and a chore may fail both; the first says why
        self.abandon()
        self._failed(error if isinstance(error, CoordsvcError) else Fatal(repr(error)))
