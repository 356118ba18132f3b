"""A damaged log is mended where that loses nothing; else it is told what would be lost."""

from __future__ import annotations

import os
import shutil
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace

import msgpack
import pytest

from coordsvc.base.errors import SetupError
from coordsvc.offline import repair
from coordsvc.offline.inspection import inspect_folder
from coordsvc.offline.repair import Action, mend, plan_of
from coordsvc.raft.messages import COMMAND, HardState, Membership
from coordsvc.replica.codec import encode_hard_state
from coordsvc.replica.recover import recover
from coordsvc.replica.snapshots.vault import Vault
from coordsvc.storage.inspection import examine_log
from coordsvc.storage.layout import DataFolder
from coordsvc.storage.snapshots import SnapshotStore
from coordsvc.storage.wal import WriteAheadLog
from tests.samples.later import take_snapshot

SAMPLE = Path(__file__).parents[2] / "samples" / "v1" / "node"
NOW = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)


@pytest.fixture
def folder(tmp_path):
    shutil.copytree(SAMPLE, tmp_path / "node")
    folder = DataFolder.open_existing(tmp_path / "node")
    yield folder
    folder.close()


def segments(folder):
    return sorted((folder.path / "log").glob("*.log"))


def spoil(file, offset):
    data = bytearray(file.read_bytes())
    data[offset] ^= 1
    file.write_bytes(data)


def start(folder):
    """Recover as a node does when it starts."""
    wal = WriteAheadLog.open(folder.log, salt=folder.identity.salt)
    found = recover(wal, Vault(SnapshotStore.open(folder.snapshots)), Membership(("n1",)))
    wal.close()
    return found


def test_there_is_nothing_to_do_about_a_sound_log(folder):
    report = inspect_folder(folder)
    plan = plan_of(folder, report)
    assert plan.action is Action.NOTHING
    with pytest.raises(SetupError, match="there is nothing to repair"):
        mend(folder, report, plan, now=NOW)


def test_damage_that_a_snapshot_covers_is_dropped_without_loss(folder):
    take_snapshot(folder, 60)
    first, second = segments(folder)
    before = first.read_bytes()
    spoil(first, 540)
    report = inspect_folder(folder)
    plan = plan_of(folder, report)
    assert (plan.action, plan.segment) == (Action.DROP, 3)
    kept = mend(folder, report, plan, now=NOW)
    assert kept == folder.path / "before-repair-20260102T030405"
    assert len(before) == len((kept / first.name).read_bytes())
    after = inspect_folder(folder)
    assert after.is_sound
    assert (after.last_index, after.hard_state.vote) == (62, "n2")
    assert segments(folder) == [second]
    found = start(folder)
    assert found.raft.snapshot.index + len(found.raft.entries) == 62


def test_a_log_is_not_read_once_for_each_damaged_segment(folder, monkeypatch):
    looked = []

    def examine(files, *, salt, first):
        looked.append(first)
        return examine_log(files, salt=salt, first=first)

    monkeypatch.setattr(repair, "examine_log", examine)
    take_snapshot(folder, 60)
    first, second = segments(folder)
    spoil(first, 540)
    assert plan_of(folder, inspect_folder(folder)).action is Action.DROP
    assert looked == [2, 3]
    spoil(second, 180)
    assert plan_of(folder, inspect_folder(folder)).action is Action.CUT
    assert looked == [2, 3, 3]


def test_damage_behind_the_snapshot_costs_what_is_behind_it_and_a_term(folder):
    first, second = segments(folder)
    good = inspect_folder(folder)
    spoil(second, 180)
    report = inspect_folder(folder)
    plan = plan_of(folder, report)
    assert plan.action is Action.CUT
    left = report.log.log.last_index
    assert left == 57
    assert f"everything written behind entry {left} would be lost" in plan.says
    assert "entries up to 63 can still be seen" in plan.says
    kept = mend(folder, report, plan, now=NOW)
    assert [each.name for each in kept.iterdir()] == [second.name]
    after = inspect_folder(folder)
    assert after.is_sound
    assert after.last_index == left
    assert after.hard_state.vote is None
    assert after.hard_state.term >= good.hard_state.term + 1_000, "it votes in no old term again"
    assert start(folder).raft.hard_state.term == after.hard_state.term
    assert first.exists()


@pytest.mark.parametrize("log_is_damaged", [False, True])
def test_what_a_lost_snapshot_held_cannot_be_repaired(folder, log_is_damaged):
    spoil(next((folder.path / "snapshots").iterdir()), 100)
    if log_is_damaged:
        spoil(segments(folder)[1], 180)
    plan = plan_of(folder, inspect_folder(folder))
    assert plan.action is Action.NOTHING
    assert "starts at entry 31" in plan.says
    assert "cannot be repaired" in plan.says


def test_a_log_without_a_good_header_is_begun_anew_behind_the_snapshot(folder):
    for each in segments(folder):
        spoil(each, 1)
    report = inspect_folder(folder)
    plan = plan_of(folder, report)
    assert (plan.action, plan.segment, plan.offset) == (Action.CUT, 2, 0)
    mend(folder, report, plan, now=NOW)
    found = start(folder)
    assert (found.raft.snapshot.index, found.raft.entries) == (45, [])
    assert found.raft.hard_state.term > 1_000


def test_a_log_that_is_begun_anew_has_the_new_term_from_its_beginning(folder, monkeypatch):
    """Or a crash right then would leave a node that votes as if it never had."""
    for each in segments(folder):
        spoil(each, 1)
    report = inspect_folder(folder)

    def crash(_wal):
        raise KeyboardInterrupt

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(WriteAheadLog, "close", crash)
        mend(folder, report, plan_of(folder, report), now=NOW)
    assert start(folder).raft.hard_state.term > 1_000


@pytest.mark.parametrize(
    ("voters", "began_alone", "is_cut"),
    [(["n1"], False, False), ([], True, False), ([], False, True), (["n1", "n2"], True, True)],
)
def test_the_log_of_one_that_would_decide_alone_is_not_cut(folder, voters, began_alone, is_cut):
    spoil(segments(folder)[1], 180)
    identity = replace(folder.identity, decides_alone=began_alone)
    report = replace(
        inspect_folder(folder), membership=Membership(tuple(voters)), identity=identity
    )
    plan = plan_of(folder, report)
    assert plan.action is (Action.CUT if is_cut else Action.NOTHING)
    assert ("force-new-cluster" in plan.says) != is_cut


@pytest.mark.parametrize("owned", ["identity.json", "log", "."])
@pytest.mark.parametrize("is_interrupted", [False, True])
def test_after_sudo_what_a_cut_has_made_belongs_to_the_nodes_user(
    folder, monkeypatch, is_interrupted, owned
):
    its, given = folder.path / owned, {}
    if os.geteuid() == 0:
        os.chown(its, 1234, 1234)  # the rest stays root's, as a volume of Kubernetes does

    def crash(*_args, **_more):
        raise KeyboardInterrupt

    monkeypatch.setattr("os.geteuid", lambda: 0)
    monkeypatch.setattr("os.fchown", lambda at, user, _: given.update({os.fstat(at).st_ino: user}))
    if is_interrupted:
        monkeypatch.setattr(WriteAheadLog, "open", crash)
    last = segments(folder)[-1]
    spoil(last, 170)
    report = inspect_folder(folder)
    with suppress(KeyboardInterrupt):
        mend(folder, report, plan_of(folder, report), now=NOW)
    assert given[last.stat().st_ino] == its.stat().st_uid


def test_the_term_of_entries_behind_the_damage_counts_where_their_hard_state_is_lost(folder):
    wal = WriteAheadLog.open(folder.log, salt=folder.identity.salt)
    state = encode_hard_state(HardState(3_000, "n1"))
    wal.save_state(state)
    wal.sync()
    wal.append(63, 63, msgpack.packb([(3_000, COMMAND, 0, b"")]))
    wal.close()
    last = segments(folder)[-1]
    spoil(last, last.read_bytes().rindex(state))
    report = inspect_folder(folder)
    mend(folder, report, plan_of(folder, report), now=NOW)
    assert start(folder).raft.hard_state.term > 3_000


@pytest.mark.parametrize("action", [Action.CUT, Action.DROP])
def test_without_room_for_the_copy_nothing_is_begun(folder, monkeypatch, action):
    if action is Action.DROP:
        take_snapshot(folder, 60)
    damaged = segments(folder)[action is Action.CUT]
    spoil(damaged, 180)
    report = inspect_folder(folder)
    plan = plan_of(folder, report)
    assert plan.action is action
    disk = SimpleNamespace(total=2**30, used=0, free=damaged.stat().st_size - 1)
    monkeypatch.setattr("shutil.disk_usage", lambda _path: disk)
    monkeypatch.setattr("os.geteuid", lambda: 1000)
    with pytest.raises(SetupError, match="Nothing was done: make room"):
        mend(folder, report, plan, now=NOW)
    assert not list(folder.path.glob("before-repair-*"))
    monkeypatch.setattr("os.geteuid", lambda: 0)
    assert mend(folder, report, plan, now=NOW).is_dir(), "root may use what is kept for it"
