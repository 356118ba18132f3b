"""A data folder on a disk that takes no writes any more: it can be looked at, and rescued."""

import errno
import os
import shutil
from pathlib import Path

import pytest
from click.testing import CliRunner

from coordsvc.base.errors import SetupError
from coordsvc.cli.force import PHRASE
from coordsvc.cli.main import cli
from coordsvc.storage.layout import DataFolder

SAMPLE = Path(__file__).parents[2] / "samples" / "v1" / "node"


@pytest.fixture
def place(tmp_path):
    return Path(shutil.copytree(SAMPLE, tmp_path / "old" / "node"))


def take_no_writes(place, patch):
    """Modes of files would not stop root."""
    real = os.open

    def refusing(path, flags, *more):
        if flags & (os.O_RDWR | os.O_WRONLY) and Path(path).is_relative_to(place):
            raise OSError(errno.EROFS, os.strerror(errno.EROFS))
        return real(path, flags, *more)

    patch.setattr(os, "open", refusing)


def run(*arguments):
    return CliRunner().invoke(cli, [str(each) for each in arguments])


@pytest.mark.parametrize("has_lock", [True, False])
def test_it_is_inspected_and_a_cluster_is_made_of_it(place, tmp_path, monkeypatch, has_lock):
    DataFolder.open_existing(place).close()
    if not has_lock:
        (place / "LOCK").unlink()
    take_no_writes(place, monkeypatch)
    seen = run("inspect", place)
    assert (seen.exit_code, "entries:    31..62\n" in seen.output) == (0, True), seen.output
    new = ["--data-dir", tmp_path / "new", "--node", "n1", "--cluster", "saved"]
    made = run("force-new-cluster", place, *new, "--confirm", PHRASE)
    assert made.exit_code == 0, made.output
    assert "Read-only file system" in run("repair", place).output


def test_who_only_reads_and_who_writes_keep_each_other_out(place):
    writer = DataFolder.open_existing(place)
    with pytest.MonkeyPatch.context() as patch:
        take_no_writes(place, patch)
        assert "another process" in run("inspect", place).output
        writer.close()
        reader = DataFolder.open_existing(place, only_to_read=True)
    with pytest.raises(SetupError, match="another process"):
        DataFolder.open_existing(place)
    reader.close()
