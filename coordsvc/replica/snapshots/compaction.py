"""When to take a snapshot and what of the log to drop behind it."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from coordsvc.base import limits
from coordsvc.base.ids import Index, Millis

ENTRIES_PER_NODE: Final = 2
BYTES_PER_NODE: Final = 2 * limits.KIB
"""To put so much of large values into a snapshot costs about as much as a small node."""


@dataclass(frozen=True, slots=True)
class CompactionSettings:
    """A snapshot is due after so many entries or bytes of log, whichever comes first.

    To take one costs as much as the tree is large. So that this stays a small share of what a
    write costs, the log may grow longer beside a large tree: to `entries_per_node` times as many
    entries as there are nodes, and to more bytes in the same measure. Large values allow more
    entries too, but no more bytes: a start holds all of those in memory.

    In quiet it is due earlier, so that the next start has little to apply: after
    `quiet_entries`, and no fewer than a `1 / QUIET_SHARE` of the nodes it would hold.
    """

    entries: int = limits.SNAPSHOT_EVERY_ENTRIES
    bytes: int = limits.SNAPSHOT_EVERY_BYTES
    entries_kept: int = limits.LOG_ENTRIES_KEPT_BEHIND
    retry_ms: Millis = 10_000
    quiet_entries: int = limits.SNAPSHOT_QUIET_ENTRIES
    entries_per_node: int = ENTRIES_PER_NODE


QUIET_SHARE: Final = 2
QUIET_MS: Final = 1_000
QUIET_ENTRIES_MAX: Final = 100
"""It is quiet when no more than this is applied in QUIET_MS."""


class Compaction:
    """Counts what has been logged since the last snapshot."""

    __slots__ = (
        "_bytes", "_bytes_before", "_bytes_past_mark", "_is_quiet", "_look_at", "_mark",
        "_mark_before", "_not_before", "_seen", "_settings", "asked", "failures", "full_at", "last",
        "last_bytes", "lost", "overtaken", "running",
    )  # fmt: skip

    def __init__(self, settings: CompactionSettings, last: Index) -> None:
        self._settings = settings
        self.asked = False
        """A snapshot is wanted, if there is anything that the latest one does not hold."""
        self._bytes = 0
        self._bytes_before = 0
        """Logged before the snapshot that is being written: they count again if it fails."""
        self._mark_before: Index = 0
        self._mark = last
        """Two snapshots with at least LOG_BYTES_KEPT_BEHIND between them."""
        self._bytes_past_mark = 0
        """Logged from there to the latest snapshot."""
        self._not_before: Millis = 0
        self._look_at: Millis = 0
        self._seen = last  # what was applied at the last look
        self._is_quiet = False
        self.last = last
        """Index of the latest snapshot."""
        self.last_bytes = 0
        """Of the latest one that this process has taken; 0 if room has been short since."""
        self.full_at = last + settings.entries
        """Where another is due at the earliest, if its bytes or quiet do not make it due before."""
        self.lost = False
        """The latest snapshot is damaged: another is due, be it of the same state."""
        self.running = False
        self.overtaken = False
        """The one being written is to be given up: it keeps a state that has made way."""
        self.failures = 0
        """How many could not be written."""

    @property
    def entries_kept(self) -> int:
        """How many entries stay behind, for followers a little late."""
        return self._settings.entries_kept

    @property
    def logged_bytes(self) -> int:
        """How many were appended to the log since the latest snapshot began."""
        return self._bytes

    def ask(self) -> None:
        """Have a snapshot started, if there is anything that the latest one does not hold.

        Not while one is being written: who still needs another when that is done asks again.
        """
        self.asked = not self.running

    def logged(self, size: int) -> None:
        """Take note of bytes appended to the log."""
        self._bytes += size

    def is_due(self, applied: Index, now: Millis, nodes: int) -> bool:
        """Tell whether a snapshot of the state at `applied`, with so many nodes, should start."""
        if now >= self._look_at:
            self._is_quiet = applied - self._seen <= QUIET_ENTRIES_MAX and self._look_at > 0
            self._seen, self._look_at = applied, now + QUIET_MS
        if self.running or now < self._not_before:
            return False
        if applied <= self.last or self.lost:
            return self.lost
        new = applied - self.last
        return (
            self.asked
            or self._is_full(new, nodes)
            or (
                self._is_quiet
                and new >= max(self._settings.quiet_entries, nodes // QUIET_SHARE)
                and applied - self._seen <= QUIET_ENTRIES_MAX  # not when much begins to happen
            )
        )

    def _is_full(self, new: Index, nodes: int) -> bool:
        settings = self._settings
        entries = max(settings.entries, nodes * settings.entries_per_node)
        by_bytes = self.last_bytes // BYTES_PER_NODE * settings.entries_per_node
        return (
            new >= max(entries, by_bytes)
            or self._bytes * settings.entries >= settings.bytes * entries
        )

    def started(self) -> None:
        """A snapshot is being written."""
        self.running = True
        self.asked = self.overtaken = False
        self._bytes_before, self._bytes = self._bytes, 0

    def overtake(self) -> None:
        """Another replica's snapshot, a later one, is about to be loaded."""
        self.overtaken = self.running

    def given_up(self) -> None:
        """Nothing is left of the one that was overtaken."""
        self.running = False

    def installed(self, index: Index) -> None:
        """Another replica's snapshot is in place. One of our own may still be being written."""
        self._reached(index)

    def taken(self, index: Index) -> Index:
        """The snapshot is durable; return the index up to which the log may be dropped.

        Long entries are kept only back to an earlier snapshot: 10,000 of them could be 10 GB.
        """
        self.running = False
        self._reached(index)
        self._bytes_past_mark += self._bytes_before
        if self._bytes_past_mark >= limits.LOG_BYTES_KEPT_BEHIND:
            self._mark_before, self._mark, self._bytes_past_mark = self._mark, index, 0
        return max(self._mark_before, index - self._settings.entries_kept)

    def _reached(self, index: Index) -> None:
        self.lost = False
        self.last = max(self.last, index)
        self.full_at = self.last + self._settings.entries

    def failed(self, now: Millis) -> None:
        """It could not be written; try again later, not at once."""
        self.running = False
        self._bytes += self._bytes_before
        self.failures += 1
        self._not_before = now + self._settings.retry_ms
