"""A data folder of a sample, brought a little further than it was made."""

from __future__ import annotations

from coordsvc.offline.inspection import inspect_folder
from coordsvc.offline.restore import read_backup
from coordsvc.raft.messages import COMMAND, SnapshotMeta
from coordsvc.replica.snapshots.vault import Vault
from coordsvc.storage.snapshots import SnapshotStore


def take_snapshot(folder, index, term=None):
    """Add to an open folder the snapshot that its node would take at `index`.

    With a `term`, one that comes from a leader whose entry there was another one.
    """
    report = inspect_folder(folder)
    (place,) = (folder.path / "snapshots").iterdir()
    machine = read_backup(place).machine
    for at in range(machine.revision + 1, index + 1):
        _term, kind, stamp_ms, data = report.entries[at]
        if kind == COMMAND:
            machine.apply(at, stamp_ms, data)
        else:
            machine.skip(at, stamp_ms)
    meta = SnapshotMeta(index, term or report.entries[index][0], report.membership, machine.time_ms)
    writer = Vault(SnapshotStore.open(folder.snapshots)).begin(meta, version=machine.version)
    for chunk in iter(machine.capture().next_chunk, None):
        writer.write(chunk)
    writer.commit()
