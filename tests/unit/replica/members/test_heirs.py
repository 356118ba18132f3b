"""Who is to lead next."""

from coordsvc.raft.messages import Membership
from coordsvc.raft.node import PeerView
from coordsvc.replica.members.heirs import heir_of

ALL = {"b", "c", "d"}


class Raft:
    def __init__(self, **views):
        self.membership = Membership(("a", "b", "c"), (), ("d",))
        self._views = {
            peer: PeerView("replicate", match, match + 1, 0, heard, answer_ms=sum(answer_ms))
            for peer, (match, heard, *answer_ms) in views.items()
        }

    def peers(self):
        return self._views


def test_the_furthest_voter_is_the_heir():
    assert heir_of(Raft(b=(5, 100), c=(7, 100)), ALL, heard_after=50) == "c"


def test_who_was_not_heard_from_lately_is_no_heir():
    assert heir_of(Raft(b=(5, 100), c=(7, 50)), ALL, heard_after=50) == "b"


def test_who_has_just_hung_up_is_no_heir():
    raft = Raft(b=(5, 100), c=(7, 100))
    assert heir_of(raft, {"b"}, heard_after=50) == "b"
    assert heir_of(raft, {"b"}, heard_after=50, to="c") is None


def test_who_is_named_must_have_been_heard_from_too():
    raft = Raft(b=(5, 100), c=(7, 50))
    assert heir_of(raft, ALL, heard_after=50, to="b") == "b"
    assert heir_of(raft, ALL, heard_after=50, to="c") is None


def test_who_only_learns_is_no_heir():
    assert heir_of(Raft(d=(9, 100)), ALL, heard_after=50) is None


def test_of_equals_the_nearest_is_the_heir():
    assert heir_of(Raft(b=(5, 100, 2), c=(5, 100, 400)), ALL, heard_after=50) == "b"
    assert heir_of(Raft(b=(4, 100, 2), c=(5, 100, 400)), ALL, heard_after=50) == "c"
