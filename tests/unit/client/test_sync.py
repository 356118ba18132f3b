import threading
from itertools import islice
from unittest.mock import patch

import pytest

from coordsvc_client import BadRequest, Closed, LockLost, NoNode, State, Timeout, sync
from coordsvc_client.wire import codes, ops
from tests.unit.fakeserver import STAT


def test_the_blocking_client_has_the_same_names(server):
    server.answers |= {
        ops.GET: (codes.OK, [b"data", STAT]),
        ops.STAT: (codes.NO_NODE, None),
        ops.CHILDREN: (codes.OK, [["a", "b"], 0]),
        ops.CREATE: (codes.OK, ["/a", STAT]),
        ops.PUT: (codes.OK, [True, STAT]),
        ops.SET: (codes.OK, STAT),
        ops.DELETE: (codes.OK, 3),
        ops.TXN: (codes.OK, [True, [[0, 1]]]),
        ops.LOCK_GET: (codes.OK, ["/l", [], [], 0]),
        ops.TOKEN_GET: (codes.STALE_TOKEN, None),
        ops.BREAK: (codes.OK, 2),
        ops.BREAK_TOKEN: (codes.OK, 1),
        ops.WATCH: (codes.OK, 7),
    }
    with sync.connect(server.endpoint, name="script") as c:
        assert c.state is State.CONNECTED
        assert c.session > 0
        assert c.get("/a").text == "data"
        assert c.exists("/a") is None
        assert c.children("/") == ["a", "b"]
        assert c.create("/a", "x").path == "/a"
        assert c.put("/a", "x").version == 2
        assert c.set("/a", "x").version == 2
        assert c.delete("/a", recursive=True) == 3
        assert c.lock_info("/l").holders == ()
        assert not c.check_token("/l", 9)
        assert c.break_lock("/l", note="why") == 2
        assert c.break_lock("/l", note="why", token=9) == 1
        assert server.asked(ops.BREAK_TOKEN) == [["/l", 9, "why"]]
        txn = c.txn()
        txn.ops.delete("/a")
        assert txn.commit().results == (1,)
        server.answers[ops.GET] = (codes.NO_NODE, None)
        with pytest.raises(NoNode):
            c.get("/a")
        server.answers[ops.CHILDREN] = (codes.OK, [[["a", b"1", STAT]], 0])
        assert [node.data for node in c.nodes("/")] == [b"1"]
        with c.join("/web", b"me") as me:
            assert me.name == "a"
            me.set(b"other")
        assert next(c.members("/web"))[0].data == b"1"
    assert server.hellos[0][7] == "script"
    assert len(server.asked(ops.CLOSE)) == 1


def test_a_watch_stands_before_anything_else_is_asked(server):
    server.answers[ops.WATCH] = (codes.BAD_PATH, "no path")
    with sync.connect(server.endpoint) as c, pytest.raises(BadRequest, match="no path"):
        c.watch("a")


def test_a_watch_that_is_answered_with_nonsense_fails(server):
    server.answers[ops.WATCH] = (codes.OK, None)
    with sync.connect(server.endpoint) as c, pytest.raises(BadRequest, match="no revision"):
        c.watch("/a")


def test_a_watch_that_no_server_takes_up_is_given_up_like_any_call(server):
    server.silent = True
    with sync.connect(server.endpoint, timeout=0.2) as c, pytest.raises(Timeout, match="/a"):
        c.watch("/a")


def test_and_says_what_keeps_it_from_the_cluster(server):
    with sync.connect(server.endpoint, timeout=1) as c:
        server.goodbye = [codes.BAD_ARGUMENTS, "another cluster", ""]
        server.drop()
        with pytest.raises(Timeout, match=r"in time; .*another cluster"):
            c.watch("/a")


def test_a_watch_is_an_iterator_that_blocks(server):
    server.answers[ops.WATCH] = (codes.OK, 7)
    server.events = [[ops.EVENT, None, ops.CHANGED, "/a", 9, STAT, b"new"]]
    with sync.connect(server.endpoint) as c:
        events = c.watch("/a")
        event = next(events)
        assert (event.kind, event.data, event.revision) == ("changed", b"new", 9)
        events.close()


def hand_overs(client):
    """Count how often the client's thread is woken."""
    loop = client.aio.loop
    return patch.object(loop, "call_soon_threadsafe", wraps=loop.call_soon_threadsafe)


def waiting_events(server, client, count):
    """Return a watch for which events of the revisions from 10 on wait."""
    server.answers[ops.WATCH] = (codes.OK, 7)
    server.events = [[ops.EVENT, None, ops.CHANGED, "/a", 10 + n, STAT, b""] for n in range(count)]
    return client.watch("/a")


def test_events_that_wait_are_fetched_together(server):
    count = 2 * sync.EVENTS_AT_ONCE_MAX + 1
    with sync.connect(server.endpoint) as c:
        events = waiting_events(server, c, count)
        with hand_overs(c) as woken:
            revisions = [event.revision for event in islice(events, count)]
        assert revisions == list(range(10, 10 + count))
        assert woken.call_count == 3


def waiting_nodes(server, client, count):
    server.answers[ops.CHILDREN] = (codes.OK, [[[f"n{n}", b"", STAT] for n in range(count)], 0])
    return client.nodes("/")


@pytest.mark.parametrize("waiting", [waiting_events, waiting_nodes])
def test_after_a_pause_the_loss_of_a_lock_is_told_before_what_was_fetched(server, waiting):
    server.answers[ops.ACQUIRE] = (codes.OK, [ops.HELD, 9, 9, 0])
    with sync.connect(server.endpoint) as c:
        link, lost = c.aio.link, threading.Event()
        now = link.clock
        with pytest.raises(LockLost), c.lock("/l", on_lost=lost.set):
            items = waiting(server, c, 3)
            next(items)
            link.clock = lambda: now() + 9_500
            next(items)
            was_told = lost.is_set()
        assert was_told
        assert next(items), "none was dropped for it"


def test_a_client_without_a_session_has_no_lease_to_look_at(server):
    with sync.connect(server.endpoint, session=False) as c:
        events, link = waiting_events(server, c, 10), c.aio.link
        now = link.clock
        next(events)
        link.clock = lambda: now() + 60_000
        with hand_overs(c) as woken:
            assert len(list(islice(events, 9))) == 9
        assert woken.call_count == 0


def test_the_nodes_of_a_page_are_fetched_together(server):
    names = [f"n{number:03}" for number in range(500)]
    server.answers[ops.CHILDREN] = (codes.OK, [[[name, b"", STAT] for name in names], 0])
    with sync.connect(server.endpoint) as c, hand_overs(c) as woken:
        assert [node.name for node in c.nodes("/")] == names
        assert woken.call_count == 3, "for the page, for the end, and to close"


def test_a_watch_ends_with_its_client_although_events_were_fetched(server):
    with sync.connect(server.endpoint) as c:
        events = waiting_events(server, c, 3)
        next(events)
    with pytest.raises(Closed):
        next(events)


def test_a_watch_that_is_closed_among_fetched_events_is_taken_down(server):
    server.answers[ops.STAT] = (codes.NO_NODE, None)
    with sync.connect(server.endpoint) as c:
        events = waiting_events(server, c, 3)
        next(events)
        events.close()
        assert c.exists("/") is None
        assert len(server.asked(ops.UNWATCH)) == 1


def test_connecting_in_vain_ends_the_thread():
    with pytest.raises(ConnectionError):
        sync.connect("127.0.0.1:1", timeout=0.05)


def test_a_callback_that_would_wait_for_its_own_thread_is_told_so(server):
    server.answers[ops.ACQUIRE] = (codes.OK, [ops.HELD, 9, 9, 0])
    server.answers |= {ops.RELEASE: (codes.OK, True), ops.STAT: (codes.NO_NODE, None)}
    refused = []

    def stubborn():
        for call in (c.close, lambda: c.exists("/")):
            with pytest.raises(RuntimeError) as error:
                call()
            refused.append(error)

    with sync.connect(server.endpoint) as c:
        with pytest.raises(LockLost), c.lock("/l", on_lost=stubborn):
            server.push([ops.LOCK_EVENT, "/l", 9, ops.GONE, 0, 10])
            while len(refused) < 2:
                assert c.exists("/") is None
        assert c.exists("/") is None, "it goes on as before"
