"""Closing, round by round."""

import asyncio
from functools import partial

from coordsvc.server.clients.closing import CLOSED_PER_ROUND, Closing


async def test_many_are_closed_a_share_a_round_in_their_order_and_so_are_the_next():
    closing, count = Closing(), 2 * CLOSED_PER_ROUND + 1
    for _crowd in range(2):
        closed: list[int] = []
        for number in range(count):
            closing.add(partial(closed.append, number))
        for due in (CLOSED_PER_ROUND, 2 * CLOSED_PER_ROUND, count):
            assert closed == list(range(due))
            await asyncio.sleep(0)
