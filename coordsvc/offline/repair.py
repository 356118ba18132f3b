"""Mending a damaged log, where that can be done, and telling what it would cost."""

from __future__ import annotations

import os
import shutil
from dataclasses import dataclass
from datetime import UTC, datetime
from enum import Enum
from pathlib import Path
from typing import Final

from coordsvc.base.errors import SetupError
from coordsvc.base.ids import Term
from coordsvc.offline.inspection import FolderReport
from coordsvc.raft.membership import is_sole_voter
from coordsvc.raft.messages import HardState
from coordsvc.replica.codec import decode_entries, decode_hard_state, encode_hard_state
from coordsvc.replica.restoration import TERM_BUMP
from coordsvc.storage import repair, segment, spare
from coordsvc.storage.damage import Damaged
from coordsvc.storage.inspection import examine_log
from coordsvc.storage.layout import DataFolder
from coordsvc.storage.os_files import OsFiles
from coordsvc.storage.wal import WriteAheadLog

KEPT: Final = "before-repair-"
_ALONE: Final = (
    "this is not cut: the node would decide alone, and give out revisions and fencing tokens a"
    " second time. If no other member is left, `coordsvc force-new-cluster` goes on above them"
)


class Action(Enum):
    """What there is to do."""

    NOTHING = "nothing"
    DROP = "drop"
    """Drop damaged segments of which a good snapshot holds everything. Nothing is lost."""
    CUT = "cut"
    """Cut the log at the first damage. What was acknowledged may be lost."""


@dataclass(frozen=True, slots=True)
class Plan:
    """What to do about a damaged log, and what that means."""

    action: Action
    segment: int
    offset: int
    says: str


def plan_of(folder: DataFolder, report: FolderReport) -> Plan:
    """Return the least harmful way to a log that can be read to its end."""
    if report.log.damage and (drop := _drop(folder, report)) is not None:
        return drop
    if report.faults:
        return Plan(Action.NOTHING, 0, 0, f"{'; '.join(report.faults)}; this cannot be repaired")
    if not report.log.damage:
        torn = report.log.log.bytes_cut
        cuts = f": the next start cuts {torn} bytes that were never acknowledged" if torn else ""
        return Plan(Action.NOTHING, 0, 0, f"the log is sound{cuts}")
    first = report.log.damage[0]
    if _would_decide_alone(report):
        return Plan(Action.NOTHING, 0, 0, f"{_cost(report, first)}; {_ALONE}")
    return Plan(Action.CUT, _segment_of(first), first.offset, _cost(report, first))


def _would_decide_alone(report: FolderReport) -> bool:
    """Tell whether it is so by the log before the damage, whatever the cluster has become since."""
    if not report.membership.voters:
        return report.identity.decides_alone
    return is_sole_voter(report.membership, report.identity.node)


def _segment_of(damage: Damaged) -> int:
    number = segment.number_of(Path(damage.place).name)
    assert number is not None, "damage of a log is in one of its segments"
    return number


def _drop(folder: DataFolder, report: FolderReport) -> Plan | None:
    """Return how to drop the damaged segments, if a snapshot holds what they did."""
    snapshot_index = report.snapshot.index if report.snapshot is not None else 0
    last = _segment_of(report.log.damage[-1])  # itself good, if it only does not join
    for each in report.log.segments:
        if each.number < last or not 0 < each.first_index <= snapshot_index + 1:
            continue
        rest = examine_log(folder.log, salt=folder.identity.salt, first=each.number)
        if not rest.damage and rest.log.state is not None:
            text = f"the snapshot at {snapshot_index} holds all that the damaged segments did"
            return Plan(Action.DROP, each.number, 0, text)
    return None


def _cost(report: FolderReport, first: Damaged) -> str:
    text = f"everything written behind entry {report.log.log.last_index} would be lost"
    behind = report.log.last_index_behind
    if behind > report.log.log.last_index:
        text += f"; entries up to {behind} can still be seen behind the damage"
    return f"{text}; the log is damaged at byte {first.offset} of {Path(first.place).name}"


def mend(folder: DataFolder, report: FolderReport, plan: Plan, *, now: datetime) -> Path:
    """Carry a plan out; return the folder that keeps what was there before.

    After a cut the term goes up: the vote that stood behind the cut is not known, so this member
    must not vote again in any term that it may have voted in.

    Raises:
        SetupError: there is nothing to do, or the copy cannot be made.

    """
    if plan.action is Action.NOTHING:
        raise SetupError(f"{folder.path}: {plan.says}; there is nothing to repair")
    _require_room(folder, plan)
    place = folder.path / f"{KEPT}{now.astimezone(UTC):%Y%m%dT%H%M%S}"
    try:
        place.mkdir(mode=0o700)
    except OSError as error:
        raise SetupError(f"{place}: cannot be made: {error.strerror or error}") from error
    OsFiles(folder.path).sync_names()
    kept = OsFiles(place)
    if plan.action is Action.DROP:
        repair.drop_before(folder.log, kept, plan.segment)
        return place
    log, salt = folder.log_of_its_user(), folder.identity.salt
    state = encode_hard_state(HardState(_term_of(report) + TERM_BUMP, None))
    repair.cut(log, kept, plan.segment, plan.offset, salt=salt, state=state)
    WriteAheadLog.open(log, salt=salt).close()
    return place


def _require_room(folder: DataFolder, plan: Plan) -> None:
    """Raise SetupError if the copies, and a segment that is made anew, would fill the disk."""
    is_cut = plan.action is Action.CUT
    sizes = {name: Path(folder.log.place_of(name)).stat().st_size for name in folder.log.names()}
    needed = max(sizes.values()) - sizes.get(spare.NAME, 0) if is_cut else 0
    for name, size in sizes.items():
        number = segment.number_of(name)
        if number is not None and (number >= plan.segment) == is_cut:
            needed += size
    disk = shutil.disk_usage(folder.path)
    free = disk.total - disk.used if os.geteuid() == 0 else disk.free  # root has a reserve
    if free < needed:
        raise SetupError(
            f"{folder.path}: a repair needs {needed} bytes, for it keeps what was there, and {free}"
            " are free. Nothing was done: make room, or repair a copy on another disk"
        )


def _term_of(report: FolderReport) -> Term:
    """Return the highest term that anything in the folder names."""
    behind = [decode_hard_state(state).term for state in report.log.states_behind]
    behind += (entry[0] for each in report.log.entries_behind for entry in decode_entries(each))
    snapshot = report.snapshot.term if report.snapshot is not None else 0
    return max([report.hard_state.term, report.last_term, snapshot, *behind])
