"""Segments: names, headers, the scan, and the segment that takes records."""

from __future__ import annotations

import random
import resource
from unittest.mock import Mock

import pytest

from coordsvc.base.errors import CorruptData, DiskFull, SetupError
from coordsvc.storage import framing, segment
from coordsvc.storage.os_files import OsFiles
from coordsvc.storage.segment import Active, Sealed, SegmentHeader
from tests.sim.disk import SimFiles

HEADER = SegmentHeader(salt=7, number=3, first_index=100, previous_end=4000, resets=True, size=9)


def decoded(data):
    return segment.decode_header(data, salt=7, number=3, place="/log/3")


def active(size=1000):
    files = SimFiles(random.Random(0))
    file = files.open("x", create=True)
    file.allocate(size)
    return Active(file, salt=7, number=3, end=64, last_index=0), files


@pytest.mark.parametrize("offset", [0, 64, 4096])
@pytest.mark.parametrize("zeros", [0, 1, 4095, 4096, 4097, 20_000])
@pytest.mark.parametrize(
    "torn", [b"", b"x", bytes(4095) + b"x", b"x" + bytes(9000) + b"x"], ids=len
)
def test_what_stands_behind_a_place_ends_with_the_last_byte_that_is_not_zero(offset, torn, zeros):
    for before in (bytes(offset), b"r" * offset):
        assert segment.bytes_behind(before + torn + bytes(zeros), offset) == len(torn)


def test_names_sort_as_their_numbers():
    assert segment.name_of(12) == "0000000000000012.log"
    assert sorted(map(segment.name_of, (10, 9, 100))) == [
        segment.name_of(number) for number in (9, 10, 100)
    ]


@pytest.mark.parametrize(
    "name", ["spare.tmp", "12.log", "0000000000000012", "000000000000001x.log", "²" * 16 + ".log"]
)
def test_other_names_are_no_segments(name):
    assert segment.number_of(name) is None


def test_a_name_gives_its_number_back():
    assert segment.number_of(segment.name_of(12)) == 12


def test_a_header_is_read_back():
    data = segment.encode_header(HEADER)
    assert len(data) == segment.HEADER_BYTES
    assert decoded(data + b"records") == HEADER


def test_every_flipped_bit_of_a_header_is_found():
    data = segment.encode_header(HEADER)
    for place in range(len(data) * 8):
        broken = bytearray(data)
        broken[place // 8] ^= 1 << place % 8
        with pytest.raises(CorruptData, match="/log/3: damaged at byte 0"):
            decoded(bytes(broken))


def test_a_short_header_is_damage():
    with pytest.raises(CorruptData, match="not the header"):
        decoded(segment.encode_header(HEADER)[:-1])


@pytest.mark.parametrize(("salt", "number"), [(8, 3), (7, 4)])
def test_a_header_of_another_place_is_damage(salt, number):
    foreign = segment.encode_header(SegmentHeader(salt, number, 1, 0, resets=False))
    with pytest.raises(CorruptData, match="another folder or another position"):
        decoded(foreign)


def test_a_newer_format_is_for_the_operator(monkeypatch):
    monkeypatch.setattr(segment, "VERSION", 2)
    newer = segment.encode_header(HEADER)
    monkeypatch.undo()
    with pytest.raises(SetupError, match=r"format 2 .* by a newer program"):
        decoded(newer)


def test_the_active_segment_writes_what_a_scan_finds():
    log, files = active()
    log.push(framing.STATE, (0, 0), b"state")
    log.write_and_sync()
    log.push(framing.ENTRIES, (1, 4), b"entries")
    log.push(framing.ENTRIES, (2, 2), b"")
    log.write_and_sync()
    records, end = segment.scan(files.content_of("x"), seed=framing.seed_of(salt=7, segment=3))
    assert [(each.kind, each.payload) for each in records] == [
        (framing.STATE, b"state"),
        (framing.ENTRIES, b"entries"),
        (framing.ENTRIES, b""),
    ]
    assert [each.synced for each in records] == [64, 112, 112]
    assert end == log.end == log.synced
    assert log.seal() == Sealed(number=3, last_index=4, size=1000)


def test_a_seal_stands_behind_the_end_and_is_no_record_of_the_log():
    log, files = active()
    seed = framing.seed_of(salt=7, segment=3)
    log.seal()
    files.crash()
    assert segment.scan(files.content_of("x"), seed=seed) == ([], 64)
    assert segment.is_sealed(files.content_of("x"), seed=seed, end=64)


def test_the_mark_of_a_clean_stop_is_no_seal():
    log, files = active()
    log.close(vouch=True)
    seed = framing.seed_of(salt=7, segment=3)
    assert not segment.is_sealed(files.content_of("x"), seed=seed, end=64)


def test_a_segment_that_an_older_program_has_filled_stays_without_a_seal():
    log, files = active(size=64 + segment.SEAL_BYTES - 8)
    before = files.content_of("x")
    log.seal()
    assert files.content_of("x") == before


def test_room_counts_what_is_not_written_yet():
    log, _ = active(size=64 + 48 + segment.SEAL_BYTES)
    assert log.has_room(8)
    assert not log.has_room(9)
    log.push(framing.ENTRIES, (1, 1), b"12345678")
    assert not log.has_room(0)


@pytest.mark.parametrize(
    ("start", "end", "written_to"),
    [
        (64, 128, 128),  # the page was begun before
        (4104, 4200, 4200),
        (64, 4096, 4096),
        (4096, 4200, 8192),
        (4000, 4104, 8192),
        (64, 9000, 12_288),
        (12_000, 12_400, 12_400),  # the file ends within this page, and must not grow
    ],
)
def test_a_page_that_is_begun_is_written_to_its_end(start, end, written_to):
    file = Mock(size=lambda: 13_000)
    log = Active(file, salt=7, number=3, end=start, last_index=0)
    log.push(framing.ENTRIES, (1, 1), b"x" * (end - start - framing.HEADER_BYTES))
    log.write_and_sync()
    offset, data = file.write_at.call_args.args
    assert (offset, log.synced) == (start, end)
    assert data[end - start - 1 :] == b"x" + bytes(written_to - end)


def test_appends_read_nothing_from_the_disk_when_the_zeros_have_left_the_cache(tmp_path):
    def blocks_read():
        return resource.getrusage(resource.RUSAGE_THREAD).ru_inblock

    pages = 64
    file = OsFiles(tmp_path).open("x", create=True)
    file.allocate((pages + 1) * segment.PAGE_BYTES)
    file.sync()
    file.uncache()
    log = Active(file, salt=7, number=3, end=64, last_index=0)
    reads = []
    for _ in range(pages):
        log.push(framing.ENTRIES, (1, 1), b"x" * 3_000)
        before = blocks_read()
        log.write()
        reads.append(blocks_read() > before)
        log.synced_all()
    file.close()
    if not reads[0]:  # that one falls into the middle of a page
        pytest.skip("this file system reads nothing, or does not count it")
    assert sum(reads) < pages // 8  # not none: the program's own pages may have to be read


def test_a_write_that_finds_no_room_can_be_made_again():
    log, files = active(size=70)
    files.capacity = 0
    log.push(framing.ENTRIES, (1, 1), b"x")
    with pytest.raises(DiskFull):
        log.write_and_sync()
    files.capacity = 10**6
    log.write_and_sync()
    records, _ = segment.scan(files.content_of("x"), seed=framing.seed_of(salt=7, segment=3))
    assert [each.payload for each in records] == [b"x"]


def test_a_segment_without_room_for_the_mark_closes_without_it():
    log, files = active(size=70)
    syncs = files.syncs
    log.close(vouch=True)
    assert files.syncs == syncs
