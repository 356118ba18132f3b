"""How many are told of events in one turn."""

import pytest

from coordsvc.server.clients.slices import Slices


@pytest.mark.parametrize(("waited_ms", "size"), [(0, 64), (2, 64), (5, 160), (900, 256)])
def test_the_longer_others_were_served_the_more_are_told(waited_ms, size):
    slices = Slices()
    slices.more_wait(7, 1_000)
    assert slices.size(8, 1_000 + waited_ms) == size


def test_a_time_in_which_nobody_waited_earns_nothing():
    slices = Slices()
    assert slices.size(0, 1_000) == 64
    slices.more_wait(7, 1_000)
    assert slices.size(7, 1_000) == 128
    assert slices.size(8, 2_000) == 64
