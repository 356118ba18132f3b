"""A follower without clients applies many entries together; nobody who comes can tell."""

from coordsvc.base.vocabulary import ops
from coordsvc.replica import applying, turning


def write_one_by_one(cluster, client, count):
    """Have so many writes decided, and told to all; return the revision of the last."""
    for _ in range(count):
        serial = client.put("/x")
        cluster.settle()
    cluster.advance(5)  # a commit is told with the next entries, or soon after
    return client.answers[serial].revision


def test_a_follower_at_whom_nobody_looks_applies_many_together(cluster, monkeypatch):
    monkeypatch.setattr(applying, "PUT_OFF_MAX", 30)
    leader, (one, other) = cluster[cluster.leader], map(cluster.__getitem__, cluster.followers)
    client, _looks = cluster.client(cluster.leader), cluster.client(cluster.followers[1])
    cluster.advance(2 * turning.HOUSEKEEPING_MS)
    first = write_one_by_one(cluster, client, 1)
    assert one.applied == first, "there is nothing to gather for yet"
    last = write_one_by_one(cluster, client, 20)
    assert (one.applied, other.applied, leader.applied) == (first, last, last)
    assert one.is_quiet
    cluster.advance(turning.HOUSEKEEPING_MS)
    assert one.applied == last
    last = write_one_by_one(cluster, client, 100)
    assert last - one.applied < 30


def test_who_comes_to_a_follower_finds_applied_what_is_decided(cluster, make_client):
    follower = cluster[cluster.followers[0]]
    client, reader = cluster.client(cluster.leader), make_client(follower)
    follower.disconnect(reader)  # the admin site reads without being connected
    now, last = cluster.now, 0

    def read():
        reader.read(lambda: 0, now=now, consistency=ops.SEQUENTIAL, min_revision=last)

    def order():
        follower.administer(ops.TICK, [], lambda _applied: None)

    for come in (read, order):
        cluster.advance(turning.HOUSEKEEPING_MS)
        last = write_one_by_one(cluster, client, 20)
        assert follower.applied < last
        come()
        follower.catch_up(cluster.now)
        assert follower.applied == last


def test_for_a_client_that_connects_what_was_put_off_is_applied_in_turns(cluster, make_client):
    # Only a turn is bounded, and stops the node if applying fails half-way.
    follower = cluster[cluster.followers[0]]
    turn = applying.APPLIED_PER_TURN_MAX
    last = write_one_by_one(cluster, cluster.client(cluster.leader), 3 * turn)
    before = follower.applied
    assert before < last - 2 * turn
    make_client(follower)
    assert (follower.applied, follower.decided, follower.is_quiet) == (before, last, False)
    follower.catch_up(cluster.now)
    assert follower.applied == before + turn
    cluster.settle()
    assert follower.applied == last
