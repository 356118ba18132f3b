"""A real client's conversation with that of a member of a real cluster, without a network."""

import pytest

from coordsvc.protocols.native.conversation import NativeConversation
from coordsvc.protocols.native.hall import Hall
from coordsvc.replica.health.checkpoints import CHECKPOINT_EVERY
from coordsvc.replica.messages import Versions
from coordsvc.state.pages import Pages
from coordsvc_client.conversation import Conversation
from coordsvc_client.watching import RESYNC, Watch
from coordsvc_client.wire import codes, ops
from tests.unit.replica.conftest import Cluster


class Wire:
    """A client, connected to one member."""

    def __init__(self, cluster, client, at, *, is_crowded=False):
        self.cluster, self.client = cluster, client
        self.hall = Hall(cluster[at], Pages(), [], lambda name: f"{name}:1", "one", 1_000, 60_000)
        self.hall.crowd.room *= not is_crowded
        self.talk = NativeConversation(self.hall, "10.0.0.1:9")
        client.begin(cluster.now)
        self.run()

    def run(self):
        """Carry bytes to and fro until nobody has more to say."""
        for _ in range(6):
            data = self.client.data_to_send(self.cluster.now)
            if data:
                self.talk.receive_data(data, self.cluster.now)
            self.cluster.settle()
            back = self.talk.data_to_send()
            self.hall.dirty.clear()
            self.hall.told.clear()
            self.talk.told = False
            if back:
                self.client.receive_data(back, self.cluster.now)

    def cut(self):
        self.client.end(self.cluster.now)
        self.talk.lost()


class Watcher(Conversation):
    """A client that watches one path, and what it was told."""

    def __init__(self, path="/x", *, with_session=False):
        super().__init__(
            make_password=lambda: b"password", timeout_ms=10_000, with_session=with_session
        )
        self.told = []
        self.watch = Watch(
            path,
            mode=ops.WATCH_NODE,
            since=0,
            with_data=True,
            deliver=lambda kind, path, revision, stat, data: self.told.append((kind, data)),
            fail=lambda code, text: self.told.append((code, text)),
        )
        self.watch.on_start = lambda: self.told.append("started")
        self.watches.add(self.watch)


@pytest.fixture
def behind():
    """Return a cluster with a member that has just started, without the others, and a writer."""
    cluster = Cluster()
    writer = cluster.client(cluster.leader)
    writer.put("/x", b"long ago")
    cluster.settle()
    cluster.advance(300)
    late = cluster.followers[0]
    cluster.stop(late)
    cluster.members[late].boot()
    cluster.down.discard(late)
    assert cluster[late].applied == 0
    return cluster, writer, late


def test_a_watch_that_began_at_a_member_that_knew_nothing_misses_nothing(behind):
    cluster, writer, late = behind
    watcher = Watcher()
    wire = Wire(cluster, watcher, late)
    stood = watcher.told == ["started"]
    writer.put("/x", b"new")
    cluster.settle()
    cluster.advance(1_500)
    wire.run()
    wire.cut()  # no leader was found there
    wire = Wire(cluster, watcher, cluster.leader)
    writer.put("/x", b"newer")
    cluster.settle()
    wire.run()
    events = [each for each in watcher.told if each != "started"]
    assert events[-1] == (ops.CHANGED, b"newer")
    assert not stood or (ops.CHANGED, b"new") in events or events[0][0] == RESYNC


def test_a_watch_from_now_on_hears_nothing_of_long_ago(behind):
    cluster, writer, late = behind
    watcher = Watcher()
    wire = Wire(cluster, watcher, late)
    cluster.rejoin(late)
    cluster.advance(500)
    wire.run()
    assert watcher.told == ["started"]
    writer.put("/x", b"now")
    cluster.settle()
    wire.run()
    assert watcher.told == ["started", (ops.CHANGED, b"now")]


def served_by_another_cluster(*, with_session):
    """Return a watcher that was served by a cluster of the same name, which began later."""
    other = Cluster(start=False)
    for member in other.up():
        member.wall_skew_ms = 60_000
    other.elect()
    watcher = Watcher(with_session=with_session)
    Wire(other, watcher, other.leader).cut()
    assert watcher.told == ["started"]
    return watcher


@pytest.mark.parametrize("with_session", [False, True])
@pytest.mark.parametrize("has_just_started", [False, True])
def test_another_cluster_of_the_same_name_takes_no_client_in(
    behind, with_session, has_just_started
):
    cluster, _, late = behind
    watcher = served_by_another_cluster(with_session=with_session)
    session = watcher.session
    wire = Wire(cluster, watcher, late if has_just_started else cluster.leader)
    cluster.rejoin(late)
    cluster.advance(500)
    wire.run()
    assert watcher.farewell.code == codes.BAD_ARGUMENTS
    assert "is called one too" in watcher.farewell.text
    assert (watcher.session, watcher.told) == (session, ["started"])


@pytest.mark.parametrize("with_session", [False, True])
def test_a_member_that_has_just_started_takes_the_clients_of_its_cluster_in(behind, with_session):
    cluster, _, late = behind
    watcher = Watcher(with_session=with_session)
    Wire(cluster, watcher, cluster.leader).cut()
    wire = Wire(cluster, watcher, late)
    cluster.rejoin(late)
    cluster.advance(500)
    wire.run()
    assert (watcher.welcomed, watcher.farewell) == (True, None)


def test_a_client_that_stays_through_the_upgrade_is_told_the_id():
    cluster = Cluster(start=False)
    for member in cluster.up():
        member.replica.health.upgrade.ours = Versions(1, 11)
    cluster.elect()
    watcher = Watcher()
    wire = Wire(cluster, watcher, cluster.followers[0])
    assert (watcher.welcomed, watcher.cluster.id) == (True, 0)
    cluster[cluster.leader].health.upgrade.ours = Versions(1, 12)
    cluster.advance(300)
    wire.run()
    assert watcher.cluster.id == cluster[cluster.leader].machine.cluster_id > 0


def test_a_watcher_of_a_wrong_state_is_told_to_read_again():
    cluster = Cluster()
    leader, victim = cluster.leader, cluster.followers[0]
    writer = cluster.client(leader)
    writer.put("/x", b"old")
    cluster.settle()
    cluster.advance(300)
    watcher = Watcher(with_session=True)
    wire = Wire(cluster, watcher, victim)
    assert watcher.told == ["started"]
    nodes = cluster[victim].machine.tree.nodes
    nodes["/y"] = nodes["/x"]  # a bit flips in its memory
    del nodes["/x"]
    writer.do(ops.SET, "/x", b"missed", -1, [])
    while watcher.farewell is None:  # until members compare their states
        for number in range(CHECKPOINT_EVERY // 20):
            writer.put(f"/{number % 7}", b"x")
        cluster.settle()
        cluster.advance(300)
        watcher.wake(cluster.now)
        wire.run()
    wire.cut()
    Wire(cluster, watcher, leader)
    assert (RESYNC, None) in watcher.told or (ops.CHANGED, b"missed") in watcher.told


def test_a_watch_that_is_ended_before_it_stood_leaves_nothing():
    cluster = Cluster()
    at = cluster.followers[0]
    watcher = Watcher()
    wire = Wire(cluster, watcher, at)
    assert len(cluster[at].watches) == 1
    watcher.watches.remove(watcher.watch)
    wire.run()
    assert len(cluster[at].watches) == 0
    watcher.revision = cluster[at].applied + 1  # it has seen more elsewhere: the watch must wait
    watcher.watches.add(watcher.watch)
    wire.run()
    watcher.watches.remove(watcher.watch)
    wire.run()
    cluster.client(cluster.leader).put("/a")
    cluster.settle()
    cluster.advance(300)
    wire.run()
    assert len(cluster[at].watches) == 0


@pytest.mark.parametrize("is_crowded", [False, True])
@pytest.mark.parametrize("consistency", [ops.LINEARIZABLE, ops.SEQUENTIAL])
def test_what_is_asked_again_does_not_pass_what_a_watch_has_missed(consistency, is_crowded):
    cluster = Cluster()
    writer, watcher = cluster.client(cluster.leader), Watcher(with_session=True)
    Wire(cluster, watcher, cluster.leader).cut()
    watcher.requests.read(
        ops.GET, ("/x",), lambda *_: watcher.told.append("read"), consistency=consistency
    )
    writer.put("/x", b"missed")
    cluster.settle()
    wire = Wire(cluster, watcher, cluster.leader, is_crowded=is_crowded)
    wire.hall.crowd.go_on(wire.hall.replica.now)
    wire.run()
    assert watcher.told == ["started", "started", (ops.CREATED, b"missed"), "read"]
