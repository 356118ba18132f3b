"""Reads for which the state is not far enough: each waits for a revision, and only so long.

Hundreds of thousands may wait, for any revisions. Each step serves, gives up or looks at a share
of them; only when half have gone are the rest sorted anew. Those of the least revision go first,
and else in their order.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Container
from heapq import heapify, heappop, heappush
from typing import Final, TypeAlias

from coordsvc.base.ids import Index, Millis
from coordsvc.replica.ports import Client

READS_PER_TURN_MAX: Final = 2_048  # some 5 ms; one write, or a new leader, may set a million free
GREETINGS_PER_TURN_MAX: Final = 64  # each lets in a client, and all it has sent behind that
JOINED_MAX: Final = 64  # single reads in one group; a share is exceeded by less than that
GIVEN_UP_AT_ONCE_MAX: Final = 4_096  # and as many as have come since, or they could pile up

Waiting: TypeAlias = tuple[Client, int, object]
"""Who asked, the serial, and what the conversation will be given to serve."""
Group: TypeAlias = tuple[Index, int, Millis, list[Waiting]]
"""The revision for which reads wait, their place in line, when they are given up, and the reads.

It stands in two orders. Taken out of one, it stays in the other for a while, without reads."""


class ReadsBehind:
    """Groups that are confirmed at an index not yet applied, and reads that ask for a revision."""

    __slots__ = ("_by_age", "_is_at_it", "_places", "_places_before", "by_revision")

    def __init__(self) -> None:
        self.by_revision: list[Group] = []
        """A heap, and always the same list."""
        self._by_age: deque[Group] = deque()
        self._places = self._places_before = 0
        self._is_at_it = False
        """Whether `serve` has left ripe ones to the next turn: they are soon gone anyway."""

    def add(self, index: Index, give_up: Millis, reads: list[Waiting]) -> None:
        """Keep `reads` until the state reaches `index`; who comes later is given up no sooner."""
        if len(reads) > READS_PER_TURN_MAX:  # all steps stop only between groups
            for at in range(0, len(reads), READS_PER_TURN_MAX):
                self.add(index, give_up, reads[at : at + READS_PER_TURN_MAX])
            return
        self._places += 1
        group = (index, self._places, give_up, reads)
        heappush(self.by_revision, group)
        self._by_age.append(group)

    def add_one(self, index: Index, give_up: Millis, read: Waiting) -> None:
        """As `add`. A pipeline makes one group: to sort its reads takes longer than to answer."""
        if self._by_age:
            last_index, _, last_give_up, reads = self._by_age[-1]
            if (last_index, last_give_up) == (index, give_up) and 0 < len(reads) < JOINED_MAX:
                self._places += 1
                reads.append(read)
                return
        self.add(index, give_up, [read])

    def serve(self, applied: Index) -> None:
        """Serve what the state is new enough for; what is beyond a turn's share stays ripe."""
        heap = self.by_revision
        kept: list[Group] = []
        room, greetings = READS_PER_TURN_MAX, GREETINGS_PER_TURN_MAX
        while heap and room > 0 and heap[0][0] <= applied:
            group = heappop(heap)
            reads = group[3]
            if not reads:
                room -= 1
            later: list[Waiting] = []
            for client, serial, read in reads:
                if serial == 0 and not client.session:  # a greeting
                    greetings -= 1
                    if greetings < 0:
                        later.append((client, serial, read))
                        continue
                room -= 1
                client.serve(read)
            reads[:] = later
            if later:
                kept.append(group)
        self._is_at_it = room <= 0 and bool(heap) and heap[0][0] <= applied
        for group in kept:
            heappush(heap, group)

    def give_up(self, now: Millis) -> list[Waiting]:
        """Return, and forget, reads whose revision did not come in time; call it regularly."""
        by_age = self._by_age
        over: list[Waiting] = []
        most = GIVEN_UP_AT_ONCE_MAX + self._places - self._places_before
        self._places_before = self._places
        while by_age and len(over) < most:
            _, _, give_up, reads = by_age[0]
            if reads and give_up > now:
                break
            by_age.popleft()
            over += reads
            reads.clear()
        if len(self.by_revision) > 2 * len(by_age):  # their revisions may never come
            self.by_revision[:] = [group for group in by_age if group[3]]
            heapify(self.by_revision)
            self._is_at_it = False  # if the ripe ones are gone, `serve` does not come to say so
        return over

    def forget(self, gone: Container[Client]) -> None:
        """Drop the reads of these clients from among the latest; to answer them does no harm."""
        if self._is_at_it:
            return
        room = READS_PER_TURN_MAX
        for _, _, _, reads in reversed(self._by_age):
            room -= len(reads) or 1
            if room < 0:
                return
            if reads:
                reads[:] = [read for read in reads if read[0] not in gone]
