"""Repair: cut a damaged log, or drop what came before its sound part. Originals are kept.

Each step is durable before the next, and what a crash leaves is as damaged as before, so that
the repair can be done again.
"""

from __future__ import annotations

from typing import Final

from coordsvc.storage import framing, recovery, segment
from coordsvc.storage.files import Files
from coordsvc.storage.spare import NAME as SPARE_NAME
from coordsvc.storage.spare import Spare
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
        _end_with(files, number, offset, salt, state)
    else:
        last = segment.number_of(names[-1]) or 0
        WriteAheadLog.begin_anew(files, salt=salt, number=last + 1, state=state)
    for name in names:  # oldest first: the hole tells that this is not finished
        if segment.number_of(name) != number:
            files.remove(name)
            files.sync_names()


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


def _end_with(files: Files, number: int, offset: int, salt: int, state: bytes) -> None:
    """Replace a segment by one that has a hard state at `offset`, and nothing behind it.

    At one stroke: half of a write in place could destroy what shows the damage, or the last term.
    """
    found = recovery.read_segment(files, number, salt)
    found.file.close()
    # It can lie within the state of a repair that was interrupted.
    _, offset = segment.scan(found.buffer[:offset], seed=found.seed)
    needed = offset + framing.record_bytes(len(state)) + segment.SEAL_BYTES
    file = Spare(files).take(max(found.header.size, len(found.buffer), needed))
    file.write_at(0, found.buffer[:offset])
    draft = segment.Active(file, salt=salt, number=number, end=offset, last_index=0)
    draft.push(framing.STATE, (0, 0), state)
    draft.write_and_sync()
    file.close()
    files.rename(SPARE_NAME, found.name)
    files.sync_names()
