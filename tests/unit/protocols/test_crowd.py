from functools import partial

import pytest

from coordsvc.protocols.crowd import VOUCH_MS, Crowd, Vouching


class Name(str):
    """Of a connection."""

    __slots__ = ()
    clogged = False


def made_by_turn(crowd, asked):
    """Have each (connection, bytes) wait; return whose answers each turn makes."""
    turns = []

    def answer(talk, size):
        turns[-1].append(talk)
        crowd.room -= size

    for talk, size in asked:
        crowd.wait(Name(talk), partial(answer, talk, size))
    while crowd.waiting:
        turns.append([])
        crowd.go_on(0)
        assert crowd.room <= 0 or not crowd.waiting, "or who comes later would pass them"
    return turns


def test_a_turn_makes_a_share_and_at_least_one_answer():
    asked = [("a", 6_000), ("b", 6_000), ("c", 1_000_000), ("d", 6_000)]
    assert made_by_turn(Crowd(10_000), asked) == [["a", "b"], ["c"], ["d"]]


def test_who_asks_much_keeps_no_other_waiting():
    asked = [("a", 1), ("a", 1), ("a", 1), ("b", 1), ("c", 1), ("b", 1)]
    assert made_by_turn(Crowd(), asked) == [list("abcaba")]


def test_answers_that_nobody_wants_are_bounded_too():
    assert len(made_by_turn(Crowd(10_000), [("gone", 0)] * 1_000)) > 10


@pytest.mark.parametrize(
    ("before", "seen", "after"), [(-5, 100, -35), (20, 100, -10), (500, 500, 470)]
)
def test_room_that_is_lent_is_for_nobody_else(before, seen, after):
    crowd = Crowd()
    crowd.room = before

    def go_on():
        assert crowd.room == seen
        crowd.room -= 30

    crowd.let_pass(100, go_on)
    assert (crowd.room, crowd.lent) == (after, 0)


def test_those_ahead_have_a_share_of_their_own_and_the_others_keep_theirs():
    crowd, made = Crowd(1), []
    for name in "abcdef":
        crowd.wait(Name(name), partial(made.append, name))
    for name in "defb":
        crowd.put_ahead(Name(name))
    crowd.leave(Name("e"))
    turns = []
    while crowd.waiting:
        crowd.go_on(0)
        turns.append("".join(made))
        made.clear()
    assert turns == ["da", "fb", "c"]


class Unread:
    """A connection that is not read while it waits."""

    def __init__(self):
        self.looks = self.vouched = 0

    @property
    def clogged(self):
        self.looks += 1
        return True

    def vouch(self):
        self.vouched += 1


def test_those_who_wait_are_vouched_for_in_time_and_not_looked_at_in_each_turn():
    crowd, talks = Crowd(1), [Unread() for _ in range(4 * VOUCH_MS)]
    for talk in talks:
        crowd.wait(talk, lambda: None)
    for now in range(3 * VOUCH_MS + 1):
        crowd.go_on(now)
    assert talks[-1].looks == talks[-1].vouched == 4


@pytest.mark.parametrize("is_ahead", [False, True])
def test_so_is_one_whose_wait_lies_between_two_looks(is_ahead):
    crowd, talk = Crowd(), Unread()
    crowd.go_on(0)
    crowd.wait(talk, lambda: None)
    if is_ahead:
        crowd.put_ahead(talk)
    crowd.go_on(1)
    assert talk.vouched == 1


@pytest.mark.parametrize(("count", "looks"), [(2_000, 20), (4_000, 10), (20_000, 4)])
def test_a_long_queue_is_looked_at_less_often_but_four_times_a_second(count, looks):
    vouching, talks = Vouching(), [Unread() for _ in range(count)]
    for now in range(1_000):
        vouching.see_to(talks, now)
    assert talks[-1].vouched == looks
