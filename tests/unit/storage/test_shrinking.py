"""A large file goes in pieces, but never under the eyes of somebody who can still read it."""

import errno
import fcntl
import os
import subprocess

import pytest

from coordsvc.base import limits
from coordsvc.base.errors import DiskFailed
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


def remove(path):
    OsFiles(path.parent).remove(path.name)
    assert not path.exists()


def refuse(*_):
    raise OSError(errno.EIO, "refused")


@pytest.mark.parametrize(("patience_s", "sizes"), [(60, [200, 100, 0]), (0, [200])])
def test_it_goes_in_pieces_once_its_name_has_gone_for_good(large, monkeypatch, patience_s, sizes):
    with large.open("r+b") as file:
        try:
            fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        except (OSError, AttributeError):
            pytest.skip("this file system gives no leases")
    monkeypatch.setattr(shrinking, "PATIENCE_S", patience_s)
    done = []
    monkeypatch.setattr(os, "fsync", lambda _: done.append(list(large.parent.iterdir())))
    monkeypatch.setattr(os, "fdatasync", lambda file: done.append(os.fstat(file).st_size))
    remove(large)
    assert done == [[], *sizes]


def test_a_segment_goes_without_a_sync(tmp_path, monkeypatch):
    path = tmp_path / "segment"
    path.touch()
    os.truncate(path, limits.SEGMENT_BYTES)
    monkeypatch.setattr(os, "fsync", refuse)
    remove(path)


def test_a_reader_in_this_process_keeps_all_of_it(large):
    with large.open("rb") as reader:
        remove(large)
        assert reader.read() == CONTENT


def test_so_does_another_process(large):
    command = ["sh", "-c", 'exec 3<"$0"; echo; read _; cat <&3', large]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as copier:
        copier.stdout.readline()
        remove(large)
        assert copier.communicate(b"\n")[0] == CONTENT


def test_so_does_another_name(large):
    other = large.with_name("other")
    other.hardlink_to(large)
    remove(large)
    assert other.read_bytes() == CONTENT


@pytest.mark.parametrize("call", ["os.open", "fcntl.fcntl", "os.ftruncate", "os.fdatasync"])
def test_what_cannot_go_in_pieces_goes_at_once(large, monkeypatch, call):
    with monkeypatch.context() as patch:
        patch.setattr(call, refuse)
        remove(large)


def test_it_is_not_cut_if_its_name_may_come_back(large, monkeypatch):
    cuts = []
    monkeypatch.setattr(os, "fsync", refuse)
    monkeypatch.setattr(os, "ftruncate", lambda _, size: cuts.append(size))
    with pytest.raises(DiskFailed):
        remove(large)
    assert cuts == []
