"""Many small sends with one system call: Linux io_uring, by ctypes.

To answer sixty clients, or to tell a thousand watchers of a change, takes as many sends. One by one
each of them pays for its way into the kernel and through the event loop; together they pay once.
Nothing is waited for: what a socket has no room for comes back to the caller.
See io_uring_setup(2), io_uring_enter(2), and linux/io_uring.h for the layouts.
"""

from __future__ import annotations

import ctypes
import mmap
import os
import struct
import sys
from typing import Final

SENDS_MAX: Final = 256
"""With one call."""
PIECE_BYTES_MAX: Final = 4_096
"""Of what is sent to one socket; larger pieces gain nothing here."""
LOST: Final = -(1 << 31)
"""The kernel took a send and never said what came of it: that connection is of no use any more."""

_SETUP: Final = 425  # io_uring_setup, on every architecture but one that no Python is built for
_ENTER: Final = 426  # io_uring_enter
_SINGLE_MMAP: Final = 1  # IORING_FEAT_SINGLE_MMAP
_REQUESTS_AT: Final = 0x10000000  # IORING_OFF_SQES
_SEND: Final = 26  # IORING_OP_SEND
_AT_ONCE: Final = 0x4040  # MSG_DONTWAIT | MSG_NOSIGNAL

_PARAMETERS: Final = struct.Struct("<10I 8IQ 8IQ")
"""struct io_uring_params: in front, then where things are in the two rings."""
_FEATURES, _REQUESTS, _ANSWERS = 5, 10, 19  # where in it
_REQUEST: Final = struct.Struct("<BBHiQQIIQ24x")
"""struct io_uring_sqe: operation, flags, priority, descriptor, offset, buffer, size, flags of the
send, number."""
_ANSWER_BYTES: Final = 16
"""Of a struct io_uring_cqe: the number (64 bits), the result (32 bits), flags."""
_WORD_BYTES: Final = 4
_WORDS: Final = [struct.Struct(f"{count}I").pack for count in range(SENDS_MAX + 1)]
"""What packs so many numbers; `array` takes several times as long for each."""


class KernelSend:
    """A ring for sends that never wait. Make it with `open`.

    Only what changes from one call to the next is written: whole requests would cost as much as is
    saved.
    """

    def __init__(self, ring: int, parameters: tuple[int, ...]) -> None:
        self._ring = ring
        self._call = ctypes.CDLL(None, use_errno=True).syscall
        entries, answers = parameters[0], parameters[1]
        self._mask, self._answers_mask = entries - 1, answers - 1
        _, tail, _, _, _, _, self._order, *_ = parameters[_REQUESTS:_ANSWERS]
        answers_head, answers_tail, _, _, _, answers_at, *_ = parameters[_ANSWERS:]
        answers_end = answers_at + answers * _ANSWER_BYTES
        size = max(answers_end, self._order + entries * _WORD_BYTES)
        self._rings = mmap.mmap(ring, size, mmap.MAP_SHARED)
        words = memoryview(self._rings).cast("I")
        self._tail = words[tail // _WORD_BYTES :]
        self._answers_head = words[answers_head // _WORD_BYTES :]
        self._answers_tail = words[answers_tail // _WORD_BYTES :]
        self._numbers = memoryview(self._rings)[answers_at:answers_end].cast("Q")[::2]
        self._results = memoryview(self._rings)[answers_at:answers_end].cast("i")[2::4]
        requests = mmap.mmap(ring, entries * _REQUEST.size, mmap.MAP_SHARED, offset=_REQUESTS_AT)
        for number in range(entries):
            empty = (_SEND, 0, 0, -1, 0, 0, 0, _AT_ONCE, number)
            _REQUEST.pack_into(requests, number * _REQUEST.size, *empty)
        self._requests = requests
        self._descriptors = memoryview(requests).cast("I")[1::16]
        self._addresses = memoryview(requests).cast("Q")[2::8]
        self._sizes = memoryview(requests).cast("I")[6::16]
        self._orders = _WORDS[entries](*range(entries)) * 2
        self._laid_out: list[int] = []
        """The sizes for which the first requests are set up."""
        self._data = mmap.mmap(-1, SENDS_MAX * PIECE_BYTES_MAX)
        self._data_at = ctypes.addressof(ctypes.c_char.from_buffer(self._data))

    @classmethod
    def open(cls) -> KernelSend | None:
        """Return it, or None where the system has no such thing or does not allow it."""
        if sys.platform != "linux" or sys.byteorder != "little":
            return None
        parameters = ctypes.create_string_buffer(_PARAMETERS.size)
        call = ctypes.CDLL(None, use_errno=True).syscall
        ring: int = call(_SETUP, SENDS_MAX, parameters)
        if ring < 0:
            return None
        found = _PARAMETERS.unpack(parameters)
        if not found[_FEATURES] & _SINGLE_MMAP:
            os.close(ring)
            return None
        try:
            return cls(ring, found)
        except OSError:  # its memory is refused
            os.close(ring)
            return None

    def send(self, descriptors: list[int], pieces: list[bytes]) -> list[int]:
        """Send each piece to the socket beside it; return how many bytes each of them took.

        Or a negative error number, or LOST. There may be SENDS_MAX pieces of PIECE_BYTES_MAX.
        """
        count = len(pieces)
        data = b"".join(pieces)
        self._data[: len(data)] = data
        sizes = [len(piece) for piece in pieces]
        if sizes != self._laid_out[:count]:  # those of one event, or of like answers, repeat
            self._lay_out(sizes)
        self._descriptors[:count] = memoryview(_WORDS[count](*descriptors)).cast("I")
        taken = self._enter(count)
        return self._outcomes([LOST] * taken + [0] * (count - taken))

    def _lay_out(self, sizes: list[int]) -> None:
        """Have the first requests point at pieces of these sizes, one behind the other."""
        address = self._data_at
        for at, size in enumerate(sizes):
            self._sizes[at] = size
            self._addresses[at] = address
            address += size
        self._laid_out = sizes

    def _enter(self, count: int) -> int:
        """Have the first requests carried out; return how many the kernel has taken."""
        tail = self._tail[0]
        # The ring goes round, the requests always begin with the first.
        first, size = (-tail & self._mask) * _WORD_BYTES, (self._mask + 1) * _WORD_BYTES
        self._rings[self._order : self._order + size] = self._orders[first : first + size]
        self._tail[0] = (tail + count) & 0xFFFFFFFF
        taken: int = max(self._call(_ENTER, self._ring, count, 0, 0, None, 0), 0)
        if taken < count:  # the others are not asked for any more
            self._tail[0] = (tail + taken) & 0xFFFFFFFF
        return taken

    def _outcomes(self, found: list[int]) -> list[int]:
        """Put what the kernel answers into `found`."""
        head, tail = self._answers_head[0], self._answers_tail[0]
        while head != tail:  # twice where the ring ends
            first = head & self._answers_mask
            end = first + ((tail - head) & 0xFFFFFFFF)
            numbers, results = self._numbers[first:end].tolist(), self._results[first:end].tolist()
            for at, number in enumerate(numbers):
                found[number] = results[at]
            head = (head + len(numbers)) & 0xFFFFFFFF
        self._answers_head[0] = tail
        return found

    def close(self) -> None:
        """Release it."""
        for view in (
            *(self._descriptors, self._addresses, self._sizes, self._tail),
            *(self._numbers, self._results, self._answers_head, self._answers_tail),
        ):
            view.release()
        for memory in (self._requests, self._rings, self._data):
            memory.close()
        os.close(self._ring)
