"""The data folder: made, locked, and refused with advice."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from contextlib import suppress

import pytest

from coordsvc.base.errors import NotNow, SetupError
from coordsvc.storage.layout import DataFolder
from coordsvc.storage.os_files import OsFiles
from coordsvc.storage.wal import WriteAheadLog


def opened(path, cluster="cell", node="n1"):
    return DataFolder.open(path, cluster=cluster, node=node)


@pytest.fixture
def path(tmp_path):
    it = tmp_path / "deep" / "data"
    opened(it).close()
    return it


def rewrite(path, **changes):
    place = path / "identity.json"
    place.write_text(json.dumps(json.loads(place.read_text()) | changes))


def test_a_new_folder_is_made_with_an_identity_of_its_own(tmp_path):
    one, two = opened(tmp_path / "1"), opened(tmp_path / "2")
    assert (one.identity.cluster, one.identity.node) == ("cell", "n1")
    assert one.identity.salt != two.identity.salt
    assert 0 <= one.identity.salt < 2**32
    assert one.log.names() == one.snapshots.names() == []
    assert (tmp_path / "1").stat().st_mode & 0o777 == 0o700
    one.close()
    two.close()


def test_how_a_folder_began_stays_whatever_is_said_later(tmp_path):
    DataFolder.open(tmp_path, cluster="cell", node="n1", decides_alone=False, joined=True).close()
    again = opened(tmp_path)
    again.close()
    assert (again.identity.decides_alone, again.identity.joined) == (False, True)


def test_the_identity_stays(path):
    first = opened(path)
    first.close()
    second = opened(path)
    second.close()
    assert first.identity == second.identity


def test_two_cannot_use_one_folder_and_the_second_learns_who_has_it(path):
    holder = opened(path)
    with pytest.raises(SetupError, match=rf"pid {os.getpid()}\) uses this data folder"):
        opened(path)
    holder.close()
    opened(path).close()


def test_another_process_is_kept_out_too_and_the_lock_ends_with_its_holder(path):
    code = (
        "import sys; from pathlib import Path; from coordsvc.storage.layout import DataFolder\n"
        "folder = DataFolder.open(Path(sys.argv[1]), cluster='cell', node='n1')\n"
        "print('locked', flush=True); sys.stdin.read()"
    )
    with subprocess.Popen(
        [sys.executable, "-c", code, str(path)], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as other:
        assert other.stdout.readline() == b"locked\n"
        with pytest.raises(SetupError, match=f"pid {other.pid}"):
            opened(path)
        other.kill()
        other.wait()
    opened(path).close()


@pytest.mark.parametrize(
    ("cluster", "node", "told"),
    [
        ("other", "n1", "belongs to cluster 'cell', not 'other'"),
        ("cell", "n2", "belongs to node 'n1', not 'n2'"),
    ],
)
def test_the_folder_of_another_is_refused_and_left_unlocked(path, cluster, node, told):
    with pytest.raises(SetupError, match=told):
        opened(path, cluster, node)
    opened(path).close()


def test_a_newer_format_is_refused(path):
    rewrite(path, format=2)
    with pytest.raises(SetupError, match="format 2 was written by a newer program"):
        opened(path)


@pytest.mark.parametrize(
    "data", [b"", b"{", b"[]", b'{"format": 1}', b'{"format": 1, "cluster": 3}', b'{"\xf5": 1}']
)
def test_an_unreadable_identity_is_refused_with_advice(path, data):
    (path / "identity.json").write_bytes(data)
    for opening in (opened, DataFolder.open_existing):
        with pytest.raises(SetupError, match="move the data folder away"):
            opening(path)


@pytest.mark.parametrize("name", ["log", "snapshots"])
def test_a_missing_part_is_refused_rather_than_made_anew(path, name):
    (path / name).rmdir()
    with pytest.raises(SetupError, match=f"{name}: is missing.* older copy will not do"):
        opened(path)


def test_a_log_that_was_begun_and_is_gone_is_refused_rather_than_begun_anew(path):
    """The node would vote against what it acknowledged."""
    folder = opened(path)
    WriteAheadLog.open(folder.log, salt=folder.identity.salt).close()
    folder.note_log()
    folder.close()
    opened(path).close()
    for each in (path / "log").iterdir():
        each.unlink()
    with pytest.raises(SetupError, match=r"log: is empty.* older copy will not do.* move the data"):
        opened(path)
    DataFolder.open_existing(path).close()  # to be looked into


def test_the_name_of_a_folder_that_another_has_made_is_synced_too(tmp_path, monkeypatch):
    synced = []
    monkeypatch.setattr(OsFiles, "sync_names", lambda files: synced.append(files.place_of("")))
    opened(tmp_path).close()
    assert str(tmp_path.parent) in synced


def test_a_full_disk_does_not_keep_a_node_from_starting(path, monkeypatch):
    """As when a folder of an older version, which noted nothing, is opened there."""

    def fail(_):
        raise OSError(28, "No space left on device")

    folder = opened(path)
    with monkeypatch.context() as patch:
        patch.setattr("os.fsync", fail)
        folder.note_log()
    folder.close()
    assert opened(path).identity == folder.identity


def test_without_room_a_promise_can_grow_shorter_but_not_longer(path, monkeypatch):
    def fail(*_):
        raise OSError(28, "No space left on device")

    folder = opened(path)
    folder.note_sticky(1_000)
    with monkeypatch.context() as patch:
        patch.setattr("os.fsync", fail)
        folder.note_sticky(1_000)
        folder.note_sticky(0)
        with pytest.raises(NotNow, match="Make room"):
            folder.note_sticky(1_001)
    folder.close()
    assert opened(path).identity.sticky_ms == 1_000


@pytest.mark.parametrize(
    ("code", "advice"), [(28, "Make room"), (13, "the right to write"), (30, "mounted for writing")]
)
def test_a_folder_that_cannot_be_made_is_refused_with_fitting_advice(
    tmp_path, monkeypatch, code, advice
):
    def fail(*_):
        raise OSError(code, os.strerror(code))

    monkeypatch.setattr("os.mkdir", fail)
    with pytest.raises(SetupError, match=advice):
        opened(tmp_path / "new")


@pytest.mark.parametrize("call", ["pathlib.Path.is_file", "pathlib.Path.read_bytes", "fcntl.flock"])
def test_a_disk_that_fails_is_tried_again_and_no_matter_of_rights(path, monkeypatch, call):
    def fail(*_):
        raise OSError(5, "Input/output error")

    opened(path).close()
    with monkeypatch.context() as patch, pytest.raises(NotNow, match="Look at its disk"):
        patch.setattr(call, fail)
        DataFolder.open_existing(path)


def test_a_full_disk_does_not_keep_a_folder_from_being_locked(path, monkeypatch):
    """The number in LOCK had its block; whatever fills the disk has taken that since."""

    def fail(*_):
        raise OSError(28, "No space left on device")

    with monkeypatch.context() as patch:
        patch.setattr("os.pwrite", fail)
        folder = opened(path)
    with pytest.raises(SetupError, match="pid unknown"):
        opened(path)
    folder.close()


def test_a_folder_with_other_things_in_it_is_refused(tmp_path):
    (tmp_path / "thesis.txt").write_text("precious")
    with pytest.raises(SetupError, match=r"'thesis\.txt'.* not a data folder"):
        opened(tmp_path)


def test_a_log_without_an_identity_is_refused(path):
    (path / "identity.json").unlink()
    (path / "log" / "0000000000000001.log").write_bytes(b"")
    with pytest.raises(SetupError, match="bring its identity file back"):
        opened(path)


def test_an_interrupted_first_start_is_finished(path):
    (path / "identity.json").rename(path / "identity.json.tmp")
    (path / "lost+found").mkdir()
    opened(path).close()


def test_a_path_that_cannot_be_written_is_refused_with_advice(tmp_path):
    (tmp_path / "file").write_text("")
    with pytest.raises(SetupError, match="choose another folder"):
        opened(tmp_path / "file" / "data")


@pytest.mark.parametrize("below", ["", "n1"])
def test_a_link_that_leads_nowhere_is_refused_and_named(tmp_path, below):
    (tmp_path / "data").symlink_to("disk/data")
    with pytest.raises(SetupError, match="data: is a link to disk/data, which is not there"):
        opened(tmp_path / "data" / below)
    assert not (tmp_path / "disk").exists()


def test_a_folder_where_nothing_can_be_created_is_refused(tmp_path, monkeypatch):
    def refuse(*_args, **_options):
        raise PermissionError(13, "Permission denied")

    monkeypatch.setattr("secrets.randbits", refuse)
    with pytest.raises(SetupError, match="Permission denied"):
        opened(tmp_path / "data")
    monkeypatch.undo()
    opened(tmp_path / "data").close()


def test_a_folder_is_made_with_what_it_is_filled_with(tmp_path):
    path = tmp_path / "made"

    def fill(folder):
        folder.snapshots.open("x", create=True).close()
        assert not (path / "identity.json").exists()

    DataFolder.make(path, cluster="cell", node="n1", fill=fill)
    folder = opened(path)
    assert folder.snapshots.names() == ["x"]
    folder.close()


def test_after_sudo_all_belongs_to_whom_the_empty_folder_did(tmp_path, monkeypatch):
    path = tmp_path / "made"
    path.mkdir()
    if os.geteuid() == 0:
        os.chown(path, 1234, 1234)
    given = {}

    def chown(name, user, _group, **how):
        given[os.stat(name, **how).st_ino] = user  # noqa: PTH116  # relative to a descriptor

    def fill(folder):
        WriteAheadLog.open(folder.log, salt=folder.identity.salt).close()
        (path / "snapshots" / "elsewhere").symlink_to(__file__)

    monkeypatch.setattr("os.geteuid", lambda: 0)
    monkeypatch.setattr("os.chown", chown)
    DataFolder.make(path, cluster="cell", node="n1", fill=fill)
    assert given == {each.lstat().st_ino: path.stat().st_uid for each in path.rglob("*")}


@pytest.mark.parametrize("name", ["LOCK", "identity.json.tmp"])
def test_nothing_is_written_through_a_link_that_was_put_into_the_folder(tmp_path, name):
    path, other = tmp_path / "made", tmp_path / "other"
    other.write_text("kept")
    path.mkdir()
    (path / name).symlink_to(other)
    with suppress(SetupError):
        DataFolder.make(path, cluster="cell", node="n1", fill=lambda _: None)
    assert other.read_text() == "kept"


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_what_was_refused_to_root_leaves_nothing_of_root_s(tmp_path):
    (tmp_path / "stray").touch()
    os.chown(tmp_path, 1234, 1234)
    with pytest.raises(SetupError, match="not empty"):
        DataFolder.make(tmp_path, cluster="cell", node="n1", fill=lambda _: None)
    assert (tmp_path / "LOCK").stat().st_uid == 1234


def test_a_folder_that_is_there_is_not_made_again(path):
    with pytest.raises(SetupError, match="a data folder already"):
        DataFolder.make(path, cluster="cell", node="n1", fill=lambda _: None)
    opened(path).close()  # nor is its lock kept


def test_a_folder_that_cannot_be_made_is_refused_with_advice(tmp_path):
    (tmp_path / "file").write_text("")
    with pytest.raises(SetupError, match="choose another folder"):
        DataFolder.make(tmp_path / "file" / "d", cluster="c", node="n1", fill=lambda _: None)

    def fail(_):
        raise OSError(28, "No space left on device")

    with pytest.raises(SetupError, match="No space left"):
        DataFolder.make(tmp_path / "d", cluster="c", node="n1", fill=fail)
