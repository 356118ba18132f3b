"""Turns of one replica: gather inputs, take the effects once, carry them out.

The only place where the replica meets clock, disk and sockets. All that clients send in one
turn of the event loop is answered by one `take_effects`.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Coroutine
from typing import Final, Protocol

from coordsvc.base import limits
from coordsvc.base.errors import CoordsvcError, CorruptData, DiskFull, Fatal, Refused
from coordsvc.base.ids import Index, Millis, NodeId
from coordsvc.base.ports import Logger
from coordsvc.base.vocabulary import codes
from coordsvc.replica.applying import PUT_OFF_MAX
from coordsvc.replica.effects import Effects, ReadSnapshot, StoreChunk, TakeSnapshot
from coordsvc.replica.messages import PeerMessage
from coordsvc.replica.replica import Replica
from coordsvc.replica.snapshots.vault import SnapshotGoneError, Vault
from coordsvc.server.counters import Counters
from coordsvc.server.disk import Job, LogWriter
from coordsvc.server.process.allocator import trimmer
from coordsvc.server.process.threads import started_pool
from coordsvc.state.image import Capture
from coordsvc.storage.snapshots import SnapshotFile, SnapshotReader, SnapshotWriter
from coordsvc.storage.wal import WriteAheadLog

SNAPSHOT_PAUSE_S = 0.001  # between slices of a snapshot, so that requests come in between
GATHERING_TURNS_MAX: Final = 8
"""So many turns in a row proposals may wait for more, if several clients are heard in each of them:
a batch costs each follower as much as twenty entries. With 64 clients of one request each it buys
5 % of the writes, with 1,000 some 10 %."""
KEPT_WAITING_MS: Final = 10
"""Entries that have waited so long for their turn get several in a row; very many do sooner."""
MAKING_UP_FACTOR: Final = 4
"""… for up to so many times as long as they have waited,"""
MAKING_UP_SHARE: Final = 8
"""… and such a share of the election timeout: the sockets are not looked at meanwhile."""
MAKING_UP_BYTES: Final = 2 * limits.MIB
"""… or until so much was sent to clients: more would pile up, as if they did not read."""
SNAPSHOT_LATE_MS: Final = 20
"""A slice of a snapshot that clients have held up for so long may take half of this."""
SNAPSHOT_OUTRUN_MS: Final = 5
"""For so long a slice goes on with the former values of nodes that have changed."""
MS_PER_CHUNK: Final = 2
"""For so long that other work has held it up, a piece for a follower has a chunk more."""
LATE_MS: Final = 50
"""A timer that is so late was held up, and others may have spoken meanwhile."""
LISTEN_S: Final = 0.001
"""After this the loop has looked at its sockets."""
SNAPSHOT_POLL_S = 0.02  # how often to look whether a snapshot of our own is over

_clock_s: Final = time.clock_gettime  # to look them up takes longer than to ask them
_wall_ns: Final = time.time_ns
_CLOCK: Final[int] = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)


def monotonic_ms() -> Millis:
    """Return the clock by which this process measures time.

    It runs on while the machine sleeps: another may lead by then, and sessions have ended.
    """
    return int(_clock_s(_CLOCK) * 1000)  # nanoseconds would take twice as long


def wall_ms() -> Millis:
    """Return milliseconds since 1970."""
    return _wall_ns() // 1_000_000


def next_slice(capture: Capture, paused_at: Millis, logged_bytes: int) -> bytes | None:
    """Return the next chunk of a snapshot, or several; None at its end.

    With one in every few rounds of a busy loop it would take minutes, while the log grows. And
    where more than one is overwritten between two, the state would end up in memory twice: then it
    gains on the `logged_bytes` since the last slice.
    """
    now = monotonic_ms()
    until = now + SNAPSHOT_LATE_MS // 2 if now - paused_at >= SNAPSHOT_LATE_MS else 0
    chunks: list[bytes] = []
    owed_bytes = 2 * logged_bytes
    while (chunk := capture.next_chunk()) is not None:
        chunks.append(chunk)
        owed_bytes -= len(chunk)
        hurries = owed_bytes > 0 and capture.is_outrun
        if monotonic_ms() >= max(until, now + SNAPSHOT_OUTRUN_MS if hurries else 0):
            break
    return b"".join(chunks) if chunks else None


class Sender(Protocol):
    """Where messages to other replicas go."""

    def send(self, batch: list[tuple[NodeId, PeerMessage]]) -> None:
        """Send in order; drop what has no link."""

    def members_changed(self) -> None:
        """Look again at who is to have a link."""


class Driver:
    """Runs one replica on the event loop."""

    def __init__(
        self,
        replica: Replica,
        wal: WriteAheadLog,
        vault: Vault,
        *,
        counters: Counters,
        log: Logger,
        on_fatal: Callable[[CoordsvcError], None],
    ) -> None:
        self.replica = replica
        self.counters = counters
        self.peers: Sender | None = None
        self.flush_clients: Callable[[], None] = lambda: None
        self._vault = vault
        self._log = log
        self._on_fatal = on_fatal
        self._loop = asyncio.get_running_loop()
        self._snapshots = started_pool("snapshots")
        self._tasks: set[asyncio.Task[None]] = set()
        self.scheduled = False
        """Whether a turn comes soon."""
        self.heard = 0
        """How often clients have sent something that wants a turn, since the last one."""
        self._gathering_turns = 0
        self.left_at: Millis = 0
        """When the last turn ended, if it left work over; else 0."""
        self._timer: asyncio.TimerHandle | None = None
        self._timer_at: Millis = 0
        self._listening = False
        """Whether what is due is put off until the sockets were looked at."""
        self.stopped = False
        """Whether nothing more is to be done or answered."""
        self._disk = LogWriter(wal, log, written=self._on_written, failed=self.fail)

    # ------------------------------------------------------------------ turns

    def schedule(self) -> None:
        """Have a turn soon: after everything else that is ready in this turn of the loop."""
        if not self.scheduled:
            self.scheduled = True
            self._loop.call_soon(self._turn)

    def respond(self, began: Millis = 0) -> None:
        """Send what may leave at once; have a turn, unless one is coming or it would do nothing.

        For what another replica said, which is a batch already: it waits for nothing else.
        `began`: when that began to be read, if work was left over. Clients owe nothing for it,
        but at a leader: what that reads is mostly what the followers' clients ask.
        """
        if self.stopped:
            return
        if began and not self.replica.leading:
            self.left_at += monotonic_ms() - began
        self._send_ahead()
        if not self.scheduled and not self.replica.is_quiet:
            self._turn()

    def _send_ahead(self) -> None:
        messages = self.replica.take_messages()
        if messages and self.peers is not None:
            self.peers.send(messages)

    def _turn(self) -> None:
        self.scheduled = False
        if self.stopped:
            return
        try:
            now, left_at = monotonic_ms(), self.left_at
            self._take_turn(now)
            if left_at and now > left_at:
                self._make_up(now - left_at)
        except Exception as error:  # noqa: BLE001 - what is half done must not be built on
            self.fail(error)

    def _make_up(self, waited_ms: Millis) -> None:
        """Go on applying, since clients have had the loop for `waited_ms` while entries were left.

        With one turn in each round of the loop, a follower whose clients read much would fall ever
        further behind the leader, until it has to send all of them away.
        """
        replica = self.replica
        if waited_ms < KEPT_WAITING_MS and replica.decided - replica.applied <= PUT_OFF_MAX:
            return
        longest_ms = replica.settings.raft.election_ms // MAKING_UP_SHARE
        until = self.left_at + min(MAKING_UP_FACTOR * waited_ms, longest_ms)
        enough = self.counters.bytes_out + MAKING_UP_BYTES
        while 0 < self.left_at < until and self.counters.bytes_out < enough and not self.stopped:
            self._take_turn(self.left_at)

    def _take_turn(self, now: Millis) -> None:
        self.left_at = 0
        self._carry_out(self.replica.take_effects(now, wall_ms(), self._is_gathering()))
        if self.replica.catch_up(now):
            self.schedule()
        self.flush_clients()
        deadline = self.replica.deadline()
        if deadline <= now:
            self.replica.wake(now)  # the timer does not run while turn follows turn
            self.left_at = monotonic_ms()
            self.schedule()
        elif self._timer is None or deadline < self._timer_at:
            self._arm(deadline, now)

    def _is_gathering(self) -> bool:
        """Tell whether to let proposals gather in this turn: many clients are just asking."""
        gathering = self.heard > 1 and self._gathering_turns < GATHERING_TURNS_MAX
        self._gathering_turns = self._gathering_turns + 1 if gathering else 0
        self.heard = 0
        return gathering

    def _arm(self, deadline: Millis, now: Millis) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer_at = deadline
        self._timer = self._loop.call_later((deadline - now) / 1000, self._on_timer)

    def _on_timer(self) -> None:
        self._timer = None
        now = monotonic_ms()
        if now - self._timer_at >= LATE_MS and not (self._listening or self.replica.leading):
            # Timers may come before sockets, in which the leader's signs of life are waiting.
            self._listening = True
            self._timer = self._loop.call_later(LISTEN_S, self._on_timer)
            return
        self._listening = False
        self.counters.loop_late(now - self._timer_at)
        deadline = self.replica.deadline()
        if deadline > now:  # what was due then is done already
            self._arm(deadline, now)
            return
        try:
            self.replica.wake(now)
        except Exception as error:  # noqa: BLE001 - as in a turn
            self.fail(error)
        if not self.scheduled:  # two would each have a successor, while work is left over
            self._turn()

    def _carry_out(self, effects: Effects) -> None:
        if self.peers is not None:
            if effects.send:
                self.peers.send(effects.send)
            if effects.members_changed:
                self.peers.members_changed()
        jobs: list[Job] = [*effects.writes]
        if effects.drop_log_before:
            jobs.append(effects.drop_log_before)
        if jobs:
            self._disk.put(jobs)
        if effects.take_snapshot is not None:
            self._start(self._take_snapshot(effects.take_snapshot))
        for read in effects.read_snapshot:
            self._start(self._read_snapshot(read, monotonic_ms()))
        for chunk in effects.store_chunk:
            self._start(self._store_chunk(chunk))

    # ------------------------------------------------------------------ disk

    @property
    def log_busy_s(self) -> float:
        """For how long the log has been at the present batch; 0 if it is idle."""
        since = self._disk.busy_since
        return 0.0 if since is None else time.monotonic() - since

    def _on_written(self, count: int, seconds: float) -> None:
        if self.stopped:
            return
        self.counters.synced(seconds)
        now = monotonic_ms()
        turn_is_due = False
        try:
            for _ in range(count):
                turn_is_due = self.replica.persisted(now) or turn_is_due
        except Exception as error:  # noqa: BLE001 - as in a turn
            self.fail(error)
            return
        self._send_ahead()
        if turn_is_due:
            self.schedule()

    def fail(self, error: Exception) -> None:
        """Nothing that was promised may be built on what is left: stop at once."""
        self.stopped = True
        self._disk.abandon()
        fatal = error if isinstance(error, CoordsvcError) else Fatal(repr(error))
        self._log.error("this replica stops", reason=str(fatal), exc_info=error)
        self._on_fatal(fatal)

    # ------------------------------------------------------------------ snapshots

    def _start(self, work: Coroutine[None, None, None]) -> None:
        task = self._loop.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._task_done)

    def _task_done(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (error := task.exception()) is not None:
            self.fail(error if isinstance(error, Exception) else Fatal(repr(error)))

    async def _take_snapshot(self, job: TakeSnapshot) -> None:
        run, compaction = self._loop.run_in_executor, self.replica.snapshots.compaction
        started = time.perf_counter()
        writer: SnapshotWriter | None = None
        await run(self._snapshots, self._vault.keep_sending, self.replica.snapshots.sent_to())
        try:
            writer = await run(
                self._snapshots, lambda: self._vault.begin(job.meta, version=job.capture.version)
            )
            if not await self._write_slices(job.capture, writer):
                job.capture.abandon()
                await run(self._snapshots, writer.abort)
                compaction.given_up()
                return
            file = await run(self._snapshots, writer.commit)
        except DiskFull as error:
            job.capture.abandon()
            if writer is not None:
                await run(self._snapshots, writer.abort)
            self._log.warning("no room for a snapshot", reason=str(error))
            compaction.failed(monotonic_ms())
            return
        self.counters.snapshot_taken(time.perf_counter() - started, file.size)
        self._log.info("snapshot taken", index=job.meta.index, bytes=file.size)
        await run(self._snapshots, self._vault.keep_sending, self.replica.snapshots.sent_to())
        self.replica.snapshot_taken(job.meta, file.size)
        self.schedule()

    async def _write_slices(self, capture: Capture, writer: SnapshotWriter) -> bool:
        """Write all of a capture; False if another's snapshot has overtaken it."""
        compaction = self.replica.snapshots.compaction
        paused_at, logged, seen = monotonic_ms(), 0, compaction.logged_bytes
        while (chunk := next_slice(capture, paused_at, logged)) is not None:
            if compaction.overtaken:
                return False
            await self._loop.run_in_executor(self._snapshots, writer.write, chunk, logged)
            paused_at = monotonic_ms()
            await asyncio.sleep(SNAPSHOT_PAUSE_S)
            logged, seen = compaction.logged_bytes - seen, compaction.logged_bytes
        return True

    async def backup(self, revision: Index) -> tuple[SnapshotFile, SnapshotReader]:
        """Return a snapshot of at least `revision`; take one if there is none yet.

        Raises:
            Refused: there is no room for it.

        """
        compaction = self.replica.snapshots.compaction
        failures = compaction.failures
        while compaction.last < revision or compaction.lost:
            if compaction.failures > failures:
                raise Refused(codes.DISK_FULL, "there is no room for a snapshot on this node")
            if not compaction.running:
                compaction.ask()
                self.schedule()
            await asyncio.sleep(SNAPSHOT_POLL_S)
        return await self._loop.run_in_executor(self._snapshots, self._vault.open_latest)

    def found_damaged(self, file: SnapshotFile, error: CorruptData) -> None:
        """Have another snapshot taken, if this one, of which a backup was made, is the latest."""
        self._log.error("snapshot_damaged", text=str(error))
        compaction = self.replica.snapshots.compaction
        compaction.lost |= file.index == compaction.last

    async def _read_snapshot(self, wanted: ReadSnapshot, asked_at: Millis) -> None:
        """Each piece takes several rounds of the loop: where they are long, so is the piece."""
        now = monotonic_ms
        chunks = min(1 + (now() - asked_at) // MS_PER_CHUNK, limits.SNAPSHOT_CHUNKS_AT_ONCE_MAX)
        try:
            meta, total, data = await self._loop.run_in_executor(
                self._snapshots, self._vault.read, wanted, chunks
            )
        except SnapshotGoneError:
            self.replica.snapshots.stop_sending(wanted.peer, now())
        except CorruptData as error:
            self._log.error("snapshot_damaged", text=str(error))
            self.replica.snapshots.damaged(wanted.peer, now())
        else:
            self.replica.snapshot_piece(wanted, meta, total=total, data=data, now=now())
        self.schedule()

    async def _store_chunk(self, chunk: StoreChunk) -> None:
        try:
            file = await self._loop.run_in_executor(self._snapshots, self._vault.store, chunk)
            if file is not None and self.replica.make_way(file.index):
                await self._install(chunk, file)
            else:
                self.replica.chunk_stored(chunk)
        except (CorruptData, DiskFull) as error:
            self._log.warning("a snapshot could not be stored", reason=str(error))
            self.replica.chunk_failed(chunk)
        self.schedule()

    async def _install(self, chunk: StoreChunk, file: SnapshotFile) -> None:
        run = self._loop.run_in_executor
        self.schedule()  # clients were sent away
        compaction = self.replica.snapshots.compaction
        while compaction.running:  # noqa: ASYNC110 - pure, so without an event; it holds the tree
            await asyncio.sleep(SNAPSHOT_POLL_S)
        if trim := trimmer():
            await run(self._snapshots, trim, 0)  # one thread does not get what another has freed
        found = await run(self._snapshots, self._vault.load, file)
        self.replica.snapshot_installed(chunk, found, monotonic_ms())
        self._log.info("snapshot installed", index=chunk.meta.index, peer=chunk.peer)

    # ------------------------------------------------------------------ the end

    async def close(self) -> None:
        """Finish the log's work and stop. Call when nothing comes in any more."""
        self.stopped = True
        if self._timer is not None:
            self._timer.cancel()
        for task in list(self._tasks):
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        await self._disk.close()
        self._snapshots.shutdown(wait=True)
