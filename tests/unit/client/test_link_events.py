"""After mere events a link does nothing more; all else that comes with them is seen to at once."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from coordsvc_client import inbox
from coordsvc_client.requests import ignore
from coordsvc_client.wire import codes, ops
from coordsvc_client.wire.framing import encode_frame
from tests.unit.client.fakecluster import FakeCluster
from tests.unit.client.virtual_loop import virtual

SOON_S = 0.1
"""Well before the link's timer, which sees to everything."""


@asynccontextmanager
async def watching(cluster, listener, **options):
    """Yield an idle client whose timer has just been set, its pipe, and an event for it."""
    async with await cluster.connect(**options) as c, c.watch("/a") as stream:
        listening = asyncio.create_task(stream.each(listener))
        await asyncio.sleep(0.51)
        (pipe,) = cluster.pipes
        (watch_id,) = pipe.watches
        yield c, pipe, [ops.EVENT, watch_id, ops.CHANGED, "/a", 200, None, None]
    await listening


@virtual
async def test_what_a_listener_asks_leaves_at_once():
    cluster = FakeCluster()

    def listener(event):
        c.submit(ops.GET, (event.path,), ignore)

    async with watching(cluster, listener) as (c, pipe, event):
        pipe.send(event)
        await asyncio.sleep(SOON_S)
        assert cluster.requests[-1][0] == ops.GET


@pytest.mark.parametrize(
    "news", [[ops.GOODBYE, codes.STOPPING, ""], [ops.LEADER, "n2", "n2:2181", 2], "no message"]
)
@virtual
async def test_news_beside_an_event_are_acted_on_at_once(news):
    cluster, heard = FakeCluster(("n1", "n2")), []
    async with watching(cluster, heard.append, prefer_leader=True) as (_, pipe, event):
        pipe.send(event, news)
        await asyncio.sleep(SOON_S)
        assert heard
        assert not pipe.open


@virtual
async def test_a_move_goes_on_with_the_last_answer():
    cluster = FakeCluster(("n1", "n2"))
    async with watching(cluster, id, prefer_leader=True) as (c, pipe, _):
        cluster.intercept = lambda _pipe, request: request[0] == ops.GET
        c.submit(ops.GET, ("/",), ignore)
        pipe.send([ops.LEADER, "n2", "n2:2181", 2])
        await asyncio.sleep(SOON_S)
        assert pipe.open
        pipe.send([cluster.requests[-1][1], codes.OK, 200, None])
        await asyncio.sleep(SOON_S)
        assert not pipe.open


@virtual
async def test_an_event_after_the_machine_has_slept_brings_the_next_ping_forward():
    cluster = FakeCluster()
    async with watching(cluster, id) as (c, pipe, event):
        clock = c.link.clock
        c.link.clock = lambda: clock() + 3_000
        cluster.requests.clear()
        pipe.protocol.data_received(encode_frame([event]))
        await asyncio.sleep(SOON_S)
        assert [request[0] for request in cluster.requests] == [ops.PING]


@pytest.mark.skipif(not inbox.__file__.endswith(".py"), reason="compiled code is not patched")
@virtual
async def test_an_exception_in_the_midst_of_an_event_is_told_as_a_cut(monkeypatch):
    cluster, heard = FakeCluster(), []
    async with watching(cluster, heard.append) as (c, _, event):
        with monkeypatch.context() as patch:
            patch.setattr(inbox, "event_of", lambda *_: 1 / 0)
            with pytest.raises(ZeroDivisionError):
                c.link.connection.data_received(encode_frame([event]))
        await asyncio.sleep(1)
        assert [each.kind for each in heard] == ["resync"]
