"""Checkpoints: digests of the state, noted on the way, and whether members have the same."""

from __future__ import annotations

from collections import Counter
from typing import Final

from coordsvc.base.ids import Index, NodeId
from coordsvc.state.machine import StateMachine

CHECKPOINT_EVERY = 1_024  # entries; not Final: the simulator makes it small
CHECKPOINTS_KEPT: Final = 256


class Checkpoints:
    """The digests at the latest multiples of CHECKPOINT_EVERY, and where they were asked for."""

    __slots__ = ("_digests", "_wanted", "latest")

    def __init__(self) -> None:
        self._digests: dict[Index, int] = {}
        self._wanted: Index = 0
        self.latest: Index = 0
        """The last of the multiples."""

    def want(self, index: Index, machine: StateMachine) -> None:
        """Have the digest at `index` noted, unless `machine` is past it. The last wish counts."""
        self._wanted = index
        if machine.revision == index:
            self.add(index, machine.digest)

    def next_after(self, index: Index) -> Index:
        """Return where the next digest is to be noted."""
        regular = index - index % CHECKPOINT_EVERY + CHECKPOINT_EVERY
        return self._wanted if index < self._wanted < regular else regular

    def add(self, index: Index, digest: int) -> None:
        """Note the digest of the state at `index`, which is below no earlier one."""
        self._digests[index] = digest
        if index % CHECKPOINT_EVERY == 0:
            self.latest = index
        if len(self._digests) > CHECKPOINTS_KEPT:
            del self._digests[next(iter(self._digests))]

    def digest_at(self, index: Index) -> int:
        """Return the digest at `index`; 0 if it is not known."""
        return self._digests.get(index, 0)

    def clear(self) -> None:
        """Forget all of them: they were of another state."""
        self._digests.clear()
        self.latest = 0


class Comparison:
    """The digests that members have told of for one checkpoint."""

    __slots__ = ("answered", "digests", "index", "told")

    def __init__(self, index: Index) -> None:
        self.index = index
        self.digests: dict[NodeId, int] = {}
        self.answered: dict[NodeId, None] = {}
        """Who has answered, be it that it knows none."""
        self.told: dict[NodeId, None] = {}
        """Who has been told already that it differs."""

    def agreed(self, voters: tuple[NodeId, ...]) -> int:
        """Return the digest that a majority of `voters` has; 0 if there is none (yet)."""
        votes = Counter(self.digests[voter] for voter in voters if voter in self.digests)
        return next((digest for digest, n in votes.items() if 2 * n > len(voters)), 0)
