"""The time for deciphering, and who waits for it."""

import asyncio
from unittest.mock import Mock

import pytest

from coordsvc.server.intake import FEW_BYTES, SIGN_OF_LIFE_MS
from coordsvc.server.tls import deciphering
from coordsvc.server.tls.deciphering import SHARE_S, Deciphering, Share


def line_up(share, names, done, cost_s):
    for name in names:
        share.add(Mock(have_turn=lambda name=name: (done.append(name), share.spend(cost_s))))


async def test_it_is_free_until_it_is_used_up_and_again_in_the_next_round():
    share = Share()
    for _ in range(2):
        share.spend(0.6 * SHARE_S)
        assert share.is_free
        share.spend(0.6 * SHARE_S)
        assert not share.is_free
        await asyncio.sleep(0)
        assert share.is_free


async def test_who_wait_go_in_their_order_a_share_in_each_round_and_nobody_passes_them():
    share, done = Share(), []
    line_up(share, "abcde", done, 0.6 * SHARE_S)
    for so_far in ("", "ab", "abcd"):
        assert ("".join(done), share.is_free) == (so_far, False)
        await asyncio.sleep(0)
    assert ("".join(done), share.is_free) == ("abcde", True)


async def test_the_last_of_a_line_may_use_it_up_too():
    share = Share()
    line_up(share, "a", [], SHARE_S)
    await asyncio.sleep(0)
    assert not share.is_free
    await asyncio.sleep(0)
    assert share.is_free


async def test_who_still_waits_is_told_so_now_and_then(monkeypatch):
    share, last, counts = Share(), Mock(), []
    line_up(share, "abcdef", [], SHARE_S)
    share.add(last)
    for now in (1, 1.9, 2.1, 2.2, 3.2):
        monkeypatch.setattr(deciphering, "monotonic", lambda now=now: now * SIGN_OF_LIFE_MS / 1000)
        await asyncio.sleep(0)
        counts.append(last.still_waits.call_count)
    assert counts == [1, 1, 2, 2, 3]


async def test_one_that_fails_does_not_stop_the_line():
    share, done, complaints = Share(), [], []
    asyncio.get_running_loop().set_exception_handler(lambda _, about: complaints.append(about))
    share.add(Mock(have_turn=lambda: 1 / 0))
    line_up(share, "a", done, 0)
    for _ in range(2):
        await asyncio.sleep(0)
    assert (done, len(complaints), share.is_free) == (["a"], 1, True)


@pytest.mark.parametrize(("used", "other"), [(FEW_BYTES, FEW_BYTES + 1), (FEW_BYTES + 1, 0)])
async def test_few_bytes_and_more_do_not_wait_for_one_another(used, other):
    port = Deciphering()
    port.share_for(used).spend(SHARE_S)
    assert (port.share_for(used).is_free, port.share_for(other).is_free) == (False, True)
