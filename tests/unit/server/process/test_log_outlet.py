"""Lines on their way out: at once as a rule, later or never if their reader lags."""

import errno
import itertools
import os
import threading
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from coordsvc.server.process import log_outlet as module
from coordsvc.server.process.log_outlet import LogOutlet

LONG_S = 30


class Reader:
    """Stands in for `os.write`: takes three bytes at a time, or waits, or refuses."""

    def __init__(self):
        self.got = b""
        self.reads = threading.Event()
        self.reads.set()
        self.errors = []

    def write(self, _descriptor, data):
        assert self.reads.wait(LONG_S)
        if self.errors:
            raise self.errors.pop()
        self.got += data[:3]
        return len(data[:3])


@pytest.fixture
def reader(monkeypatch):
    reader = Reader()
    monkeypatch.setattr(module, "os", reader)
    monkeypatch.setattr(module, "PATIENCE_S", LONG_S)
    monkeypatch.setattr(module, "LAST_WORDS_S", LONG_S)
    monkeypatch.setattr(module, "SPELL_S", 0)
    return reader


@pytest.fixture
def outlet(reader):
    nowhere = os.open(os.devnull, os.O_WRONLY)
    yield LogOutlet(SimpleNamespace(fileno=lambda: nowhere, encoding="ascii"))
    os.close(nowhere)


def stall(reader, outlet, monkeypatch):
    reader.reads.clear()
    with monkeypatch.context() as hurry:
        hurry.setattr(module, "PATIENCE_S", 0)
        outlet.write("first")


def test_a_line_is_out_when_its_writer_goes_on(reader, outlet):
    outlet.write("für")
    assert reader.got == b"f\\xfcr\n"


def test_nobody_waits_for_a_reader_that_lags_until_it_has_caught_up(reader, outlet, monkeypatch):
    stall(reader, outlet, monkeypatch)
    outlet.write("second")
    assert reader.got == b""
    reader.reads.set()
    outlet.finish()
    assert reader.got == b"first\nsecond\n"
    outlet.write("third")
    assert reader.got.endswith(b"third\n")


def test_a_slow_reader_is_waited_for_so_long_in_all(reader, outlet, monkeypatch):
    monkeypatch.setattr(module, "SPELL_S", 10 * LONG_S)
    monkeypatch.setattr(module, "monotonic", itertools.count(0, LONG_S / 2).__next__)
    outlet.write("a")
    outlet.write("b")
    assert reader.got == b"a\nb\n"
    reader.reads.clear()
    with patch.object(outlet._changed, "wait_for", wraps=outlet._changed.wait_for) as waits:
        outlet.write("c")
    reader.reads.set()
    outlet.finish()
    assert [call for call in waits.call_args_list if len(call.args) > 1] == []


def test_what_is_beyond_the_backlog_is_dropped_and_counted(reader, outlet, monkeypatch):
    monkeypatch.setattr(module, "BACKLOG_BYTES_MAX", 8)
    outlet.on_gap = lambda count: outlet.write(f"{count} dropped")
    for _ in range(2):
        reader.got = b""
        stall(reader, outlet, monkeypatch)
        for line in "abcd":
            outlet.write(line)
        reader.reads.set()
        outlet.finish()
        assert reader.got == b"first\na\n3 dropped\n"


@pytest.mark.parametrize(
    ("code", "got"), [(errno.ENOSPC, b"b\n"), (errno.EPIPE, b"b\n"), (errno.EAGAIN, b"a\nb\n")]
)
def test_a_line_that_is_refused_is_dropped_unless_only_for_now(reader, outlet, code, got):
    reader.errors.append(OSError(code, os.strerror(code)))
    outlet.write("a")
    outlet.write("b")
    assert reader.got == got
