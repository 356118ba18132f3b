"""What a command has started, also in process groups of its own, as `timeout` and `setsid` do."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path


def with_descendants(groups: set[int]) -> set[int]:
    """Return these process groups and those of all that their processes have started.

    Never our own. Not found is what has been orphaned in another group, and without Linux's /proc
    anything.
    """
    group_of: dict[int, int] = {}
    children: dict[int, list[int]] = {}
    for process, parent, group in _processes():
        group_of[process] = group
        children.setdefault(parent, []).append(process)
    found = set(groups)
    to_visit = [process for process, group in group_of.items() if group in groups]
    while to_visit:
        process = to_visit.pop()
        found.add(group_of[process])
        to_visit += children.pop(process, ())
    return found - {os.getpgrp(), 0}  # 0: of another namespace; to `killpg` it means ours


def _processes() -> Iterator[tuple[int, int, int]]:
    """Yield id, parent and group of each process that can be seen (proc_pid_stat(5))."""
    try:
        folders = [each for each in Path("/proc").iterdir() if each.name.isdigit()]
    except OSError:  # whatever the reason: the groups that are known must be told
        return
    for folder in folders:
        try:
            _state, parent, group = (folder / "stat").read_bytes().rpartition(b")")[2].split()[:3]
        except (OSError, ValueError):  # it has ended meanwhile
            continue
        yield int(folder.name), int(parent), int(group)
