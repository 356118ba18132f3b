"""Bytes to frames and back.

A frame is a 4-byte big-endian length and that many bytes, one MessagePack value. The first byte
of a native payload is never zero, which tells the protocol apart from ZooKeeper's on one port.
"""

from __future__ import annotations

import struct
from collections.abc import Callable
from typing import Final

import msgpack

HEADER_BYTES: Final = 4
FRAME_BYTES_MAX: Final = 4 * 1024 * 1024
"""A larger length closes the connection: nobody allocates what a stranger asks for."""
ANSWER_BYTES_MAX: Final = 2 * FRAME_BYTES_MAX
"""The same of what a server sends: a transaction is answered with names longer than it gave."""
PROGRESS_BYTES: Final = 1024
"""So much of an unfinished frame shows that it gets on; a connection that only trickles is left."""

_packer: Final = msgpack.Packer(use_bin_type=True, autoreset=True)
pack: Final[Callable[[object], bytes]] = (
    msgpack.packb if type(_packer).__module__ == "msgpack.fallback" else _packer.pack
)
"""Encode one value, in any thread: the packer is shared only if it is in C, and not interrupted."""
_length: Final = struct.Struct("!I").unpack_from
head_of: Final[Callable[[int], bytes]] = struct.Struct("!I").pack
"""What stands before a body of so many bytes."""
SHORT_BYTES: Final = 512
HEADS: Final = [head_of(size) for size in range(SHORT_BYTES)]
"""Those of short bodies, as most are: to look one up takes less than to make it."""
_unpack: Final = msgpack.unpackb
_array_head: Final[Callable[[int], bytes]] = _packer.pack_array_header


class FrameError(Exception):
    """The other side sent what is not a frame. The connection cannot go on."""


def encode_frame(value: object) -> bytes:
    """Return `value` as one frame."""
    return frame_of(pack(value))


def frame_of(body: bytes) -> bytes:
    """Return one value that is packed already as a frame."""
    size = len(body)
    return (HEADS[size] if size < SHORT_BYTES else head_of(size)) + body


def frame_of_packed(values: list[bytes]) -> bytes:
    """Return one frame with an array of values that are packed already."""
    body = _array_head(len(values)) + b"".join(values)
    return head_of(len(body)) + body


def decode(body: bytes) -> object:
    """Return the value in `body`; sequences become lists.

    The decoder cannot refuse MessagePack's own extension, the timestamp: it comes out as an
    `msgpack.Timestamp`, which no shape of the protocol admits.

    Raises:
        FrameError: if `body` is not exactly one MessagePack value without maps or extensions.

    """
    try:
        return _unpack(body, object_pairs_hook=_no_maps, ext_hook=_no_extensions)
    except (ValueError, msgpack.UnpackException, RecursionError) as error:
        raise FrameError(f"cannot be decoded: {error}") from error


def _no_maps(_pairs: object) -> object:
    raise ValueError("maps are not part of the protocol")


def _no_extensions(_code: int, _data: bytes) -> object:
    raise ValueError("extensions are not part of the protocol")


class FrameSplitter:
    """Cuts a stream of bytes into frame bodies. Keeps at most one unfinished frame."""

    __slots__ = ("_kept", "_missing", "frame_bytes_max")

    def __init__(self, frame_bytes_max: int = FRAME_BYTES_MAX) -> None:
        self.frame_bytes_max: int = frame_bytes_max
        self._kept: bytearray | None = None
        self._missing = 0  # until the kept frame is whole, or at least its length

    @property
    def is_empty(self) -> bool:
        """Whether no unfinished frame is kept."""
        return self._kept is None

    @property
    def missing_bytes(self) -> int:
        """How many are to come of the unfinished frame, or of its length; 0 without one."""
        return max(self._missing, 0)

    def split(self, data: bytes) -> list[bytes]:
        """Take the next bytes; return the bodies of the frames that are now complete.

        Raises:
            FrameError: a frame announces zero bytes or more than `frame_bytes_max`.

        """
        kept = self._kept
        if kept is not None:
            kept += data
            self._missing -= len(data)
            if self._missing > 0:
                return []  # to look at the whole again for each piece would be quadratic
            data = bytes(kept)
            self._kept = None
        at, end = 0, len(data)
        size = end - HEADER_BYTES
        is_short = 0 < size < SHORT_BYTES and size <= self.frame_bytes_max
        if is_short and data.startswith(HEADS[size]):
            return [data[HEADER_BYTES:]]  # just one short frame: nearly always
        bodies: list[bytes] = []
        while end - at >= HEADER_BYTES:
            (size,) = _length(data, at)
            if size == 0 or size > self.frame_bytes_max:
                if data.startswith(b"HTTP", at):
                    raise FrameError("it speaks HTTP; clients have another port")
                raise FrameError(f"a frame of {size} bytes; the limit is {self.frame_bytes_max}")
            stop = at + HEADER_BYTES + size
            if stop > end:
                self._keep(data[at:], missing=stop - end)
                return bodies
            bodies.append(data[at + HEADER_BYTES : stop])
            at = stop
        if at < end:
            self._keep(data[at:], missing=at + HEADER_BYTES - end)
        return bodies

    def _keep(self, begun: bytes, *, missing: int) -> None:
        self._kept, self._missing = bytearray(begun), missing
