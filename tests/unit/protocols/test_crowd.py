from functools import partial

import pytest

from coordsvc.protocols.crowd import Crowd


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
        crowd.go_on()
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
        crowd.go_on()
        turns.append("".join(made))
        made.clear()
    assert turns == ["da", "fb", "c"]
