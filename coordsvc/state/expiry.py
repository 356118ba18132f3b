"""Expiry: what falls due at a given cluster time."""

from __future__ import annotations

from collections.abc import Container
from heapq import heapify, heappop, heappush, heapreplace
from typing import Final

from coordsvc.base import limits
from coordsvc.base.ids import Millis
from coordsvc.base.paths import parent_of
from coordsvc.base.vocabulary import ops
from coordsvc.state.events import Event
from coordsvc.state.tree import Tree
from coordsvc.state.znode import STAT_KIND

_SLACK = 64
"""Stale heap entries that are not worth a clean-up."""
_MORTAL = (ops.CONTAINER, ops.TTL)
EVER: Final[Millis] = 2**61
"""After every due time."""
_DIGITS: Final = 16


def _entry(due_ms: Millis, path: str) -> str:
    """Return a text that sorts by time, then path.

    Tuples that replace one another pile up for the garbage collector: 150 ms for a million.
    """
    return format(due_ms, "016x") + path


class Deadlines:
    """When something is due, by path. Setting again and dropping cost one assignment each.

    `due_at` is the truth. The heap has one entry for each path that may be due, with a time that
    is not after the true one; it is corrected, or dropped, when it surfaces. A lock's node is due
    anew at each release: nearly all of that is forgotten before anybody asks.
    """

    __slots__ = ("_queued", "added", "due_at", "heap")

    def __init__(self) -> None:
        self.due_at: dict[str, Millis] = {}
        self.heap: list[str] = []
        self.added = 0
        """How many entries the heap has ever been given. Not of the state."""
        self._queued: dict[str, Millis] = {}
        """The time in the heap, by path; an entry with another one is stale."""

    def set(self, path: str, due_ms: Millis) -> None:
        """Make `path` due at `due_ms`, whatever it was before."""
        self.due_at[path] = due_ms
        queued_ms = self._queued.get(path)
        if queued_ms is None or queued_ms > due_ms:
            self._queued[path] = due_ms
            heappush(self.heap, _entry(due_ms, path))
            self.added += 1
            if len(self.heap) > 2 * len(self.due_at) + _SLACK:
                self.due_at = self.due_at.copy()  # without the places of all that have gone
                self._queued = self.due_at.copy()
                self.heap = [_entry(due, key) for key, due in self.due_at.items()]
                heapify(self.heap)

    def drop(self, path: str) -> None:
        """Make `path` due never."""
        self.due_at.pop(path, None)

    def next_due_ms(self, until_ms: Millis = EVER) -> Millis | None:
        """Return when the first path is due; None: nothing is until `until_ms`.

        Entries up to there are corrected. Who asks as time passes has few to correct each time.
        """
        heap, due_at, queued = self.heap, self.due_at, self._queued
        while heap:
            due_ms, path = int(heap[0][:_DIGITS], 16), heap[0][_DIGITS:]
            if due_ms > until_ms:
                break
            true_ms = due_at.get(path)
            if true_ms == due_ms:
                return due_ms
            if queued.get(path) != due_ms:
                heappop(heap)
            elif true_ms is None:
                heappop(heap)
                del queued[path]
            else:
                heapreplace(heap, _entry(true_ms, path))
                queued[path] = true_ms
        return None

    def take_due(self, time_ms: Millis, count_max: int) -> list[str]:
        """Drop and return the paths due at `time_ms`, by due time and path, up to a bound."""
        taken: list[str] = []
        while len(taken) < count_max and self.next_due_ms(time_ms) is not None:
            path = heappop(self.heap)[_DIGITS:]
            del self.due_at[path]
            self._queued.pop(path, None)
            taken.append(path)
        return taken


class Expiry:
    """Which nodes will go by themselves, and when.

    A TTL node goes when it has no children and its data is older than its TTL. A container goes
    some time after its last child went or its lock was last used; one that never had a child nor
    a lock stays. A node with a live lock stays.
    """

    def __init__(self) -> None:
        self.ttls = Deadlines()  # follows from the nodes
        self.containers = Deadlines()  # part of the snapshot: nodes do not say since when empty

    def take_due(self, time_ms: Millis, count_max: int) -> list[str]:
        """Return the paths of nodes that must go now. They are childless and not locked."""
        taken = self.ttls.take_due(time_ms, count_max)
        return taken + self.containers.take_due(time_ms, count_max - len(taken))

    def follow(self, event: Event, tree: Tree, locks: Container[str], time_ms: Millis) -> None:
        """Take note that `event` has happened."""
        if event.kind == ops.DELETED:
            self.keep(event.path)
        elif event.stat[STAT_KIND] == ops.TTL:
            self.reconsider(event.path, tree, locks, time_ms)
        if event.kind != ops.CHANGED:
            parent_path = parent_of(event.path)
            parent = tree.nodes.get(parent_path)
            if parent is not None and parent.kind in _MORTAL:
                self.reconsider(parent_path, tree, locks, time_ms)

    def reconsider(
        self,
        path: str,
        tree: Tree,
        locks: Container[str],
        time_ms: Millis,
        *,
        lock_used: bool = False,
    ) -> None:
        """Decide anew whether and when the node at `path` goes by itself."""
        node = tree.nodes.get(path)
        if node is None or node.children or path in locks:
            self.keep(path)
        elif node.kind == ops.TTL:
            self.ttls.set(path, node.mtime + node.ttl_ms)
        elif node.kind == ops.CONTAINER and (
            lock_used or (node.creates and path not in self.containers.due_at)
        ):
            self.containers.set(path, time_ms + limits.CONTAINER_IDLE_MS)

    def keep(self, path: str) -> None:
        """Let the node at `path` not go by itself, whether there is one or not."""
        self.ttls.drop(path)
        self.containers.drop(path)

    def rebuild(self, tree: Tree, locks: Container[str]) -> None:
        """Compute what follows from the nodes, after a restore."""
        for path, node in tree.nodes.items():
            if node.kind == ops.TTL:
                self.reconsider(path, tree, locks, 0)
