"""Long lives of a follower's log with its snapshots: each start finds what was there."""

import random

import pytest

from coordsvc.raft.messages import NOOP, Membership, SnapshotMeta
from coordsvc.replica.codec import EntryEncoder
from coordsvc.replica.recover import recover
from coordsvc.replica.snapshots.vault import Vault
from coordsvc.state.machine import StateMachine
from coordsvc.storage.snapshots import SnapshotStore
from coordsvc.storage.wal import WriteAheadLog
from tests.sim.disk import SimFiles

MEMBERS = Membership(("a", "b", "c"))


class Life:
    """Does by chance what leaders make a follower do, and keeps in a dict what it should hold."""

    def __init__(self, seed):
        self.chance = random.Random(seed)
        self.log, self.snapshots = SimFiles(self.chance), SimFiles(self.chance)
        self.segment_bytes = self.chance.choice((1_024, 2_048, 8_192))
        self.entries = {}
        """Behind the latest snapshot."""
        self.snapshot, self.commit, self.last, self.term = 0, 0, 0, 1
        self.restart()

    def restart(self):
        """Also after a crash everything is there: each step ends with a sync."""
        self.log.crash()
        self.snapshots.crash()
        size = self.segment_bytes
        self.wal = WriteAheadLog.open(self.log, segment_bytes=size, first_segment_bytes=size)
        found = recover(self.wal, Vault(SnapshotStore.open(self.snapshots)), MEMBERS).raft
        assert found.snapshot.index == self.snapshot
        assert dict(enumerate(found.entries, self.snapshot + 1)) == self.entries
        assert self.wal.last_index == self.last

    def append(self):
        """New entries; those of a new leader may replace some that were not decided."""
        first = max(self.commit, self.last - self.chance.choice((0, 0, 0, 3, 8))) + 1
        self.term += first <= self.last
        run = [
            (self.term, NOOP, 0, bytes(self.chance.randint(0, 120)))
            for _ in range(self.chance.randint(1, 4))
        ]
        for index in range(first, self.last + 1):
            del self.entries[index]
        self.entries.update(enumerate(run, first))
        self.last = first + len(run) - 1
        self.wal.append(first, self.last, EntryEncoder().encode(run))
        self.wal.sync()

    def decide(self):
        self.commit = self.chance.randint(self.commit, self.last)

    def take_snapshot(self):
        if self.commit > self.snapshot:
            self.write_snapshot(self.commit, self.entries[self.commit][0])
            self.wal.drop_before(max(1, self.commit + 1 - self.chance.choice((0, 3, 10))))
            self.wal.remove_dropped()

    def install_snapshot(self):
        """Of a new leader, whose entries are others; a crash may come before the log is emptied."""
        self.term += 1
        self.commit = self.chance.randint(self.commit + 1, self.last + 10)
        self.write_snapshot(self.commit, self.term)
        self.last, self.entries = self.commit, {}
        if self.chance.random() < 0.5:
            self.wal.reset(self.commit)
        else:
            self.restart()

    def write_snapshot(self, index, term):
        machine = StateMachine()
        machine.skip(index, 0)
        vault = Vault(SnapshotStore.open(self.snapshots))
        writer = vault.begin(SnapshotMeta(index, term, MEMBERS))
        writer.write(b"".join(iter(machine.capture().next_chunk, None)))
        writer.commit()
        self.snapshot = index
        self.entries = {at: entry for at, entry in self.entries.items() if at > index}


@pytest.mark.parametrize("seed", range(60))
def test_a_start_finds_what_the_life_before_left(seed):
    life = Life(seed)
    steps = (life.append, life.decide, life.take_snapshot, life.restart, life.install_snapshot)
    for step in life.chance.choices(steps, weights=(50, 20, 15, 8, 2), k=150):
        step()
    life.restart()
