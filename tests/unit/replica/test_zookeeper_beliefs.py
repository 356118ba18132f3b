"""Nobody believes in a ZooKeeper session that has ended, whatever links and servers do.

Clients behave as kazoo does: silent for a third of the timeout they ping, and without an answer for
another third they take the connection for lost. The servers are real, in memory; chance is seeded.
"""

import random

import pytest

from coordsvc.protocols.zookeeper import numbers, records
from tests.unit.replica.callers import Door
from tests.unit.replica.conftest import Cluster

STEP_MS = 10


class Believer:
    """A client that keeps a session, at any server."""

    def __init__(self, cluster, chance, timeout_ms):
        self.cluster, self.chance, self.timeout_ms = cluster, chance, timeout_ms
        self.session, self.password, self.opened = 0, bytes(16), 0
        self.at, self.caller, self.believes = "", None, False
        self.act_at = 0
        self.waits = False

    def step(self):
        now = self.cluster.now
        if self.caller is None:
            if now >= self.act_at:
                self.dial()
            return
        frames = self.caller.frames()
        if frames and not self.believes:
            self.welcomed(records.read_connect_response(frames[0]))
        if frames:
            self.waits = False
            self.wait()
        if self.caller.talk.closed or (now >= self.act_at and self.waits):
            self.hang_up()
        elif now >= self.act_at:
            self.caller.send(numbers.PING)
            self.waits = True
            self.wait()

    def wait(self):
        jitter_ms = self.chance.randint(0, self.timeout_ms // 10)
        self.act_at = self.cluster.now + self.timeout_ms // 3 - jitter_ms

    def dial(self):
        self.at = self.chance.choice([member.name for member in self.cluster.up()])
        door = Door(self.cluster, self.at)
        door.hall.session_timeout_ms_min = 1_000
        self.caller = door.dial()
        self.caller.greet(self.session, self.password, timeout_ms=self.timeout_ms)
        self.waits = True
        self.wait()

    def welcomed(self, response):
        if response.session != self.session:
            self.opened = self.cluster[self.at].applied
        self.session, self.password = response.session, response.password or bytes(16)
        self.believes = response.session != 0

    def hang_up(self):
        if not self.caller.talk.closed:
            self.caller.talk.lost()
        self.caller, self.believes = None, False
        self.act_at = self.cluster.now + self.chance.choice([10, 100, 300])


class Trouble:
    """Links that go silent one way, break, and stand again; servers that end."""

    def __init__(self, cluster, chance, clients):
        self.cluster, self.chance, self.clients = cluster, chance, clients
        self.due = cluster.now + 3_000
        self.mend = None

    def step(self):
        if self.cluster.now < self.due:
            return
        if self.mend is not None:
            self.mend()
            self.mend = None
            self.due += self.chance.choice([50, 300, 300, 3_000])
            return
        self.due += self.chance.choice([300, 600, 900])
        leaders = [member.name for member in self.cluster.up() if member.replica.leading]
        one = self.chance.choice(self.clients).at
        other = self.chance.choice(leaders or sorted(self.cluster.members))
        if one == other or self.chance.random() < 0.05:
            self.stop(other)
        else:
            self.silence(one, other)

    def silence(self, one, other):
        self.cluster.hold(one, other)

        def mend():
            self.cluster.cut(one, other)  # with all that was on its way
            self.cluster.release(one, other)
            self.cluster.heal(one, other)

        self.mend = mend

    def stop(self, name):
        for client in self.clients:
            if client.at == name and client.caller is not None:
                client.hang_up()
        self.cluster.stop(name)
        self.mend = lambda: self.cluster.start(name)


@pytest.mark.parametrize(
    "seed", [0, *(pytest.param(seed, marks=pytest.mark.slow) for seed in (1, 2, 3))]
)
def test_nobody_believes_in_a_session_that_has_ended(seed):
    chance = random.Random(seed)
    cluster = Cluster(seed=seed)
    clients = [Believer(cluster, chance, timeout_ms) for timeout_ms in (2_000, 4_000, 4_000)]
    trouble = Trouble(cluster, chance, clients)
    until = cluster.now + 60_000
    while cluster.now < until:
        cluster.advance(STEP_MS)
        trouble.step()
        for client in clients:
            client.step()
            for member in cluster.up() if client.believes else ():
                replica = member.replica
                is_there = client.session in replica.machine.sessions.by_id
                assert is_there or replica.applied <= client.opened, cluster.now


def test_nor_at_a_follower_whose_disk_hangs():
    cluster = Cluster()
    at = cluster.followers[0]
    client = Believer(cluster, random.Random(1), 4_000)
    client.chance.choice = lambda among: at if at in among else among[0]
    writer = cluster.client(cluster.leader, 60_000)

    def go_on(ms):
        for _ in range(ms // STEP_MS):
            writer.put("/x")
            cluster.advance(STEP_MS)
            client.step()

    go_on(3_000)
    first = client.caller
    assert client.believes
    cluster.members[at].slow_disk = True
    go_on(2_000)
    assert client.caller is first, "while entries come it is of use"
    go_on(3_500)
    assert cluster[at].applied < cluster[cluster.leader].applied
    assert not client.believes
