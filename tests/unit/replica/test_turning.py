"""A replica's turn: what shares one, what needs none, and the order when the leader changes."""

import pytest

from coordsvc.base.vocabulary import codes, ops
from coordsvc.protocols.peer import codec
from coordsvc.raft.messages import Heartbeat
from coordsvc.replica import applying


def test_a_new_term_is_written_also_where_nothing_is_promised(cluster):
    follower = cluster.followers[0]
    term = cluster[follower].raft.term + 1
    cluster[follower].receive(cluster.leader, Heartbeat(term, 0, 0), cluster.now)
    cluster.members[follower].turn()
    cluster.members[follower].crash()
    cluster.members[follower].boot()
    assert cluster[follower].raft.term == term


def test_what_arrives_in_one_turn_shares_one_write(cluster):
    client = cluster.client(cluster.leader)
    for number in range(10):
        client.put(f"/{number}")
    effects = cluster[cluster.leader].take_effects(cluster.now, 1)
    assert len(effects.writes) == 1
    assert effects.writes[0].last - effects.writes[0].first == 9


def test_what_gathers_in_a_turn_wants_another_and_shares_a_write_with_what_came_since(cluster):
    leader, client = cluster[cluster.leader], cluster.client(cluster.leader)
    for number in range(3):
        client.put(f"/{number}")
    assert not leader.take_effects(cluster.now, 1, True).writes
    assert not leader.is_quiet
    assert leader.catch_up(cluster.now), "nothing else may ever call for a turn"
    client.put("/3")
    (write,) = leader.take_effects(cluster.now, 1).writes
    assert write.last - write.first == 3
    assert not leader.catch_up(cluster.now)


def test_what_was_only_taken_note_of_needs_no_turn(cluster):
    leader = cluster[cluster.leader]
    assert leader.is_quiet
    client = cluster.client(cluster.leader)
    client.put("/x")
    assert not leader.is_quiet, "a command is to be proposed"
    effects = leader.take_effects(cluster.now, 1)
    leader.catch_up(cluster.now)
    assert leader.is_quiet, "it is under way"
    client.put("/y")
    leader.take_effects(cluster.now, 1)
    assert leader.is_quiet, "it waits for the write before it"
    (_,) = effects.writes
    assert leader.persisted(cluster.now), "now it can be proposed"
    assert not leader.is_quiet


def test_messages_can_be_taken_ahead_of_the_turn_and_are_not_sent_twice(cluster):
    name = cluster.followers[0]
    follower = cluster[name]
    client = cluster.client(cluster.leader)
    client.put("/x")
    append = next(
        message
        for to, message in cluster[cluster.leader].take_effects(cluster.now, 1).send
        if to == name
    )
    follower.receive(cluster.leader, append, cluster.now)
    effects = follower.take_effects(cluster.now, 1)
    assert (len(effects.writes), effects.send) == (1, [])
    assert follower.take_messages() == [], "the acknowledgement waits for the disk"
    assert not follower.persisted(cluster.now), "that calls for no turn"
    ((to, reply),) = follower.take_messages()
    assert (to, reply.index) == (cluster.leader, follower.raft.last_index)
    assert follower.is_quiet
    assert not follower.take_effects(cluster.now, 1)


def become_leader(cluster, name, other):
    """Elect `name` with the vote of `other`, up to the input that makes it lead."""
    replica = cluster[name]
    cluster.hold(other, name)
    for _ in range(200):
        replica.wake(cluster.now)
        for member in cluster.up():
            member.turn()
        cluster.deliver()
        for member in cluster.up():
            if member.name != name:
                member.turn()
        queue = cluster.queues.get((other, name))
        cluster.release(other, name)
        while queue and not replica.leading:
            cluster.members[name].replica.receive(other, codec.decode(queue.popleft()), cluster.now)
        cluster.hold(other, name)
        if replica.leading:
            cluster.release(other, name)
            return
        cluster.now += 20
    raise AssertionError("not elected")


def test_writes_apply_in_order_when_the_client_s_own_replica_becomes_leader(cluster):
    follower = cluster.followers[0]
    client = cluster.client(follower)
    old = cluster.leader
    cluster.hold(follower, old)
    client.put("/first")
    cluster.settle()  # forwarded, and lost on the way
    cluster.isolate(old)
    other = next(n for n in "abc" if n not in (old, follower))
    replica = cluster[follower]
    become_leader(cluster, follower, other)
    assert replica.leading
    client.put("/second")  # in the turn in which it began to lead
    cluster.settle()
    cluster.advance(300)
    assert [client.answers[s].code for s in (1, 2)] == [codes.OK, codes.OK]
    assert client.answers[1].revision < client.answers[2].revision


def test_writes_apply_in_order_when_the_leader_changes_within_a_turn(cluster):
    old, follower = cluster.leader, cluster.followers[0]
    other = next(n for n in "abc" if n not in (old, follower))
    client = cluster.client(follower)
    cluster.hold(follower, old)
    client.put("/first")
    cluster.settle()  # on its way to a leader who will not take it any more
    cluster.hold(other, follower)
    assert cluster[old].hand_over(cluster.now, other)
    cluster.settle()
    assert cluster[other].leading
    cluster.release(follower, old)
    cluster.release(other, follower)
    cluster.deliver()
    assert cluster[follower].raft.leader == other
    client.put("/second")  # in the turn in which the follower hears of the new leader
    cluster.settle()
    cluster.advance(500)
    assert [client.answers[s].code for s in (1, 2)] == [codes.OK, codes.OK]
    assert client.answers[1].revision < client.answers[2].revision


def test_a_read_that_waited_for_a_leader_is_served_when_its_own_replica_leads(cluster):
    old, follower = cluster.leader, cluster.followers[0]
    other = next(n for n in "abc" if n not in (old, follower))
    client = cluster.client(follower)
    cluster.isolate(old)
    become_leader(cluster, follower, other)
    client.read("r", now=cluster.now)
    cluster.settle()
    cluster.advance(200)
    assert [each[1] for each in client.of("served")] == ["r"]


def test_a_long_catch_up_is_spread_over_turns(cluster, monkeypatch):
    monkeypatch.setattr(applying, "APPLIED_PER_TURN_MAX", 3)
    client = cluster.client(cluster.leader)
    for number in range(10):
        client.put(f"/{number}")
    cluster.settle()
    assert len(client.answers) == 10


def test_things_are_done_in_time_by_one_tick_and_not_by_many(cluster):
    client = cluster.client(cluster.leader)
    client.do(ops.CREATE, "/t", b"", ops.TTL, False, False, 500, [])
    cluster.settle()
    before = cluster[cluster.leader].applied
    cluster.advance(1_000)
    assert "/t" not in cluster[cluster.leader].machine.tree.nodes
    assert cluster[cluster.leader].applied <= before + 2


def test_a_leader_that_is_found_again_is_no_new_one(cluster):
    follower = cluster.followers[0]
    before = cluster[follower].leader_changes
    cluster.isolate(follower)
    cluster.advance(5_000)
    assert cluster[follower].raft.leader is None
    cluster.rejoin(follower)
    cluster.advance(1_000)
    assert cluster[follower].raft.leader == cluster.leader
    assert cluster[follower].leader_changes == before == 1
    assert cluster[cluster.leader].hand_over(cluster.now, follower)
    cluster.advance(500)
    assert cluster[follower].leader_changes == 2


@pytest.mark.parametrize("timers_first", [True, False])
@pytest.mark.parametrize(("later_ms", "elections"), [(20, 0), (500, 1)])
def test_followers_that_stood_still_with_their_leader_wait_a_moment_for_it(
    cluster, timers_first, later_ms, elections
):
    """As when a host was suspended: no heartbeat waits in their sockets."""
    leader, followers = cluster.leader, cluster.followers
    term = cluster[leader].raft.term
    cluster.down.add(leader)
    cluster.now += 5_000
    for name in followers if timers_first else ():
        cluster[name].wake(cluster.now)
    cluster.advance(later_ms)
    cluster.down.discard(leader)
    cluster.advance(2_000)
    assert cluster[cluster.leader].raft.term == term + elections


def test_followers_that_stand_still_again_and_again_elect_a_leader_all_the_same(cluster):
    old = cluster.leader
    cluster.down.add(old)
    for _ in range(4):
        cluster.now += 1_200
        cluster.advance(80)
    assert any(member.replica.leading for member in cluster.up())


def test_an_heir_that_has_just_gone_on_takes_a_new_hand_over_up(cluster):
    leader, heir = cluster.leader, cluster.followers[0]
    cluster.down.add(heir)
    cluster.advance(1_500)
    cluster.down.discard(heir)
    cluster.advance(30)
    assert cluster[leader].raft.transfer_to(heir, cluster.now)
    cluster.advance(300)
    assert cluster.leader == heir


@pytest.mark.parametrize(("pause_ms", "takes_over"), [(500, True), (3_000, False)])
def test_an_heir_that_stood_still_deposes_no_leader_that_has_given_it_up(
    cluster, pause_ms, takes_over
):
    leader, heir = cluster.leader, cluster.followers[0]
    term = cluster[leader].raft.term
    cluster.down.add(heir)
    assert cluster[leader].raft.transfer_to(heir, cluster.now)
    cluster.advance(pause_ms)
    cluster.down.discard(heir)
    cluster.deliver()  # what has waited in its sockets
    cluster.advance(3_000)
    expected = (heir, term + 1) if takes_over else (leader, term)
    assert cluster[leader].raft.regime == expected
