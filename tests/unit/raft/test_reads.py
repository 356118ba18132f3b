from __future__ import annotations

from coordsvc.raft.messages import Membership
from coordsvc.raft.progress import Progress
from coordsvc.raft.quorum import Quorum
from coordsvc.raft.reads import ReadRounds, whom_to_ask


def test_one_round_serves_every_read_that_waits() -> None:
    rounds = ReadRounds()
    rounds.add(1)
    rounds.add(2)
    assert rounds.wants_round()
    assert rounds.start(10, now=5) == 1
    assert not rounds.wants_round()
    assert rounds.confirm(1) == [(1, 10), (2, 10)]
    assert rounds.confirm(1) == []


def test_a_read_that_comes_later_waits_for_the_next_round() -> None:
    rounds = ReadRounds()
    rounds.add(1)
    rounds.start(10, now=5)
    rounds.add(2)
    assert not rounds.wants_round()
    assert rounds.confirm(1) == [(1, 10)]
    assert rounds.wants_round()
    rounds.start(11, now=6)
    assert rounds.confirm(2) == [(2, 11)]


def test_a_later_round_confirms_the_earlier_ones_at_their_own_index() -> None:
    rounds = ReadRounds()
    rounds.add(1)
    rounds.start(10, now=5)
    rounds.add(2)
    rounds.start(12, now=6)
    assert rounds.confirm(2) == [(1, 10), (2, 12)]


def test_before_the_term_is_committed_no_read_goes() -> None:
    rounds = ReadRounds()
    rounds.add(1)
    rounds.start(None, now=5)
    assert rounds.confirm(1) == []
    assert rounds.abandon() == [1]


def test_abandoned_reads_are_named_once() -> None:
    rounds = ReadRounds()
    rounds.add(1)
    rounds.start(10, now=5)
    rounds.add(2)
    assert rounds.abandon() == [1, 2]
    assert rounds.abandon() == []
    assert rounds.confirm(1) == []


def test_the_lease_counts_from_the_sending_of_the_last_confirmed_round() -> None:
    rounds = ReadRounds()
    assert rounds.confirmed_ms is None
    rounds.start(None, now=100)
    rounds.start(None, now=200)
    rounds.start(None, now=300)
    rounds.confirm(2)
    assert rounds.confirmed_ms == 200
    rounds.confirm(1)
    assert rounds.confirmed_ms == 200


def test_no_more_are_asked_than_make_a_quorum_and_first_who_answered_last() -> None:
    followers = {f"n{number}": Progress(1, now=0) for number in range(2, 7)}
    for peer, progress in followers.items():
        progress.accepted(0)
        progress.round = int(peer[1:])
    followers["n5"].probe()
    membership = Membership(("n1", "n2", "n3", "n4", "n5"), learners=("n6",))
    asked = whom_to_ask("n1", membership, Quorum(membership), followers)
    assert asked == ["n4", "n3"], "a learner has no vote, and who is being found out about is slow"


def test_a_follower_that_catches_up_is_not_asked_although_it_has_answered_the_last_round() -> None:
    followers = {peer: Progress(1, now=0) for peer in ("n2", "n3")}
    followers["n2"].accepted(10)
    followers["n3"].accepted(50_000)
    membership = Membership(("n1", "n2", "n3"))
    assert whom_to_ask("n1", membership, Quorum(membership), followers) == ["n3"]


def test_a_follower_whose_disk_is_a_little_behind_is_asked_like_any_other() -> None:
    followers = {peer: Progress(1, now=0) for peer in ("n2", "n3")}
    followers["n2"].accepted(1_000)
    followers["n3"].accepted(1_100)
    membership = Membership(("n1", "n2", "n3"))
    assert whom_to_ask("n1", membership, Quorum(membership), followers) == ["n2"]
