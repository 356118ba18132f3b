"""The loss of a lock goes before what waits for its holder. Of events: test_inbox.py."""

import asyncio
from unittest.mock import Mock

import pytest

from coordsvc_client import LockLost
from coordsvc_client.precedence import TURNS_MAX, Precedence
from tests.unit.client.fakecluster import FakeCluster
from tests.unit.client.virtual_loop import virtual


@virtual
async def test_a_cancellation_that_comes_while_another_is_let_pass_has_its_own_turns():
    first, second, turns = Mock(), Mock(), []
    async with await FakeCluster().connect() as c:
        precedence = Precedence(c.link, [first])
        passing = asyncio.ensure_future(precedence.let_cancellation_pass())
        while not passing.done():
            turns.append(await asyncio.sleep(0))
            if len(turns) == TURNS_MAX:
                precedence.stopping.append(second)
        assert len(turns) > 2 * TURNS_MAX


@virtual
async def test_a_holder_that_was_paused_within_a_listing_gets_no_other_node():
    seen = []
    async with await FakeCluster().connect() as c:
        for name in "abc":
            await c.create(f"/jobs/{name}", parents=True)
        with pytest.raises(LockLost):
            async with c.lock("/lock"):
                async for node in c.nodes("/jobs"):
                    seen.append(node.name)
                    asyncio.get_running_loop().jumping.now += 60
    assert seen == ["a"]
