"""Sessions of ZooKeeper clients that move from server to server, in a cluster of three."""

import pytest

from coordsvc.protocols.zookeeper import conversation, numbers, records
from coordsvc.replica.messages import ReadIndexRequest
from coordsvc.replica.turning import HOUSEKEEPING_MS
from tests.unit.replica.callers import Door


@pytest.fixture
def doors(cluster):
    return {name: Door(cluster, name) for name in cluster.members}


@pytest.fixture
def begun(monkeypatch):
    wishes = []

    def begin(_hall, wish, _asker):
        wishes.append(wish)
        wish.later.decide()

    monkeypatch.setattr(conversation, "begin", begin)
    return wishes


def everywhere(cluster, path):
    return [path in cluster[name].machine.tree.nodes for name in cluster.members]


def test_a_session_moves_with_its_ephemerals_and_the_old_connection_can_write_no_more(
    cluster, doors
):
    one, two = cluster.followers
    old = doors[one].dial()
    old.greet()
    cluster.settle()
    session, password = old.welcome()
    old.create("/e", numbers.EPHEMERAL)
    cluster.settle()
    assert old.errors() == [0]

    new = doors[two].dial()
    new.greet(session, password)
    cluster.settle()
    assert new.welcome() == (session, password)
    assert old.talk.closed, "else whose greeting came late would go on in a session it has lost"
    old.create("/late")
    cluster.settle()
    assert old.errors() == []
    assert everywhere(cluster, "/late") == [False] * 3
    new.create("/on")
    new.create("/e/child")
    cluster.settle()
    assert new.errors() == [0, numbers.NO_CHILDREN_FOR_EPHEMERALS]
    cluster.advance(HOUSEKEEPING_MS)  # nobody is connected to the third
    assert everywhere(cluster, "/on") == [True] * 3


def test_a_write_that_was_on_its_way_when_the_session_moved_is_applied_before_or_never(
    cluster, doors
):
    one, two = cluster.followers
    leader = cluster.leader
    old = doors[one].dial()
    old.greet()
    cluster.settle()
    session, password = old.welcome()
    cluster.hold(one, leader)
    old.create("/slow")
    for member in cluster.up():
        member.turn()
    new = doors[two].dial()
    new.greet(session, password)
    cluster.advance(20)  # the leader asks everybody, as `one` does not confirm that it leads
    assert new.welcome() == (session, password)
    cluster.release(one, leader)
    cluster.settle()
    assert everywhere(cluster, "/slow") == [False] * 3
    assert old.talk.closed
    assert old.errors() == []
    new.create("/mine")
    cluster.settle()
    assert new.errors() == [0]


def test_a_change_of_leader_costs_no_session_and_copies_of_an_attachment_do_no_harm(cluster, doors):
    one, two = cluster.followers
    leader = cluster.leader
    caller = doors[one].dial()
    caller.greet()
    cluster.settle()
    session, password = caller.welcome()
    again = doors[two].dial()
    again.greet(session, password)
    cluster.settle()
    assert again.welcome() == (session, password)
    again.create("/before")
    for member in cluster.up():
        member.turn()  # on its way to a leader that is no more
    cluster.stop(leader)
    cluster.elect()
    assert again.errors() == [0]
    again.create("/after")
    cluster.settle()
    assert again.errors() == [0]
    assert session in cluster[cluster.leader].machine.sessions.by_id


def test_a_client_that_pings_any_server_is_never_expired_by_a_new_leader(cluster, doors):
    at = cluster.followers[0]
    caller = doors[at].dial()
    caller.greet()
    cluster.settle()
    session, _ = caller.welcome()
    for _ in range(3):
        for _ in range(6):
            cluster.advance(1_000)
            caller.send(numbers.PING)
        leader = cluster.leader
        if leader != at:
            cluster.stop(leader)
            cluster.elect()
            cluster.start(leader)
            cluster.settle()
    assert not caller.talk.closed
    assert session in cluster[at].machine.sessions.by_id


@pytest.mark.parametrize("early_ms", [10, 200, 600])
def test_a_ping_at_a_busy_follower_counts_until_the_last_moment(cluster, doors, early_ms):
    leader, at = cluster.leader, cluster.followers[0]
    busy, caller = doors[at].dial(), doors[at].dial()
    busy.greet()
    caller.greet(timeout_ms=4_000)
    cluster.settle()
    session, _ = caller.welcome()
    for _ in range(10):
        for _ in range((4_000 - early_ms) // 10):
            busy.send(numbers.PING)
            cluster.advance(10)
        caller.send(numbers.PING)
        cluster.settle()
    assert session in cluster[leader].machine.sessions.by_id
    asked = sum(isinstance(message, ReadIndexRequest) for *_, message in cluster.sent)
    assert asked < 200, "those of the busy one are still told of together"


def test_a_sync_behind_a_partition_is_not_answered_from_an_old_state(cluster, doors):
    at = cluster.followers[0]
    caller = doors[at].dial()
    caller.greet()
    cluster.settle()
    caller.welcome()
    cluster.isolate(at)
    caller.send(numbers.SYNC, b"\0\0\0\1/")
    caller.send(numbers.EXISTS, records.pack_path_watch("/", False))
    cluster.settle()
    assert caller.errors() == []
    cluster.rejoin(at)
    cluster.advance(3_000)
    assert caller.errors() in ([0, 0], []), "answered when it is true, or sent elsewhere"


@pytest.mark.parametrize("role", ["leader", "follower"])
def test_a_session_that_is_shown_in_time_does_not_lapse_behind_its_welcome(cluster, doors, role):
    leader, follower = cluster.leader, cluster.followers[0]
    old = doors[follower].dial()
    old.greet()
    cluster.settle()
    session, password = old.welcome()
    old.talk.lost()
    cluster.advance(cluster[leader].liveness.remaining_ms(session, cluster.now) - 30)
    for member in cluster.up():
        member.slow_disk = True
    new = doors[leader if role == "leader" else follower].dial()
    new.greet(session, password)
    cluster.advance(200)
    for member in cluster.up():
        member.slow_disk = False
    cluster.settle()
    assert new.welcome() == (session, password)
    assert not new.talk.closed
    assert session in cluster[leader].machine.sessions.by_id


@pytest.mark.parametrize("timeout_ms", [1_000, 2_000, 4_000, 10_000])
@pytest.mark.parametrize("hears", [True, False])
def test_a_client_is_sent_away_before_a_leader_that_cannot_hear_of_it_ends_its_session(
    cluster, timeout_ms, hears
):
    """Also at a follower that goes on hearing the leader: only what it says itself gets lost."""
    leader, at = cluster.leader, cluster.followers[0]
    door = Door(cluster, at)
    door.hall.session_timeout_ms_min = 1_000
    caller = door.dial()
    caller.greet(timeout_ms=timeout_ms)
    cluster.settle()
    session, _ = caller.welcome()
    for _ in range(3):
        cluster.advance(timeout_ms // 3)
        caller.send(numbers.PING)
        assert caller.errors() == [0]
    cluster.advance(timeout_ms // 3 - 1)
    for other in cluster.members.keys() - {at}:
        cluster.hold(at, other)
        if not hears:
            cluster.hold(other, at)
    while not caller.talk.closed:
        caller.send(numbers.PING)
        assert caller.errors() == [0]
        for _ in range(timeout_ms // 30):
            cluster.advance(10)
            assert caller.talk.closed or session in cluster[leader].machine.sessions.by_id


def test_a_client_that_pings_a_follower_is_not_sent_away_for_an_answer_that_got_lost(
    cluster, doors
):
    leader, at = cluster.leader, cluster.followers[0]
    caller = doors[at].dial()
    caller.greet(timeout_ms=4_000)
    cluster.settle()
    caller.welcome()
    caller.send(numbers.PING)
    cluster.hold(leader, at)
    cluster.advance(300)
    cluster.queues[leader, at].clear()
    cluster.release(leader, at)
    for _ in range(10):
        cluster.advance(1_300)
        assert not caller.talk.closed
        caller.send(numbers.PING)


@pytest.mark.parametrize("timeout_ms", [1_000, 4_000, 10_000])
def test_a_sign_of_life_that_got_lost_beside_a_write_is_not_taken_for_heard(cluster, timeout_ms):
    leader, at = cluster.leader, cluster.followers[0]
    door = Door(cluster, at)
    door.hall.session_timeout_ms_min = 1_000
    writer, caller = door.dial(), door.dial()
    writer.greet()
    caller.greet(timeout_ms=timeout_ms)
    cluster.settle()
    session, _ = caller.welcome()
    for _ in range(3):
        cluster.advance(timeout_ms // 3)
        caller.send(numbers.PING)
    cluster.advance(timeout_ms // 3 - 1)
    for other in cluster.members.keys() - {at}:
        cluster.hold(at, other)
    writer.create("/lost")
    while not caller.talk.closed:
        caller.send(numbers.PING)
        for _ in range(timeout_ms // 30):
            cluster.advance(10)
            assert caller.talk.closed or session in cluster[leader].machine.sessions.by_id


@pytest.mark.parametrize("timeout_ms", [1_000, 10_000])
def test_a_leader_without_a_quorum_keeps_no_client_whose_session_another_may_have_ended(
    cluster, timeout_ms
):
    """The others elect at once where they see that its links are gone; it steps down later."""
    deposed = cluster.leader
    door = Door(cluster, deposed)
    door.hall.session_timeout_ms_min = 1_000
    caller = door.dial()
    caller.greet(timeout_ms=timeout_ms)
    cluster.settle()
    session, _ = caller.welcome()
    cluster.advance(timeout_ms // 2)
    assert not caller.talk.closed, "a quorum answers"
    cluster.isolate(deposed)
    others = cluster.members.keys() - {deposed}
    while not caller.talk.closed:
        caller.send(numbers.PING)
        cluster.advance(10)
        for other in others:
            assert caller.talk.closed or session in cluster[other].machine.sessions.by_id


@pytest.mark.parametrize("pause_ms", [1_040, 1_500])
@pytest.mark.parametrize("timers_first", [True, False])
def test_a_follower_that_stood_still_asks_the_leader_before_it_sends_its_clients_away(
    cluster, doors, timers_first, pause_ms
):
    at = cluster.followers[0]
    caller = doors[at].dial()
    caller.greet(timeout_ms=4_000)
    cluster.settle()
    caller.welcome()
    for _ in range(2):  # the second time it is too early to tell the leader
        cluster.advance(HOUSEKEEPING_MS)
        caller.send(numbers.PING)
    cluster.advance(HOUSEKEEPING_MS)
    cluster.down.add(at)
    cluster.advance(pause_ms)
    cluster.down.discard(at)
    if timers_first:
        cluster[at].wake(cluster.now)
        cluster.members[at].turn()
    cluster.deliver()  # what has waited in its sockets
    cluster.advance(2_000)
    assert not caller.talk.closed


def test_a_new_leader_is_told_at_once_of_clients_that_the_old_one_may_not_have_heard_of(
    cluster, doors
):
    old, followers = cluster.leader, cluster.followers
    callers = [doors[at].dial() for at in followers]
    for caller in callers:
        caller.greet()
    cluster.advance(500)
    for caller, at in zip(callers, followers, strict=True):
        cluster.hold(old, at)
        caller.send(numbers.PING)
    cluster.advance(HOUSEKEEPING_MS)
    cluster.stop(old)
    while not any(cluster[at].leading for at in followers):
        cluster.advance(1)
    (follower,) = cluster.followers
    said = [message for *way, message in cluster.sent if way == [follower, cluster.leader]]
    assert any(isinstance(message, ReadIndexRequest) for message in said)


def test_signs_of_life_that_went_into_a_broken_link_are_told_again(cluster, doors):
    """Else the leader ends the session of a client that is answered each time."""
    leader, at = cluster.leader, cluster.followers[0]
    caller, writer = doors[at].dial(), doors[at].dial()
    caller.greet(timeout_ms=4_000)
    writer.greet()
    cluster.settle()
    session, _ = caller.welcome()
    for _ in range(6):
        cluster.advance(1_000)
        cluster.cut(at, leader)
        caller.send(numbers.PING)
        writer.create("/beside")
        cluster.advance(300)
        cluster.heal(at, leader)
        assert session in cluster[leader].machine.sessions.by_id
    assert not caller.talk.closed


@pytest.mark.parametrize("has_moved", [False, True])
def test_a_reconfig_is_begun_only_if_its_session_is_still_there(cluster, doors, begun, has_moved):
    leader, (one, two) = cluster.leader, cluster.followers
    old = doors[one].dial()
    old.greet()
    cluster.settle()
    session, password = old.welcome()
    cluster.hold(leader, one)
    if has_moved:
        doors[two].dial().greet(session, password)
    cluster.advance(200)
    old.send(numbers.RECONFIG)
    cluster.settle()
    assert begun == []
    cluster.release(leader, one)
    cluster.advance(200)
    assert len(begun) == (0 if has_moved else 1)
