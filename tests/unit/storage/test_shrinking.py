"""A large file goes in pieces, but never under the eyes of somebody who can still read it."""

import errno
import fcntl
import os
import subprocess
from itertools import count
from types import SimpleNamespace

import pytest

from coordsvc.base import limits
from coordsvc.base.errors import DiskFailed
from coordsvc.server.process.descriptors import open_count
from coordsvc.storage import shrinking
from coordsvc.storage.os_files import OsFiles

CONTENT = b"0123456789" * 25


@pytest.fixture
def large(tmp_path, monkeypatch):
    monkeypatch.setattr(shrinking, "PIECE_BYTES", 100)
    monkeypatch.setattr(shrinking, "SMALL_BYTES_MAX", 200)
    path = tmp_path / "large"
    path.write_bytes(CONTENT)
    return path


@pytest.fixture
def leased(large):
    with large.open("r+b") as file:
        try:
            fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        except (OSError, AttributeError):
            pytest.skip("this file system gives no leases")
    return large


@pytest.fixture
def synced(large, monkeypatch):
    """Return what the folder held, or how long the file was, at each sync."""
    done = []
    monkeypatch.setattr(os, "fsync", lambda _: done.append(list(large.parent.iterdir())))
    monkeypatch.setattr(os, "fdatasync", lambda file: done.append(os.fstat(file).st_size))
    return done


@pytest.fixture(params=["in one call", "call by call"])
def remove(request):
    def do(path):
        files, before = OsFiles(path.parent), open_count()
        try:
            if request.param == "in one call":
                files.remove(path.name)
            elif remains := files.unlink(path.name):
                while remains.size:
                    remains.free_piece()
        finally:
            assert open_count() == before
        assert not path.exists()

    return do


def refuse(*_):
    raise OSError(errno.EIO, "refused")


def test_it_goes_in_pieces_once_its_name_has_gone_for_good(leased, synced, remove, monkeypatch):
    monkeypatch.setattr(shrinking, "PATIENCE_S", 600)
    remove(leased)
    assert synced == [[], 150, 50]


@pytest.mark.parametrize(("step_s", "sizes"), [(1, [125]), (2, [])])
def test_on_a_slow_disk_the_pieces_are_larger(leased, synced, monkeypatch, step_s, sizes):
    monkeypatch.setattr(shrinking, "PATIENCE_S", 2)
    monkeypatch.setattr(shrinking, "time", SimpleNamespace(monotonic=count(0, step_s).__next__))
    OsFiles(leased.parent).remove(leased.name)
    assert synced == [[], *sizes]


def test_remains_that_are_closed_again_close_nothing_else(leased):
    before = open_count()
    remains = OsFiles(leased.parent).unlink(leased.name)
    remains.close()
    assert (remains.size, open_count()) == (0, before)
    with leased.open("wb") as successor:  # gets the same number
        remains.close()
        remains.free_piece()
        os.fstat(successor.fileno())


def test_what_is_no_more_than_a_piece_has_no_remains(large, synced):
    os.truncate(large, shrinking.PIECE_BYTES)
    assert OsFiles(large.parent).unlink(large.name) is None
    assert synced == [[]]


def test_a_segment_can_go_without_a_sync(tmp_path, monkeypatch):
    path = tmp_path / "segment"
    path.touch()
    os.truncate(path, limits.SEGMENT_BYTES)
    monkeypatch.setattr(os, "fsync", refuse)
    OsFiles(tmp_path).remove(path.name)
    assert not path.exists()


def test_a_reader_in_this_process_keeps_all_of_it(large, remove):
    with large.open("rb") as reader:
        remove(large)
        assert reader.read() == CONTENT


def test_so_does_another_process(large, remove):
    command = ["sh", "-c", 'exec 3<"$0"; echo; read _; cat <&3', large]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as copier:
        copier.stdout.readline()
        remove(large)
        assert copier.communicate(b"\n")[0] == CONTENT


def test_so_does_another_name(large, remove):
    other = large.with_name("other")
    other.hardlink_to(large)
    remove(large)
    assert other.read_bytes() == CONTENT


@pytest.mark.parametrize("call", ["fcntl.fcntl", "os.ftruncate", "os.fdatasync"])
def test_what_cannot_go_in_pieces_goes_at_once(large, remove, monkeypatch, call):
    with monkeypatch.context() as patch:
        patch.setattr(call, refuse)
        remove(large)


def test_so_does_what_cannot_be_opened(large, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(os, "open", refuse)
        OsFiles(large.parent).remove(large.name)
    assert not large.exists()


def test_it_is_not_cut_if_its_name_may_come_back(large, remove, monkeypatch):
    cuts = []
    monkeypatch.setattr(os, "fsync", refuse)
    monkeypatch.setattr(os, "ftruncate", lambda _, size: cuts.append(size))
    with pytest.raises(DiskFailed):
        remove(large)
    assert cuts == []
