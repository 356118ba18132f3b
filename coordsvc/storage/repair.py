"""Repair: cut a damaged log, or drop what came before its sound part. Originals are kept.

Each step is durable before the next, and what a crash leaves is as damaged as before, so that
the repair can be done again.
"""

from __future__ import annotations

from typing import Final

from coordsvc.storage import framing, recovery, segment
from coordsvc.storage.files import Files
from coordsvc.storage.wal import WriteAheadLog

_COPY_BYTES: Final = 1 << 20


def keep(files: Files, kept: Files, names: list[str]) -> None:
    """Copy files into another folder, durably."""
    for name in names:
        source = files.open(name)
        copy = kept.open(name, create=True)
        for offset in range(0, source.size(), _COPY_BYTES):
            copy.write_at(offset, source.read_at(offset, _COPY_BYTES))
        copy.sync()
        copy.close()
        source.close()
    kept.sync_names()


def cut(files: Files, kept: Files, number: int, offset: int, *, salt: int, state: bytes) -> None:
    """End the log at byte `offset` of segment `number`: nothing behind it counts any more.

    The new hard state takes the place of what is cut, before anything else goes: or a crash could
    leave a log that looks whole, and a node that votes as if it never had.
    """
    names = _names_from(files, number)
    keep(files, kept, names)
    if offset <= segment.HEADER_BYTES:  # the segment goes as a whole, the one before it is the last
        number -= 1
        offset = _end_of(files, number, salt)
    if offset:
        offset = _put_state(files, number, offset, salt, state)
    else:
        last = segment.number_of(names[-1]) or 0
        WriteAheadLog.begin_anew(files, salt=salt, number=last + 1, state=state)
    for name in reversed(names):
        if segment.number_of(name) != number:
            files.remove(name)
            files.sync_names()
    if offset:
        _clear_behind(files, number, offset, salt)


def drop_before(files: Files, kept: Files, number: int) -> None:
    """Begin the log with segment `number`: nothing before it counts any more."""
    names = [name for name in _names_from(files, 0) if (segment.number_of(name) or 0) < number]
    keep(files, kept, names)
    for name in names:
        files.remove(name)
        files.sync_names()


def _names_from(files: Files, number: int) -> list[str]:
    """Return the names of the segments from `number` on, in their order."""
    numbers = [n for n in map(segment.number_of, files.names()) if n is not None and n >= number]
    return [segment.name_of(n) for n in numbers]


def _end_of(files: Files, number: int, salt: int) -> int:
    """Return where the records of a sound segment end; 0 if there is no such segment."""
    if segment.name_of(number) not in files.names():
        return 0
    found = recovery.read_segment(files, number, salt)
    found.file.close()
    return segment.scan(found.buffer, seed=found.seed)[1]


def _put_state(files: Files, number: int, offset: int, salt: int, state: bytes) -> int:
    """Write a hard state over what stands at `offset`, durably; return where it ends.

    First a gap and a mark go behind its place. So the state cannot join what stands there to the
    log again, with older states in it; and the log is damaged until that has been cleared.
    """
    seed = framing.seed_of(salt=salt, segment=number)
    end = offset + framing.record_bytes(len(state))
    at = end + framing.ALIGNMENT
    mark = framing.header_of(framing.MARK, (0, 0), b"", seed=seed, offset=at, synced=at)
    head = framing.header_of(framing.STATE, (0, 0), state, seed=seed, offset=offset, synced=offset)
    file = files.open(segment.name_of(number))
    file.write_at(end, bytes(framing.ALIGNMENT) + mark)
    file.sync()
    file.write_at(offset, head + state + framing.padding_of(len(state)))
    file.sync()
    file.close()
    return end


def _clear_behind(files: Files, number: int, offset: int, salt: int) -> None:
    """Fill a segment with zeros from `offset` on, and to its whole size if it was cut short."""
    found = recovery.read_segment(files, number, salt)
    file, size = found.file, max(len(found.buffer), found.header.size)
    for at in range(offset, size, _COPY_BYTES):
        file.write_at(at, bytes(min(_COPY_BYTES, size - at)))
    file.sync()
    file.close()
