"""Giving back the room of a dict."""

import sys

from coordsvc.base.dicts import fitted


def test_one_that_is_emptied_is_copied_seldom_and_ends_small_and_in_order():
    items, copied = {-number: number for number in range(20_000)}, 0
    for number in range(3, 20_000):
        del items[-number]
        before, items = items, fitted(items)
        copied += 0 if items is before else len(items)
    assert list(items.items()) == [(0, 0), (-1, 1), (-2, 2)]
    assert sys.getsizeof(items) < 4_000
    assert copied < 2_000
