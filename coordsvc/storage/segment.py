"""One segment of the log: its name, its header, its tail, and the scan of what it holds.

The header takes the first 64 bytes. Numbers are little-endian::

    0   8  magic "COORDLOG"
    8   2  format version
    10  1  checksum algorithm
    11  1  1 if everything in earlier segments is void (the log was reset), else 0
    12  4  the folder's salt
    16  8  number of the segment
    24  8  first index: the one that follows the log as it was when the segment was begun
    32  8  where the segment before this one ends
    40  8  size of the file; zero if an older program wrote it
    48  12 zero
    60  4  checksum of the 60 bytes before

When a segment has a successor it gets a seal, a mark a little behind its last record. So a folder
from which the newest segment was removed does not look whole.
"""

from __future__ import annotations

import struct
from contextlib import suppress
from dataclasses import dataclass
from typing import Final
from zlib import crc32

from coordsvc.base.errors import DiskFull, SetupError
from coordsvc.storage import framing
from coordsvc.storage.damage import Damaged
from coordsvc.storage.files import File
from coordsvc.storage.framing import Record

HEADER_BYTES: Final = 64
VERSION: Final = 1
_MAGIC: Final = b"COORDLOG"
_HEADER: Final = struct.Struct("<8sHB?IQQQQ12x")
_CHECK: Final = struct.Struct("<I")
_SUFFIX: Final = ".log"
_DIGITS: Final = 16
PAGE_BYTES: Final = 4096
"""The unit in which common file systems read and cache. Only speed depends on it."""
_ZEROS: Final = bytes(PAGE_BYTES)
_SEAL_GAP: Final = framing.ALIGNMENT  # a scan ends there, and no other record can begin so near
SEAL_BYTES: Final = _SEAL_GAP + framing.HEADER_BYTES
"""So much at the end of a segment takes no records."""

assert _HEADER.size + _CHECK.size == HEADER_BYTES
assert HEADER_BYTES % framing.ALIGNMENT == 0

WAY_OUT: Final = (
    "This replica's copy cannot be trusted. To rebuild it from its peers: stop it, move its data "
    "folder away, start it again with an empty one and --join, and have it taken in afresh with "
    "`coordctl members replace NAME`. `coordsvc inspect` shows what is in the folder."
)


@dataclass(frozen=True, slots=True)
class SegmentHeader:
    """What a segment says of itself."""

    salt: int
    number: int
    first_index: int
    previous_end: int
    resets: bool
    size: int = 0


def name_of(number: int) -> str:
    """Return the file name of a segment."""
    return f"{number:0{_DIGITS}d}{_SUFFIX}"


def number_of(name: str) -> int | None:
    """Return the number in a segment's file name; None of any other file."""
    digits = name.removesuffix(_SUFFIX)
    if digits == name or len(digits) != _DIGITS or not (digits.isascii() and digits.isdigit()):
        return None
    return int(digits)


def encode_header(header: SegmentHeader) -> bytes:
    """Return the first 64 bytes of a segment."""
    body = _HEADER.pack(
        _MAGIC,
        VERSION,
        framing.CRC32,
        header.resets,
        header.salt,
        header.number,
        header.first_index,
        header.previous_end,
        header.size,
    )
    return body + _CHECK.pack(crc32(body))


def decode_header(data: bytes, *, salt: int, number: int, place: str) -> SegmentHeader:
    """Return the header of segment `number` of the folder with `salt`.

    A segment gets its name only when its header is durable, so a bad header is damage.

    Raises:
        CorruptData: the bytes are not what was written, or were written for another place.
        SetupError: a newer program wrote them.

    """
    if len(data) < HEADER_BYTES or not data.startswith(_MAGIC):
        raise damaged(place, 0, "this is not the header of a log segment")
    if crc32(data[: _HEADER.size]) != _CHECK.unpack_from(data, _HEADER.size)[0]:
        raise damaged(place, 0, "the header of the segment fails its checksum")
    _, version, algorithm, resets, own_salt, own, first, end, size = _HEADER.unpack_from(data)
    if (version, algorithm) != (VERSION, framing.CRC32):
        raise SetupError(
            f"{place}: written in format {version} (checksum {algorithm}) by a newer program; "
            f"this one reads format {VERSION}. Start the version that wrote it."
        )
    if (own_salt, own) != (salt, number):
        raise damaged(place, 0, "the segment belongs to another folder or another position")
    return SegmentHeader(own_salt, own, first, end, resets, size)


def damaged(place: str, offset: int, what: str) -> Damaged:
    """Return the error that names a damaged place and the way out."""
    return Damaged(place, offset, what, f". {WAY_OUT}")


def scan(buffer: bytes, *, seed: int) -> tuple[list[Record], int]:
    """Return the valid records of a segment in order, and where they end."""
    found: list[Record] = []
    offset = HEADER_BYTES
    while (each := framing.read_record(buffer, offset, seed=seed)) is not None:
        found.append(each)
        offset = each.end
    return found, offset


def bytes_behind(buffer: bytes, offset: int) -> int:
    """Return how far behind `offset` the last byte of a segment is that is not zero; 0: none."""
    end = len(buffer)
    while buffer.endswith(_ZEROS, offset, end):  # `rstrip` alone takes 30 ms for a fresh segment
        end -= len(_ZEROS)
    return len(buffer[offset:end].rstrip(b"\0"))


def seal(file: File, *, seed: int, end: int) -> None:
    """Note, durably, that the log goes on in the next segment, whose name must be durable.

    `end` is where the records end. Nothing is noted where an older program has left no room for
    it, or a full disk that copies on write has none: the log itself does not depend on it.
    """
    if end + SEAL_BYTES <= file.size():
        at = end + _SEAL_GAP
        mark = framing.header_of(framing.MARK, (0, 0), b"", seed=seed, offset=at, synced=at)
        with suppress(DiskFull):
            file.write_at(at, mark)
            file.sync()


def is_sealed(buffer: bytes, *, seed: int, end: int) -> bool:
    """Tell whether a segment was sealed when its records ended at `end`."""
    return framing.read_record(buffer, end + _SEAL_GAP, seed=seed) is not None


@dataclass(frozen=True, slots=True)
class Sealed:
    """A segment that takes no more records."""

    number: int
    last_index: int
    """The highest index of any of its records; 0 if it holds none."""
    size: int


class Active:
    """The segment that takes records: gathers them, then writes and syncs them in one go."""

    __slots__ = ("_file", "_pending", "_seed", "end", "last_index", "number", "size", "synced")

    def __init__(self, file: File, *, salt: int, number: int, end: int, last_index: int) -> None:
        self._file = file
        self._seed = framing.seed_of(salt=salt, segment=number)
        self._pending: list[bytes] = []
        self.number = number
        self.size = file.size()
        """Of the file, in bytes. It never changes: room is asked for before a record is pushed."""
        self.end = end
        """Where the next record goes, counting those not written yet."""
        self.synced = end
        """Everything before this is durable. `synced <= end`; pending bytes fill the gap."""
        self.last_index = last_index

    def has_room(self, payload_bytes: int) -> bool:
        """Tell whether a record with such a payload fits."""
        return self.end + framing.record_bytes(payload_bytes) + SEAL_BYTES <= self.size

    def push(self, kind: int, indexes: tuple[int, int], payload: bytes) -> None:
        """Gather a record; `write_and_sync` writes it. There must be room."""
        head = framing.header_of(
            kind, indexes, payload, seed=self._seed, offset=self.end, synced=self.synced
        )
        size = len(payload)
        self._pending += (head, payload, framing.padding_of(size))
        self.end += framing.record_bytes(size)
        self.last_index = max(self.last_index, indexes[1])

    def write_and_sync(self) -> None:
        """Make every record pushed so far durable.

        Raises:
            DiskFull: nothing is lost, and the same call may be made again.
            DiskFailed: what is durable is unknown.

        """
        if self._pending:
            self.write()
            self._file.sync()
            self.synced_all()

    def write(self) -> int:
        """Write every record pushed so far; return the descriptor of the file to sync.

        Push nothing more until it is synced, and then call `synced_all`.

        Raises:
            DiskFull, DiskFailed: as `write_and_sync`.

        """
        # A page that is begun is written to its end. The system would else read it first, while
        # the event loop waits, if the zeros that were put there long ago have left its cache.
        rest = -self.end % PAGE_BYTES
        if not self.synced + PAGE_BYTES <= self.end + rest <= self.size:
            rest = 0
        data = b"".join([*self._pending, _ZEROS[:rest]])
        assert self.synced + len(data) == self.end + rest
        self._file.write_at(self.synced, data)
        return self._file.descriptor()

    def synced_all(self) -> None:
        """Note that everything written is durable."""
        self._pending.clear()
        self.synced = self.end

    def close(self, *, vouch: bool) -> None:
        """Release the file; with `vouch`, first leave a mark behind the last synced record.

        Without a later record, damage to the last batch cannot be told from a torn write.
        """
        if vouch and self.has_room(0):
            self.push(framing.MARK, (0, 0), b"")
            with suppress(DiskFull):  # as with a seal: the log itself does not depend on it
                self.write_and_sync()
        self._file.close()

    def uncache(self) -> None:
        """Let the system's cache go of it: only a start reads a segment."""
        self._file.uncache()

    def seal(self) -> Sealed:
        """Note that the next segment has taken over; return what is remembered of this one."""
        assert not self._pending
        seal(self._file, seed=self._seed, end=self.end)
        return Sealed(self.number, self.last_index, self.size)
