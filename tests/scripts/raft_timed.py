"""A cluster of RaftNodes in virtual time, where each sync and each message takes its while."""

from __future__ import annotations

import heapq
import itertools
import random
from collections.abc import Callable, Sequence
from functools import partial

from coordsvc.base.ids import Millis
from coordsvc.raft.node import Role
from tests.scripts.raft_cluster import Member, cluster_of


class TimedCluster:
    """As many voters as `syncs_ms` has times, and `dead` more, one of which has led until now.

    Syncs and messages take up to a quarter more or less than their time. A disk has one sync under
    way, which is for all that was handed over before it began.
    """

    def __init__(
        self, seed: int, syncs_ms: Sequence[Millis], *, dead: int = 1, way_ms: Millis = 1
    ) -> None:
        self._chance = random.Random(seed)
        names = [f"n{number + 1}" for number in range(len(syncs_ms) + dead)]
        self.cluster = cluster_of(*names, chance=self._chance)
        self._syncs_ms = dict(zip(names, syncs_ms, strict=False))
        self._way_ms = way_ms
        self._due: list[tuple[Millis, int, Callable[[], None]]] = []
        self._order = itertools.count()
        self._syncing: set[str] = set()
        self._arrivals: dict[tuple[str, str], Millis] = {}
        self.cluster.elect(names[-1])
        for name in names[len(syncs_ms) :]:
            self.cluster.crash(name)

    def lose_links(self) -> None:
        """Let the living see that their connections to the dead have closed."""
        for member, other in itertools.product(self.cluster.living(), self.cluster.members):
            if other not in self._syncs_ms:
                member.node.link_lost(other, self.cluster.now)

    def recovers_after_ms(self, most_ms: Millis) -> Millis | None:
        """Run until a new leader has committed an entry; None if none has in time."""
        cluster, began = self.cluster, self.cluster.now
        before = max(cluster.decided)
        while cluster.now - began <= most_ms:
            self._turn()
            if any(m.node.role is Role.LEADER and m.applied > before for m in cluster.living()):
                return cluster.now - began
            deadlines = [member.node.deadline() for member in cluster.living()]
            cluster.now = max(cluster.now, min(deadlines + [each[0] for each in self._due[:1]]))
            if self._due and self._due[0][0] <= cluster.now:
                heapq.heappop(self._due)[2]()
        return None

    def _turn(self) -> None:
        cluster = self.cluster
        for member in cluster.living():
            member.node.wake(cluster.now)
            cluster.take(member)
            if member.unsynced and member.name not in self._syncing:
                self._syncing.add(member.name)
                synced = partial(self._synced, member, len(member.unsynced))
                self._at(self._after(self._syncs_ms[member.name]), synced)
        for sender, receiver, message in cluster.network:
            way = sender, receiver
            self._arrivals[way] = max(self._arrivals.get(way, 0), self._after(self._way_ms))
            self._at(self._arrivals[way], partial(cluster.arrive, sender, receiver, message))
        cluster.network.clear()

    def _synced(self, member: Member, count: int) -> None:
        self._syncing.remove(member.name)
        member.sync(count)

    def _after(self, usual_ms: Millis) -> Millis:
        return self.cluster.now + round(usual_ms * self._chance.uniform(0.75, 1.25))

    def _at(self, when: Millis, what: Callable[[], None]) -> None:
        heapq.heappush(self._due, (when, next(self._order), what))
