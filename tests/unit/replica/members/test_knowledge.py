"""Which of two replicas knows better who the members are."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from coordsvc.replica.members.knowledge import Knowledge


def ours(index, committed, last_term):
    return Knowledge(index, committed, last_term, (1, 2))


small = st.integers(0, 4)
knowledges = st.builds(lambda a, b, term: ours(max(a, b), min(a, b), term), small, small, small)


@pytest.mark.parametrize(
    ("better", "worse"),
    [
        pytest.param(ours(54, 30, 1), ours(49, 49, 1), id="later in the log of one term"),
        pytest.param(ours(49, 49, 2), ours(54, 30, 1), id="made after the other was lost"),
        pytest.param(ours(30, 30, 2), ours(54, 30, 1), id="gone on without it"),
        pytest.param(ours(54, 49, 2), ours(54, 30, 1), id="made in its place"),
        pytest.param(ours(54, 54, 1), ours(49, 49, 2), id="committed is never lost"),
        pytest.param(ours(54, 30, 1), ours(2, 2, 9), id="behind what is committed"),
        pytest.param(ours(6, 4, 1), Knowledge(4, 4, 9, (3,)), id="of another history"),
        pytest.param(Knowledge(9, 9, 2, (2, 3)), ours(54, 4, 1), id="one folder in common"),
        pytest.param(Knowledge(54), ours(49, 49, 2), id="an older program, ahead"),
        pytest.param(ours(54, 30, 1), Knowledge(49), id="an older program, behind"),
    ],
)
def test_one_supersedes_the_other(better, worse):
    assert better.supersedes(worse)
    assert not worse.supersedes(better)


def test_a_later_term_adds_nothing_to_the_same_committed_membership():
    assert not ours(30, 30, 2).supersedes(ours(30, 30, 1))


@given(knowledges, knowledges)
def test_of_two_one_supersedes_at_most_and_one_does_if_their_memberships_stand_apart(one, other):
    count = one.supersedes(other) + other.supersedes(one)
    assert count == 1 if one.index != other.index else count <= 1


def test_an_index_alone_dismisses_if_it_is_committed_or_was_greeted_with():
    greeted = ours(54, 30, 1)
    assert greeted.may_dismiss(greeted)
    assert ours(60, 60, 1).may_dismiss(greeted)
    assert not ours(60, 54, 1).may_dismiss(greeted)
