"""What ends a contradiction."""

import pytest

from coordsvc.replica.health.checkpoints import Comparison
from coordsvc.replica.health.dissent import DISSENT_MS, Dissent

OWN, OTHER = 1, 2


def told(index, **digests):
    comparison = Comparison(index)
    comparison.digests.update(digests)
    return comparison


@pytest.fixture
def dissent():
    dissent = Dissent()
    dissent.take(told(10, b=OTHER), OWN, 0, upheld=False)
    return dissent


@pytest.mark.parametrize(
    ("comparison", "upheld", "stands"),
    [
        (told(10, b=OWN), False, False),
        (told(11, b=OTHER, c=OWN), True, False),
        (told(9, b=OWN), True, True),
        (told(11, c=OWN), False, True),
    ],
)
def test_it_is_taken_back_or_outvoted_but_not_by_what_came_before(
    dissent, comparison, upheld, stands
):
    dissent.take(comparison, OWN, 0, upheld=upheld)
    assert bool(dissent.by) is stands


def test_it_lasts_from_when_it_was_last_said(dissent):
    dissent.take(told(11, b=OTHER), OWN, 7, upheld=False)
    dissent.expire({"b"}, DISSENT_MS + 6)
    assert dissent.by
    dissent.expire({"b"}, DISSENT_MS + 7)
    assert not dissent.by


def test_it_goes_with_the_member(dissent):
    dissent.expire({"c"}, 0)
    assert not dissent.by
