"""The log's way to disk: order, shared syncs, and what happens when the disk fails."""

import asyncio
import random
import threading

import pytest

from coordsvc.base.errors import CoordsvcError, DiskFailed, DiskFull, Fatal
from coordsvc.replica.effects import LogReset, Write
from coordsvc.server import disk as module
from coordsvc.server.disk import LogWriter
from coordsvc.storage.os_files import OsFiles
from coordsvc.storage.wal import WriteAheadLog
from tests.sim.disk import SimFiles, SimRemains
from tests.unit.server.ends import Listening


class Bench:
    """A LogWriter and what it called back."""

    def __init__(self, files, *, kernel_sync):
        self.files = files
        self.written = 0
        self.errors = []
        self.wal = WriteAheadLog.open(files, segment_bytes=16_384, first_segment_bytes=16_384)
        self.told = Listening()
        self.log = LogWriter(
            self.wal,
            self.told,
            written=self.on_written,
            failed=self.errors.append,
            kernel_sync=kernel_sync,
        )

    def on_written(self, count, seconds):
        assert seconds >= 0
        self.written += count

    async def until(self, what):
        async with asyncio.timeout(5):
            while not what():
                await asyncio.sleep(0.001)


def write(index, payload=b"x", state=None):
    return Write(state, index, index, payload)


@pytest.fixture(params=["kernel", "thread"])
async def real(tmp_path, request):
    bench = Bench(OsFiles(tmp_path), kernel_sync=request.param == "kernel")
    yield bench
    await bench.log.close()


@pytest.fixture
async def sim():
    return Bench(SimFiles(random.Random(1)), kernel_sync=False)


def records(files):
    return WriteAheadLog.open(files, segment_bytes=16_384).recovered


async def test_every_write_is_told_of_once_and_is_there_afterwards(real, tmp_path):
    for index in range(1, 40):
        real.log.put([write(index, bytes(900)), Write(b"state %d" % index, 0, 0, b"")])
        if index % 3 == 0:
            await real.until(lambda index=index: real.written == 2 * index)
    await real.until(lambda: real.written == 78)
    assert real.errors == []
    found = records(OsFiles(tmp_path))
    assert found.last_index == 39
    assert found.state == b"state 39"


async def test_jobs_keep_their_order(real, tmp_path):
    real.log.put([write(1), write(2), LogReset(10), write(11)])
    real.log.put([write(12), 12])
    await real.until(lambda: real.written == 4)
    found = records(OsFiles(tmp_path))
    assert [each[0] for each in found.records] == [11, 12]


async def test_what_waits_shares_a_sync(sim):
    sim.log.put([write(1)])
    before = sim.files.syncs
    for index in range(2, 12):
        sim.log.put([write(index)])
    await sim.until(lambda: sim.written == 11)
    assert sim.files.syncs - before <= 4
    assert sim.log.busy_since is None or sim.written == 11
    await sim.log.close()


async def test_a_failure_is_told_once_when_a_batch_and_the_next_segment_fail_both(sim):
    sim.files.fail_syncs = True
    sim.log.put([write(1)])
    await sim.until(lambda: sim.errors)
    failed = asyncio.get_running_loop().create_future()
    failed.set_exception(DiskFailed("the same disk"))
    sim.log._on_chore_done(failed)
    assert len(sim.errors) == 1
    await sim.log.close()


async def test_after_a_failed_sync_nothing_is_told_to_be_written(sim):
    sim.log.put([write(1)])
    await sim.until(lambda: sim.written == 1)
    sim.files.fail_syncs = True
    sim.log.put([write(2)])
    sim.log.put([write(3)])
    await sim.until(lambda: sim.errors)
    sim.files.fail_syncs = False
    sim.log.put([write(4)])
    await asyncio.sleep(0.01)
    assert sim.written == 1
    assert len(sim.errors) == 1
    assert isinstance(sim.errors[0], CoordsvcError)
    syncs = sim.files.syncs
    await sim.log.close()
    assert sim.files.syncs == syncs, "no retry trusts the page cache"


async def test_a_broken_rule_of_the_log_is_fatal_too(sim):
    sim.log.put([write(5)])  # leaves a gap
    await sim.until(lambda: sim.errors)
    assert isinstance(sim.errors[0], Fatal)
    assert sim.written == 0


async def test_a_full_disk_is_waited_out(sim, monkeypatch):
    monkeypatch.setattr(module, "FULL_PAUSE_S", 0.005)
    used = sim.files.capacity - sim.files.free_bytes()
    sim.files.capacity = used
    sim.log.put([write(index, bytes(3_000)) for index in range(1, 9)])
    await asyncio.sleep(0.03)
    assert sim.written == 0
    assert sim.errors == []
    sim.files.capacity = 2**40
    await sim.until(lambda: sim.written == 8)
    await sim.log.close()


async def test_room_that_lacks_in_the_middle_of_a_segment_is_waited_for_too(
    real, tmp_path, monkeypatch
):
    monkeypatch.setattr(module, "FULL_PAUSE_S", 0.005)
    lacking = [True] * 5
    write_at = type(real.wal._active._file).write_at

    def write_at_if_there_is_room(file, offset, data):
        if lacking and bytes(data[:3]) == b"rec":
            lacking.pop()
            raise DiskFull("copied on write")
        write_at(file, offset, data)

    monkeypatch.setattr(type(real.wal._active._file), "write_at", write_at_if_there_is_room)
    real.log.put([write(1), write(2)])
    real.log.put([write(3)])
    await real.until(lambda: real.written == 3)
    assert lacking == []
    assert real.errors == []
    assert [first for first, _, _ in records(OsFiles(tmp_path)).records] == [1, 2, 3]


async def test_no_memory_for_a_batch_that_follows_another_ends_the_log(real, monkeypatch):
    def append(first, *rest, append=real.wal.append):
        if first == 2:
            raise MemoryError
        append(first, *rest)

    monkeypatch.setattr(WriteAheadLog, "append", staticmethod(append))
    real.log.put([write(1)])
    real.log.put([write(2)])
    await real.until(lambda: real.errors)
    assert (real.written, [type(error) for error in real.errors]) == (1, [Fatal])


async def test_segments_that_cannot_be_removed_for_want_of_room_go_later(sim, monkeypatch):
    monkeypatch.setattr(module, "FULL_PAUSE_S", 0.02)
    refused = []

    def refuse(_files, name):
        refused.append(name)
        raise DiskFull("copied on write")

    sim.log.put([write(index, bytes(3_000)) for index in range(1, 20)])
    await sim.until(lambda: sim.written == 19)
    segments = sim.wal.segments
    with monkeypatch.context() as patch:
        patch.setattr(SimFiles, "remove", refuse)
        sim.log.put([15, write(20)])
        await sim.until(lambda: sim.written == 20 and refused)
        sim.log.put([15, write(21)])  # which meets those that are left
        await sim.until(lambda: sim.written == 21)
    await sim.until(lambda: not sim.wal.has_dropped)
    assert sim.errors == []
    assert sim.wal.segments < segments
    await sim.log.close()


async def test_a_kernel_that_takes_no_sync_leaves_it_to_the_thread(tmp_path, monkeypatch):
    refused = []
    monkeypatch.setattr(module.KernelSync, "start", lambda _, file: refused.append(file))
    bench = Bench(OsFiles(tmp_path), kernel_sync=True)
    if bench.log._kernel is None:
        pytest.skip("this kernel, or this container, has no native asynchronous I/O")
    bench.log.put([write(1), write(2)])
    bench.log.put([write(3)])
    await bench.until(lambda: bench.written == 3)
    await bench.log.close()
    assert (len(refused), bench.errors) == (1, []), "it is asked once"
    assert len(bench.told.warnings) == 1, "an operator can see why writes cost more"
    assert [first for first, _, _ in records(OsFiles(tmp_path)).records] == [1, 2, 3]


async def test_stopping_ends_the_wait_for_room(sim, monkeypatch):
    monkeypatch.setattr(module, "FULL_PAUSE_S", 0.005)
    sim.files.capacity = sim.files.capacity - sim.files.free_bytes()
    sim.log.put([write(index, bytes(3_000)) for index in range(1, 9)])
    await asyncio.sleep(0.01)
    await sim.log.close()
    assert sim.written == 0
    assert isinstance(sim.errors[0], Fatal)


async def test_a_log_that_is_abandoned_waits_for_room_no_longer(sim):
    sim.files.capacity = sim.files.capacity - sim.files.free_bytes()
    sim.log.put([write(index, bytes(3_000)) for index in range(1, 9)])
    await asyncio.sleep(0.01)
    sim.log.abandon()
    try:
        await sim.until(sim.log._pool.submit(int).done)  # the thread is free, and can be joined
        await asyncio.sleep(0.01)
        assert (sim.written, sim.errors) == (0, [])
    finally:
        await sim.log.close()


async def test_a_full_disk_does_not_delay_what_the_present_segment_has_room_for(sim):
    sim.files.capacity = sim.files.capacity - sim.files.free_bytes()
    loop = asyncio.get_running_loop()
    began = loop.time()
    for index in range(1, 6):
        sim.log.put([write(index)])
        await sim.until(lambda index=index: sim.written == index)
    assert loop.time() - began < module.FULL_PAUSE_S
    sim.files.capacity = 2**40
    await sim.log.close()


async def fill_segments(bench):
    bench.log.put([write(index, bytes(3_000)) for index in range(1, 30)])
    await bench.until(lambda: bench.written == 29 and bench.wal.next_is_ready)
    assert bench.wal.segments > 4


async def test_writes_do_not_wait_for_dropped_segments_to_be_removed(real, monkeypatch):
    await fill_segments(real)
    may_remove, unlink = threading.Semaphore(0), OsFiles.unlink

    def slowly(files, name):
        assert may_remove.acquire(timeout=10)
        return unlink(files, name)

    monkeypatch.setattr(OsFiles, "unlink", slowly)
    real.log.put([write(30), 30])
    await real.until(lambda: real.written == 30)
    real.log.put([write(31)])
    if real.log._kernel is None:  # the thread does both, in turns
        may_remove.release()
    await real.until(lambda: real.written == 31)
    may_remove.release(100)
    await real.until(lambda: real.wal.segments == 1)
    assert real.errors == []


async def test_the_next_segment_does_not_wait_for_dropped_ones_to_go(sim, monkeypatch):
    monkeypatch.setattr(SimRemains, "free_piece", lambda _: None)
    await fill_segments(sim)
    sim.log.put([30])
    await sim.until(lambda: sim.wal._remains)
    sim.log.put([write(index, bytes(3_000)) for index in range(30, 36)])  # takes the spare
    await sim.until(lambda: sim.written == 35 and sim.wal.next_is_ready)
    assert sim.wal.has_dropped
    await sim.log.close()


async def test_on_a_full_disk_dropped_segments_do_not_go_in_pieces(sim, monkeypatch):
    monkeypatch.setattr(SimRemains, "free_piece", lambda _: None)
    await fill_segments(sim)
    sim.log.put([30])
    await sim.until(lambda: sim.wal._remains)
    sim.files.capacity -= sim.files.free_bytes()
    sim.log.put([write(index, bytes(3_000)) for index in range(30, 34)])  # takes the spare
    await sim.until(lambda: not sim.wal.has_dropped)
    await sim.log.close()


async def test_a_write_that_lacks_room_gets_that_of_a_segment_without_a_name(sim, monkeypatch):
    monkeypatch.setattr(module, "FULL_PAUSE_S", 60)
    monkeypatch.setattr(SimRemains, "free_piece", lambda _: None)
    await fill_segments(sim)
    sim.log.put([7])  # the first one only
    await sim.until(lambda: sim.wal._remains)
    sim.files.capacity -= sim.files.free_bytes()
    sim.log.put([write(index, bytes(3_000)) for index in range(30, 38)])
    try:
        await sim.until(lambda: sim.written == 37)
    finally:
        await sim.log.close()


async def test_a_write_that_lacks_room_gets_that_of_dropped_segments_at_once(sim, monkeypatch):
    monkeypatch.setattr(module, "FULL_PAUSE_S", 60)
    await fill_segments(sim)
    sim.files.capacity -= sim.files.free_bytes()
    sim.log.put([30, *(write(index, bytes(3_000)) for index in range(30, 45))])
    try:
        await sim.until(lambda: sim.written == 44)
    finally:
        await sim.log.close()


async def test_dropped_segments_leave_a_full_disk_although_nothing_is_written(sim, monkeypatch):
    monkeypatch.setattr(module, "FULL_PAUSE_S", 0.1)
    await fill_segments(sim)
    sim.files.capacity -= sim.files.free_bytes()
    sim.log.put([write(index, bytes(3_000)) for index in range(30, 34)])  # takes the spare
    await sim.until(lambda: sim.log._chores_from)
    sim.log.put([34])
    await sim.until(lambda: sim.wal.segments == 1)
    await sim.log.close()


@pytest.mark.parametrize("comes", ["with it", "later"])
async def test_a_write_that_waits_for_room_gets_that_of_a_drop_behind_it(sim, monkeypatch, comes):
    monkeypatch.setattr(module, "FULL_PAUSE_S", 0.005)
    await fill_segments(sim)
    before = sim.written
    sim.files.capacity -= sim.files.free_bytes()
    writes = [write(index, bytes(3_000)) for index in range(30, 45)]
    if comes == "with it":
        sim.log.put([*writes, 30])
    else:
        sim.log.put(writes)
        await asyncio.sleep(0.03)
        assert sim.written == before
        sim.log.put([30])
    try:
        await sim.until(lambda: sim.written == before + len(writes))
    finally:
        await sim.log.close()
    assert [first for first, *_ in records(sim.files).records][-15:] == [*range(30, 45)]


@pytest.mark.parametrize("ahead", [0, 15])
async def test_on_a_full_disk_a_reset_gets_the_room_of_what_it_makes_void(sim, monkeypatch, ahead):
    monkeypatch.setattr(module, "FULL_PAUSE_S", 0.005)
    monkeypatch.setattr(sim.log, "_maybe_do_chore", lambda: None)  # no segment lies ready
    sim.log.put([write(index, bytes(3_000)) for index in range(1, 30)])
    await sim.until(lambda: sim.written == 29)
    sim.files.capacity -= sim.files.free_bytes()
    writes = [write(index, bytes(3_000)) for index in range(30, 30 + ahead)]
    sim.log.put([*writes, LogReset(100), write(101)])
    try:
        await sim.until(lambda: sim.written == 30 + ahead)
    finally:
        await sim.log.close()
    assert [first for first, *_ in records(sim.files).records] == [101]
