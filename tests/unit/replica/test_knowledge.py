"""Which of two replicas knows better who the members are."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from coordsvc.replica.knowledge import Knowledge

small = st.integers(0, 4)
knowledges = st.builds(
    lambda a, b, term: Knowledge(max(a, b), min(a, b), term), small, small, small
)


@pytest.mark.parametrize(
    ("better", "worse"),
    [
        pytest.param(Knowledge(54, 30, 1), Knowledge(49, 49, 1), id="later in the log of one term"),
        pytest.param(
            Knowledge(49, 49, 2), Knowledge(54, 30, 1), id="made after the other was lost"
        ),
        pytest.param(Knowledge(30, 30, 2), Knowledge(54, 30, 1), id="gone on without it"),
        pytest.param(Knowledge(54, 49, 2), Knowledge(54, 30, 1), id="made in its place"),
        pytest.param(Knowledge(54, 54, 1), Knowledge(49, 49, 2), id="committed is never lost"),
        pytest.param(Knowledge(54, 30, 1), Knowledge(2, 2, 9), id="a later term of another past"),
        pytest.param(Knowledge(54), Knowledge(49, 49, 2), id="an older program, ahead"),
        pytest.param(Knowledge(54, 30, 1), Knowledge(49), id="an older program, behind"),
    ],
)
def test_one_supersedes_the_other(better, worse):
    assert better.supersedes(worse)
    assert not worse.supersedes(better)


def test_a_later_term_adds_nothing_to_the_same_committed_membership():
    assert not Knowledge(30, 30, 2).supersedes(Knowledge(30, 30, 1))


@given(knowledges, knowledges)
def test_of_two_one_supersedes_at_most_and_one_does_if_their_memberships_stand_apart(one, other):
    count = one.supersedes(other) + other.supersedes(one)
    assert count == 1 if one.index != other.index else count <= 1
