"""What is wrong with a cluster, or soon may be, judged by what its nodes tell of themselves.

The bounds are those of deploy/monitoring/alerts.yml where the same thing is looked at there.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from math import inf, isfinite
from typing import Final, TypeAlias, cast

from coordsvc.cli.answers import Fields, number

OK: Final = "ok"
WARNING: Final = "warning"
FAULT: Final = "fault"
"""Something does not work now; a warning is of what may not soon."""

PREFIX: Final = "coordsvc_"
SYNC_S_MAX: Final = 0.1
LOOP_LAG_S_MAX: Final = 0.1
DISK_BUSY_S_MAX: Final = 10.0
LAG_ENTRIES_MAX: Final = 10_000
LAG_MS_MAX: Final = 3_000
"""Writes that had to wait for a member so late would time out."""
CLOCKS_APART_S_MAX: Final = 2.0
"""Clocks are read in whole seconds, so that less cannot be told."""
FILES_SHARE_MAX: Final = 0.8
CERTIFICATE_S_MIN: Final = 14 * 86_400.0

_NO_RESERVE: Final = (
    "Until it has caught up it is no reserve. Look at its disk, and at the way to it."
)
_LINE: Final = re.compile(r'(\w+)(?:\{(?:.*,)?le="([^"]+)"\})? (\S+)')
_BUILD: Final = re.compile(r'coordsvc_build_info\{.*\bnode="([^"]*)".*\bversion="([^"]*)"')


@dataclass(frozen=True, slots=True)
class Finding:
    """What came of one check, and what to do about it if something is to be done."""

    state: str
    text: str
    advice: str = ""


@dataclass(frozen=True, slots=True)
class Reading:
    """What one node tells of itself."""

    node: str
    version: str
    clock_s: float
    """How far its clock is ahead of the one that all readings are compared with."""
    numbers: Mapping[str, float]
    """Its metrics that have no labels."""
    percentiles: Mapping[str, float]
    """Of each histogram, in seconds: no more than this took 99 of 100 since the node started."""

    def slowest(self, name: str) -> float:
        """Return what 99 of 100 of them take at most, in seconds; 0 if there were none."""
        return self.percentiles.get(name, 0.0)


def read(metrics: str, clock_s: float) -> Reading:
    """Return what the text of /metrics says.

    Raises:
        ValueError: these are not a node's metrics.

    """
    numbers: dict[str, float] = {}
    buckets: dict[str, list[tuple[float, float]]] = {}
    build = _BUILD.search(metrics)
    if build is None:
        raise ValueError("no metrics of a coordsvc node")
    for line in metrics.splitlines():
        found = _LINE.fullmatch(line)
        if found is None:
            continue
        name, bound, value = found.groups()
        name = name.removeprefix(PREFIX)
        if bound is None:
            numbers[name] = float(value)
        else:
            buckets.setdefault(name.removesuffix("_bucket"), []).append(
                (float(bound), float(value))
            )
    percentiles = {name: _percentile_99(counts) for name, counts in buckets.items()}
    return Reading(build[1], build[2], clock_s, numbers, percentiles)


def _percentile_99(counts: Sequence[tuple[float, float]]) -> float:
    """Return the lowest bound under which 99 of 100 are, from counts that include those below."""
    total = max(count for _bound, count in counts)
    return min(bound for bound, count in counts if count >= 0.99 * total) if total else 0.0


@dataclass(frozen=True, slots=True)
class Patient:
    """A cluster as its leader sees it, and as those of its nodes do that could be asked."""

    cluster: Fields
    readings: Sequence[Reading]
    silent: Mapping[str, str]
    """Why members could not be asked over HTTP, by name."""

    @property
    def has_leader(self) -> bool:
        """Whether the leader told of the cluster, and not another node what it knew last."""
        return self.cluster.get("view") == "leader"

    def members(self, *, voting: bool = True) -> list[Fields]:
        """Return the members, or those of them that vote."""
        rows = cast("list[Fields]", self.cluster["members"])
        return [row for row in rows if not voting or row["role"] != "learner"]

    def where(self, wrong: Callable[[Reading], bool]) -> str:
        """Return the names of the nodes of which `wrong` is true."""
        return ", ".join(reading.node for reading in self.readings if wrong(reading))

    def showing(self, metric: str) -> str:
        """Return the names of the nodes at which a metric is above 0."""
        return self.where(lambda reading: reading.numbers.get(metric, 0) > 0)

    def slowest(self, name: str) -> str:
        """Return what 99 of 100 take at most, where that is the longest."""
        longest = max(reading.slowest(name) for reading in self.readings)
        if not longest:
            return "none yet"
        return f"99 of 100 within {1000 * longest:g} ms" if isfinite(longest) else "many over 5 s"


def _leader(patient: Patient) -> Finding:
    cluster = patient.cluster
    leads = any(reading.numbers.get("raft_has_leader") for reading in patient.readings)
    if not patient.has_leader and leads and cluster.get("leader"):
        return Finding(
            FAULT,
            f"{cluster['leader']} is said to lead, but its HTTP port cannot be asked",
            "Run this on its machine, or say with --http-endpoints where it answers.",
        )
    if not patient.has_leader:
        return Finding(
            FAULT,
            "none can be asked: nothing is written, no lock can be had",
            "Start the nodes that are down; else see whether they reach each other's peer ports.",
        )
    lost = patient.where(lambda reading: not reading.numbers.get("raft_has_leader", 1))
    if lost:
        return Finding(
            WARNING,
            f"{lost} knows of none: it is cut off from the others, or is no member",
            "Its /readyz and its log say which. Look at the network between the peer ports.",
        )
    return Finding(OK, f"{cluster['leader']} leads in term {cluster['term']}")


def keeps_up(member: Fields) -> bool:
    """Tell whether writes can count on a member: it answers, and confirms entries in time."""
    return member["up"] is True and number(member.get("lag_ms") or 0) < LAG_MS_MAX


def _majority(patient: Patient) -> Finding:
    voters = patient.members()
    down = ", ".join(str(row["id"]) for row in voters if row["up"] is not True)
    up = sum(row["up"] is True for row in voters)
    late = ", ".join(str(row["id"]) for row in voters if row["up"] and not keeps_up(row))
    spare = sum(map(keeps_up, voters)) - number(patient.cluster["quorum"])
    told = f"{up} of {len(voters)} that vote are up, and {max(0, spare)} of them may fail"
    if len(voters) == 1:
        advice = "Two more members would let it survive one: coordctl members add."
        return Finding(WARNING, "one member: what its disk loses is lost", advice)
    if late:
        told = f"{told}; {late}: over 3 s late" + (
            ", and writes wait for that" if spare < 0 else ""
        )
        return Finding(FAULT if spare < 0 else WARNING, told, _NO_RESERVE)
    if down:
        return Finding(WARNING, told, f"Bring back {down} before another fails.")
    if len(voters) % 2 == 0:
        advice = f"{len(voters) - 1} would survive as many failures; an odd number is best."
        return Finding(WARNING, told, advice)
    return Finding(OK, told)


def _behind(patient: Patient) -> Finding:
    rows = patient.members(voting=False)
    down = [str(row["id"]) for row in rows if row["role"] == "learner" and row["up"] is not True]
    if down:
        return Finding(
            WARNING,
            f"{', '.join(down)}: a learner that is down",
            "Bring it back, or take it out: coordctl members remove.",
        )
    lags = {str(row["id"]): row.get("lag") for row in rows}
    behind = [name for name, lag in lags.items() if isinstance(lag, int) and lag > LAG_ENTRIES_MAX]
    if behind:
        return Finding(
            WARNING,
            f"{', '.join(behind)}: over {LAG_ENTRIES_MAX:,} entries late",
            _NO_RESERVE,
        )
    return Finding(OK, "none is far behind the leader")


def _state(patient: Patient) -> Finding:
    wrong = patient.showing("state_diverged")
    if wrong:
        return Finding(
            FAULT,
            f"{wrong}: its state differs, or it sees members disagree",
            "Outvoted, it rebuilds itself. If it logs that no majority agrees, it may be the one "
            "that is right: restart and replace nothing before each node's backup is saved.",
        )
    mended = patient.showing("state_divergences_total")
    if mended:
        return Finding(
            WARNING,
            f"{mended}: its state has differed since the start, and was rebuilt",
            "Please report it with the log. If it happens again, replace the machine.",
        )
    return Finding(OK, "no members disagree")


def _room(patient: Patient) -> Finding:
    full = patient.showing("disk_alarm")
    if full or patient.showing("disk_refusal"):
        whose = full or "one that was not asked"
        return Finding(
            FAULT,
            f"{whose}: little is left; all refuse what makes the state grow",
            "Make room beside the data folder, never in it. The alarm ends by itself.",
        )
    failed = patient.showing("snapshot_failures_total")
    if failed:
        return Finding(
            WARNING,
            f"{failed}: a snapshot could not be written since the start",
            "Most likely the disk was full. Its log says.",
        )
    return Finding(OK, "there is enough")


def _syncs(patient: Patient) -> Finding:
    stuck = patient.where(
        lambda reading: reading.numbers.get("wal_busy_seconds", 0) > DISK_BUSY_S_MAX
    )
    if stuck:
        return Finding(
            FAULT,
            f"{stuck}: the disk has been at one batch for over 10 s",
            "It is full, or as good as dead. Free space or replace it.",
        )
    name = "wal_fsync_duration_seconds"
    told = patient.slowest(name)
    slow = patient.where(lambda reading: reading.slowest(name) > SYNC_S_MAX)
    if slow:
        advice = f"Every write waits for it. Give {slow} a faster disk, or one that nobody shares."
        return Finding(WARNING, told, advice)
    return Finding(OK, told)


def _loops(patient: Patient) -> Finding:
    name = "loop_lag_seconds"
    told = f"how late timers fire: {patient.slowest(name)}"
    late = patient.where(lambda reading: reading.slowest(name) > LOOP_LAG_S_MAX)
    if late:
        advice = f"{late} does not get its CPU. Heartbeats are late next, then elections follow."
        return Finding(WARNING, told, advice)
    return Finding(OK, told)


def _files(patient: Patient) -> Finding:
    def share(reading: Reading) -> float:
        numbers = reading.numbers
        return numbers.get("process_open_fds", 0.0) / numbers.get("process_max_fds", inf)

    told = f"up to {max(map(share, patient.readings)):.0%} of what is granted are in use"
    full = patient.where(lambda reading: share(reading) > FILES_SHARE_MAX)
    if full:
        advice = f"Raise the limit of {full} (LimitNOFILE) before connections are refused."
        return Finding(WARNING, told, advice)
    return Finding(OK, told)


def _certificates(patient: Patient) -> Finding:
    name = "certificate_expiry_timestamp_seconds"
    first = min(patient.readings, key=lambda reading: reading.numbers.get(name, inf))
    end_s = first.numbers.get(name, inf)
    if not isfinite(end_s):
        return Finding(OK, "none is in use")
    left_s = end_s - time.time()
    day = time.strftime("%Y-%m-%d", time.gmtime(end_s))
    advice = "Replace its file, and the key's: they are read anew without a restart."
    if left_s <= 0:
        return Finding(FAULT, f"{first.node}: one expired on {day}, and is turned away", advice)
    told = f"the first to expire is of {first.node}, on {day}"
    return Finding(WARNING if left_s < CERTIFICATE_S_MIN else OK, told, advice)


def _clocks(patient: Patient) -> Finding:
    ahead = {reading.node: reading.clock_s for reading in patient.readings}
    first, last = min(ahead, key=lambda node: ahead[node]), max(ahead, key=lambda node: ahead[node])
    apart = ahead[last] - ahead[first]
    if apart > CLOCKS_APART_S_MAX:
        return Finding(
            WARNING,
            f"that of {last} is {apart:.0f} s ahead of that of {first}",
            "Lock delays and nodes with a TTL go by them, but no promise does. Keep them by NTP.",
        )
    return Finding(OK, "they agree within seconds")


def _versions(patient: Patient) -> Finding:
    versions = sorted({reading.version for reading in patient.readings})
    if len(versions) > 1:
        return Finding(
            WARNING,
            f"{' and '.join(versions)} run side by side",
            "That is fine for as long as an upgrade takes. Finish it.",
        )
    return Finding(OK, f"all run {versions[0]}")


Check: TypeAlias = Callable[[Patient], Finding]
BY_THE_LEADER: Final[Mapping[str, Check]] = {
    "majority": _majority,
    "followers": _behind,
}
BY_NODES: Final[Mapping[str, Check]] = {
    "state": _state,
    "disk room": _room,
    "log syncs": _syncs,
    "processor": _loops,
    "open files": _files,
    "clocks": _clocks,
    "certificate": _certificates,
    "versions": _versions,
}


def examine(patient: Patient) -> Iterator[tuple[str, Finding]]:
    """Yield what was looked at, and what came of it."""
    yield "leader", _leader(patient)
    if patient.has_leader:
        yield from ((name, check(patient)) for name, check in BY_THE_LEADER.items())
    if patient.readings:
        yield from ((name, check(patient)) for name, check in BY_NODES.items())
    advice = "If it is up: run this on its machine, or say with --http-endpoints where it answers."
    for node, reason in patient.silent.items():
        yield "not asked", Finding(WARNING, f"{node}, over HTTP: {reason}", advice)
