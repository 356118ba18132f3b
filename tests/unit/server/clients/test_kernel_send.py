"""The kernel's ring for sends, on real sockets; skipped where there is none."""

import contextlib
import ctypes
import errno
import gc
import mmap
import socket
import sys
from pathlib import Path
from unittest.mock import Mock

import pytest

from coordsvc.server.clients.kernel_send import LOST, PIECE_BYTES_MAX, SENDS_MAX, KernelSend

OPEN = Path("/proc/self/fd")


@pytest.fixture
def kernel():
    kernel = KernelSend.open()
    if kernel is None:
        pytest.skip("this kernel, or this container, has no ring")
    yield kernel
    kernel.close()


@pytest.fixture
def pairs():
    with contextlib.ExitStack() as stack:
        yield [
            tuple(stack.enter_context(end) for end in socket.socketpair()) for _ in range(SENDS_MAX)
        ]


def test_each_socket_gets_its_own_however_often_the_ring_goes_round(kernel, pairs):
    for turn in range(100):
        some = pairs[: 1 + turn * 7 % SENDS_MAX]
        pieces = [b"%d to %d" % (turn, number) for number in range(len(some))]
        sent = kernel.send([end.fileno() for end, _ in some], pieces)
        assert sent == [len(piece) for piece in pieces]
        assert [other.recv(99) for _, other in some] == pieces


def test_pieces_of_sizes_that_were_there_before_go_to_their_own_sockets(kernel, pairs):
    for turn, sizes in enumerate(
        [(3, 5, 7), (3, 5, 7), (3, 5), (3, 5, 7), (4,), (4, 5, 7), (5, 4)]
    ):
        some = pairs[turn : turn + len(sizes)]
        pieces = [bytes([10 * turn + size]) * size for size in sizes]
        assert kernel.send([end.fileno() for end, _ in some], pieces) == list(sizes)
        assert [other.recv(99) for _, other in some] == pieces


def test_the_largest_pieces_fit(kernel, pairs):
    pieces = [bytes([number]) * PIECE_BYTES_MAX for number in range(SENDS_MAX)]
    assert set(kernel.send([end.fileno() for end, _ in pairs], pieces)) == {PIECE_BYTES_MAX}
    assert [other.recv(2 * PIECE_BYTES_MAX) for _, other in pairs] == pieces


def test_what_cannot_be_sent_is_said_for_that_socket_alone(kernel, pairs):
    (full, _), (gone, other), (good, hears) = pairs[:3]
    full.setblocking(False)
    with contextlib.suppress(BlockingIOError):
        while True:
            full.send(b"x" * 1000)
    other.close()
    descriptors = [full.fileno(), gone.fileno(), good.fileno(), 1_000_000]
    sent = kernel.send(descriptors, [b"to all"] * 4)
    assert sent == [-errno.EAGAIN, -errno.EPIPE, 6, -errno.EBADF]
    assert hears.recv(99) == b"to all"


def test_what_the_kernel_does_not_take_counts_as_not_sent(kernel, pairs, monkeypatch):
    real = kernel._call
    descriptors = [end.fileno() for end, _ in pairs[:3]]

    def takes_two(number, ring, count, *rest):
        return real(number, ring, min(count, 2), *rest)

    monkeypatch.setattr(kernel, "_call", takes_two)
    assert kernel.send(descriptors, [b"one", b"two", b"three"]) == [3, 3, 0]
    monkeypatch.setattr(kernel, "_call", lambda *_: -1)
    assert kernel.send(descriptors, [b"one", b"two", b"three"]) == [0, 0, 0]
    monkeypatch.setattr(kernel, "_call", real)
    assert kernel.send(descriptors, [b"four", b"five", b"six"]) == [4, 4, 3]
    assert [other.recv(99) for _, other in pairs[:3]] == [b"onefour", b"twofive", b"six"]


def test_what_is_taken_and_never_answered_is_lost(kernel, pairs, monkeypatch):
    monkeypatch.setattr(kernel, "_call", lambda _number, _ring, count, *_: count)
    assert kernel.send([pairs[0][0].fileno()], [b"one"]) == [LOST]


def test_closing_leaves_no_descriptor():
    gc.collect()  # what other tests left behind would be closed in between
    before = len(list(OPEN.iterdir()))
    kernel = KernelSend.open()
    if kernel is None:
        pytest.skip("this kernel, or this container, has no ring")
    kernel.close()
    assert len(list(OPEN.iterdir())) == before


def test_there_is_none_elsewhere_or_where_it_is_forbidden(monkeypatch):
    class Forbidding:
        def __init__(self, *_, **__):
            pass

        def syscall(self, *_):
            return -1

    monkeypatch.setattr(ctypes, "CDLL", Forbidding)
    assert KernelSend.open() is None
    monkeypatch.undo()
    before = len(list(OPEN.iterdir()))
    with monkeypatch.context() as refusing:
        refusing.setattr(mmap, "mmap", Mock(side_effect=PermissionError))
        assert KernelSend.open() is None
    assert len(list(OPEN.iterdir())) == before
    monkeypatch.setattr(sys, "platform", "plan9")
    assert KernelSend.open() is None
