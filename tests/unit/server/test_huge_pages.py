import asyncio
import ctypes
import mmap
import re
import threading
from pathlib import Path
from types import SimpleNamespace

import pytest

from coordsvc.base.ports import SilentLogger
from coordsvc.server import huge_pages, main
from coordsvc.server.huge_pages import ADDED_BYTES_MAX, HUGE_BYTES, LARGE_NODES, HugePages
from tests.unit.server.test_main import settings_in

MAPS = b"""\
00400000-00c00000 rw-p 00000000 fe:00 260811                             /usr/bin/python3.11
3e600000-40a00000 rw-p 00000000 00:00 0                                  [heap]
7f0000001000-7f00007ff000 rw-p 00000000 00:00 0\x20
7f0000800000-7f0000c00000 ---p 00000000 00:00 0\x20
7f0000c00000-7f0000e00000 rw-p 00000000 00:00 0                          [anon:cpython:pymalloc]
7f0000e00000-7f0000fff000 rw-p 00000000 00:00 0\x20
7f0001000000-7f0001400000 rw-s 00000000 00:12 4711                       /[aio] (deleted)
7ffc00000000-7ffc00800000 rw-p 00000000 00:00 0                          [stack]
"""
PLACES = [0x7F0000200000, 0x7F0000400000, 0x7F0000C00000]


def test_a_huge_page_lies_wholly_in_memory_that_was_mapped_for_objects():
    assert huge_pages.places(MAPS) == PLACES


def set_policy(folder, enabled="always [madvise] never", size=HUGE_BYTES):
    (folder / "enabled").write_text(f"{enabled}\n")
    (folder / "hpage_pmd_size").write_text(f"{size}\n")


@pytest.mark.parametrize(
    ("enabled", "size", "allowed"),
    [
        ("always [madvise] never", HUGE_BYTES, True),
        ("[always] madvise never", HUGE_BYTES, True),
        ("always madvise [never]", HUGE_BYTES, False),
        ("always [madvise] never", 256 * HUGE_BYTES, False),
    ],
)
def test_the_machine_has_a_say(tmp_path, monkeypatch, enabled, size, allowed):
    monkeypatch.setattr(huge_pages, "POLICY", tmp_path)
    assert not huge_pages.are_allowed()
    set_policy(tmp_path, enabled, size)
    assert huge_pages.are_allowed() is allowed


def huge_bytes():
    told = re.search(r"AnonHugePages: +(\d+)", Path("/proc/self/smaps_rollup").read_text())
    return int(told[1]) * 1024


def fill(memory, size):
    """Write to so much of the first huge page that fits; return its address and its offset."""
    address = ctypes.addressof(ctypes.c_char.from_buffer(memory))
    offset = -address % HUGE_BYTES
    memory[offset : offset + size] = b"x" * size
    return address + offset, offset


@pytest.fixture
def memory():
    if not huge_pages.are_allowed() or "[always]" in (huge_pages.POLICY / "enabled").read_text():
        pytest.skip("this kernel gives huge pages never, or unasked")
    with mmap.mmap(-1, 2 * HUGE_BYTES, flags=mmap.MAP_PRIVATE) as probe:
        try:
            probe.madvise(25, fill(probe, HUGE_BYTES)[1], HUGE_BYTES)
        except OSError:
            pytest.skip("this kernel collapses no pages")
    with mmap.mmap(-1, 2 * HUGE_BYTES, flags=mmap.MAP_PRIVATE) as memory:
        yield memory


@pytest.mark.parametrize(
    ("missing", "gained"),
    [(0, HUGE_BYTES), (ADDED_BYTES_MAX, HUGE_BYTES), (ADDED_BYTES_MAX + mmap.PAGESIZE, 0)],
)
def test_pages_become_one_if_that_adds_little_memory(memory, missing, gained):
    address, offset = fill(memory, HUGE_BYTES - missing)
    assert address in huge_pages.places(huge_pages.MAPS.read_bytes())
    before = huge_bytes()
    with huge_pages.PAGEMAP.open("rb") as pagemap:
        huge_pages.collapse(address, pagemap.fileno())
    assert huge_bytes() - before == gained
    assert memory[offset : offset + HUGE_BYTES] == b"x" * (HUGE_BYTES - missing) + bytes(missing)


@pytest.fixture
async def collapsed(tmp_path, monkeypatch):
    """The addresses for which the kernel would be asked, on a machine that has `MAPS`."""
    set_policy(tmp_path)
    (tmp_path / "maps").write_bytes(MAPS)
    (tmp_path / "pagemap").touch()
    monkeypatch.setattr(huge_pages, "POLICY", tmp_path)
    monkeypatch.setattr(huge_pages, "MAPS", tmp_path / "maps")
    monkeypatch.setattr(huge_pages, "PAGEMAP", tmp_path / "pagemap")
    monkeypatch.setattr(huge_pages, "LOOK_S", 0.001)
    addresses, loop = asyncio.Queue(), asyncio.get_running_loop()

    def collapse(address, _pagemap):
        assert threading.current_thread() is not threading.main_thread()
        loop.call_soon_threadsafe(addresses.put_nowait, address)

    monkeypatch.setattr(huge_pages, "collapse", collapse)
    return addresses


def replica_of(*, leading=True, nodes=LARGE_NODES):
    return SimpleNamespace(leading=leading, machine=SimpleNamespace(tree=range(nodes)))


async def take(collapsed, count):
    async with asyncio.timeout(5):
        return [await collapsed.get() for _ in range(count)]


async def stays_empty(collapsed):
    await asyncio.sleep(0.05)
    return collapsed.empty()


@pytest.mark.parametrize("before", [{"leading": False}, {"nodes": LARGE_NODES - 1}])
async def test_only_the_leader_of_a_large_tree_does_it_and_again_and_again(collapsed, before):
    replica = replica_of(**before)
    pages = HugePages(replica)
    pages.start()
    assert await stays_empty(collapsed)
    vars(replica).update(vars(replica_of()))
    assert await take(collapsed, 6) == PLACES * 2
    await pages.close()


@pytest.mark.parametrize("name", ["enabled", "maps", "pagemap"])
async def test_what_cannot_be_read_is_tried_again(collapsed, tmp_path, name):
    hidden = (tmp_path / name).rename(tmp_path / "hidden")
    pages = HugePages(replica_of())
    pages.start()
    assert await stays_empty(collapsed)
    hidden.rename(tmp_path / name)
    assert await take(collapsed, 3) == PLACES
    await pages.close()


async def test_it_rests_after_each_page_but_holds_up_no_exit(collapsed, monkeypatch):
    seconds = iter(range(100))  # each page takes one
    monkeypatch.setattr(huge_pages, "time", SimpleNamespace(thread_time=lambda: next(seconds)))
    HugePages(replica_of()).start()
    assert await take(collapsed, 1) == PLACES[:1]
    assert await stays_empty(collapsed)
    for task in asyncio.all_tasks() - {asyncio.current_task()}:  # as when a node has failed
        task.cancel()
    await asyncio.get_running_loop().shutdown_default_executor()
    assert await stays_empty(collapsed)


async def test_a_server_does_it_as_long_as_it_runs(collapsed, tmp_path, monkeypatch):
    monkeypatch.setattr(huge_pages, "LARGE_NODES", 1)
    server = main.Server(settings_in(tmp_path / "data"), SilentLogger())
    await server.start()
    try:
        assert await take(collapsed, 3) == PLACES
    finally:
        await server.stop()
    assert asyncio.all_tasks() == {asyncio.current_task()}
