"""A log is cut or shortened; what was there is kept; after a crash it can be done again."""

import random

import pytest

from coordsvc.base.errors import CorruptData
from coordsvc.storage import repair, segment
from coordsvc.storage.inspection import examine_log
from coordsvc.storage.wal import WriteAheadLog
from tests.sim.disk import PowerLoss, SimFiles

SALT = 7
SEGMENT = 1_024 + segment.SEAL_BYTES


def log_of(seed=1):
    files = SimFiles(random.Random(seed))
    wal = WriteAheadLog.open(files, salt=SALT, segment_bytes=SEGMENT, first_segment_bytes=SEGMENT)
    wal.save_state(b"state")
    for index in range(1, 31):
        wal.append(index, index, b"entry %d " % index * 4)
        wal.sync()
    wal.close()
    return files


def spoil(files, name, offset):
    file = files.open(name)
    file.write_at(offset, bytes([file.read_at(offset, 1)[0] ^ 1]))
    file.sync()
    file.close()


def contents(files):
    found = {}
    for name in files.names():
        file = files.open(name)
        found[name] = file.read_at(0, file.size())
        file.close()
    return found


def cut(files, kept, offset, number=2):
    repair.cut(files, kept, number, offset, salt=SALT, state=b"new state")


def examine(files):
    return examine_log(files, salt=SALT)


def cut_until(files, offset, step, *, then):
    """Cut the first segment; if that takes `step` steps of the disk, stop there, and `then`."""
    files.stop_at = files.steps + step
    try:
        cut(files, SimFiles(random.Random(3)), offset, 1)
    except PowerLoss:
        then()
    files.stop_at = None


def test_a_cut_ends_the_log_where_the_damage_began_and_keeps_the_rest():
    files, kept = log_of(), SimFiles(random.Random(2))
    second = segment.name_of(2)
    spoil(files, second, 400)
    before = contents(files)
    damage = examine(files).damage[0]
    good = examine(files).log.last_index
    cut(files, kept, damage.offset)
    after = examine(files)
    assert (after.damage, after.log.last_index, after.log.bytes_cut) == ([], good, 0)
    assert [each.number for each in after.segments] == [1, 2]
    gone = {name: data for name, data in before.items() if name >= second and name != "spare.tmp"}
    assert contents(kept) == gone
    wal = WriteAheadLog.open(files, salt=SALT, segment_bytes=SEGMENT)
    wal.append(good + 1, good + 1, b"goes on")
    wal.close()
    assert examine(files).log.last_index == good + 1


def test_a_segment_with_a_bad_header_goes_as_a_whole():
    files, kept = log_of(), SimFiles(random.Random(2))
    spoil(files, segment.name_of(2), 3)
    cut(files, kept, 0)
    assert [each.number for each in examine(files).segments] == [1]
    assert examine(files).damage == []


def test_segments_before_a_sound_one_are_dropped():
    files, kept = log_of(), SimFiles(random.Random(2))
    spoil(files, segment.name_of(1), 200)
    repair.drop_before(files, kept, 2)
    after = examine(files)
    assert (after.damage, after.log.last_index, after.log.state) == ([], 30, b"state")
    assert list(contents(kept)) == [segment.name_of(1)]


@pytest.mark.parametrize("step", range(1, 24))
@pytest.mark.parametrize("place", [3, 400], ids=["header", "record"])
@pytest.mark.parametrize("number", [1, 2, 3])
def test_a_crash_at_any_step_of_a_cut_leaves_damage_or_the_log_that_was_wanted(step, place, number):
    """Also the hard state is the new one wherever the log can be read to its end."""
    files = log_of(step)
    assert len(examine(files).segments) == 3
    spoil(files, segment.name_of(number), place)
    damage = examine(files).damage[0]
    good = examine(files).log.last_index
    files.stop_at = files.steps + step
    try:
        cut(files, SimFiles(random.Random(3)), damage.offset, number)
    except PowerLoss:
        files.crash()
    files.stop_at = None
    report = examine(files)
    if report.damage:
        first = report.damage[0]
        cut(files, SimFiles(random.Random(4)), first.offset, segment.number_of(first.place[5:]))
        report = examine(files)
    assert (report.damage, report.log.last_index) == ([], good)
    assert report.log.state == b"new state"


@pytest.mark.parametrize("size", [segment.HEADER_BYTES, 100, 300, SEGMENT - 1])
def test_a_last_segment_that_was_cut_short_is_damaged_until_it_is_repaired(size):
    files = log_of()
    last = examine(files).segments[-1]
    files.open(last.name).truncate(size)
    with pytest.raises(CorruptData, match=f"cut short: it has {size} of {SEGMENT} bytes"):
        WriteAheadLog.open(files, salt=SALT)
    before = examine(files)
    (damage,) = before.damage
    cut(files, SimFiles(random.Random(2)), damage.offset, last.number)
    assert examine(files).damage == []
    recovered = WriteAheadLog.open(files, salt=SALT).recovered
    assert (recovered.state, recovered.last_index) == (b"new state", before.log.last_index)


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("step", range(1, 8))
def test_a_log_without_its_newest_segment_is_damaged_until_it_has_the_new_state(seed, step):
    files = log_of(seed)
    files.remove(segment.name_of(3))
    files.sync_names()
    before = examine(files)
    (damage,) = before.damage
    assert "which is missing" in str(damage)
    files.stop_at = files.steps + step
    try:
        cut(files, SimFiles(random.Random(3)), damage.offset)
    except PowerLoss:
        files.crash()
    files.stop_at = None
    for damage in examine(files).damage:
        cut(files, SimFiles(random.Random(4)), damage.offset)
    recovered = WriteAheadLog.open(files, salt=SALT).recovered
    assert (recovered.state, recovered.last_index) == (b"new state", before.log.last_index)


def test_a_segment_with_a_bad_header_is_not_also_told_as_missing():
    files = log_of()
    spoil(files, segment.name_of(3), 3)
    assert [each.place for each in examine(files).damage] == [files.place_of(segment.name_of(3))]


@pytest.mark.parametrize("step", range(1, 12))
def test_the_new_state_does_not_fill_the_place_of_an_old_one_and_join_what_is_behind(step):
    files = SimFiles(random.Random(step))
    wal = WriteAheadLog.open(files, salt=SALT, first_segment_bytes=SEGMENT)
    for term in range(1, 5):
        wal.save_state(b"of term %d" % term)
        wal.sync()
    wal.close()
    spoil(files, segment.name_of(1), 130)
    (damage,) = examine(files).damage
    cut_until(files, damage.offset, step, then=files.crash)
    assert examine(files).damage or examine(files).log.state == b"new state"


@pytest.mark.parametrize("seed", range(12))
@pytest.mark.parametrize("step", range(1, 8))
def test_a_crash_in_a_cut_does_not_take_away_the_only_sign_of_damage(seed, step):
    """That is the mark of the clean stop, here across the end of a sector."""
    files = SimFiles(random.Random(seed))
    wal = WriteAheadLog.open(files, salt=SALT, first_segment_bytes=SEGMENT)
    wal.append(1, 1, bytes(336))
    wal.save_state(b"voted")
    wal.close()
    spoil(files, segment.name_of(1), 481)
    cut_until(files, 440, step, then=files.crash)
    assert examine(files).damage or examine(files).log.state == b"new state"


def test_a_full_segment_that_was_repaired_is_sealed_again():
    files = log_of()
    for _ in range(2):
        files.remove(segment.name_of(3))
        (damage,) = examine(files).damage
        cut(files, SimFiles(random.Random(2)), damage.offset)
        wal = WriteAheadLog.open(files, salt=SALT, segment_bytes=SEGMENT)
        wal.append(wal.last_index + 1, wal.last_index + 1, bytes(100))
        wal.close()


def test_the_states_in_a_segment_with_a_bad_header_are_seen():
    files = log_of()
    spoil(files, segment.name_of(3), 3)
    assert (examine(files).states_behind, examine(files).last_index_behind) == ([b"state"], 30)


def test_a_cut_within_a_record_ends_the_log_before_that():
    files = log_of()
    cut(files, SimFiles(random.Random(2)), examine(files).segments[1].used_bytes - 8)
    assert (examine(files).damage, examine(files).log.state) == ([], b"new state")


@pytest.mark.parametrize("step", range(1, 16))
def test_what_a_cut_has_yet_to_remove_does_not_pass_for_the_end_of_the_log(step):
    """The new state joins the next segment, which an older program has left without a seal."""
    files = SimFiles(random.Random(step))
    wal = WriteAheadLog.open(files, salt=SALT, segment_bytes=SEGMENT, first_segment_bytes=SEGMENT)
    wal.append(1, 1, bytes(800))
    wal.save_state(b"old state")
    for index in (2, 3):
        wal.append(index, index, bytes(800))
    wal.close()
    first, second, _ = examine(files).segments
    spoil(files, second.name, second.used_bytes + 8)
    spoil(files, first.name, first.used_bytes - 16)
    (damage,) = examine(files).damage
    cut_until(files, damage.offset, step, then=files.restart)
    after = examine(files)
    assert after.damage or after.log.last_index == 3 or after.log.state == b"new state"
