"""Links between replicas on loopback: who dials, what breaks them, what replaces what."""

import asyncio
import contextlib
import errno
import itertools
import os
import socket
import sys
import time

import pytest
import uvloop

from coordsvc.protocols.peer import codec
from coordsvc.protocols.peer.conversation import PeerConversation, PeerIdentity
from coordsvc.raft.messages import Heartbeat
from coordsvc.replica.codec import EntryEncoder
from coordsvc.server.peers import links as module
from coordsvc.server.settings.addresses import Address
from coordsvc.testing.ports import free_ports
from coordsvc_client.resolver import Resolver
from tests.name_server import NameServer
from tests.unit.server.ends import (
    End,
    FakeGate,
    Listening,
    Stranger,
    assert_late_callers_are_hung_up_on,
    finish,
)


@pytest.fixture
def ports():
    return dict(zip("ab", free_ports(2), strict=True))


@pytest.fixture
async def pair(ports):
    ends = End("a", ports), End("b", ports)
    ends[1].book.places["a"] = []  # so that no calls cross
    for end in ends:
        await end.start()
    for end in ends:
        await end.until(lambda end=end: end.told)
    yield ends
    await finish(*ends)


async def test_the_smaller_name_dials_and_messages_go_both_ways_in_order(pair):
    a, b = pair
    a.links.send([("b", Heartbeat(1, 0, 0)), ("b", Heartbeat(2, 0, 0)), ("z", Heartbeat(3, 0, 0))])
    b.links.send([("a", Heartbeat(4, 0, 0))])
    await b.until(lambda: len(b.told) == 3)
    await a.until(lambda: len(a.told) == 2)
    assert b.told == [("made", "a"), ("a", Heartbeat(1, 0, 0)), ("a", Heartbeat(2, 0, 0))]
    assert a.told == [("made", "b"), ("b", Heartbeat(4, 0, 0))]


async def calling_by_name(ports):
    """Start a, who knows b as b.test, and b, who calls nobody."""
    a, b = End("a", ports), End("b", ports)
    a.book.places["b"] = [Address("b.test", b.port)]
    b.book.places["a"] = []
    await b.start()
    await a.start()
    return a, b


@pytest.mark.parametrize("first", [["::1", "127.0.0.1"], UnicodeError("no name of a host")])
async def test_all_addresses_of_a_name_are_tried(ports, monkeypatch, first):
    """As one that has an IPv6 address too, where the member listens for IPv4 only."""
    with NameServer(monkeypatch, {"b.test": first}) as names:
        a, b = await calling_by_name(ports)
        await a.until(lambda: len(names.asked) > 1)
        names.answers["b.test"] = ["::1", "127.0.0.1"]
        await a.until(lambda: a.told)
        await finish(a, b)


async def test_also_if_every_other_lookup_fails(ports, monkeypatch):
    answers = itertools.cycle([OSError("no answer"), ("127.0.0.1", "::1")])

    async def addresses(_resolver, _host):
        if isinstance(answer := next(answers), OSError):
            raise answer
        return answer

    monkeypatch.setattr(Resolver, "addresses", addresses)
    a, b = await calling_by_name(ports)
    await a.until(lambda: a.told)
    await finish(a, b)


async def test_members_meet_although_each_lookup_takes_longer_than_an_attempt(ports, monkeypatch):
    """As where the first name server is down."""
    monkeypatch.setattr(module, "DIAL_TIMEOUT_S", 0.5)
    with NameServer(monkeypatch, {"b.test": ["127.0.0.1"]}) as names:
        names.hold("b.test")
        a, b = await calling_by_name(ports)
        await a.until(lambda: len(names.asked) > 1)  # the first attempt is given up
        await names.answer_first("b.test")
        await a.until(lambda: a.told)
        await finish(a, b)


def test_a_call_whose_socket_cannot_be_set_up_is_made_again(ports, monkeypatch):
    errors = [OSError(errno.ENOBUFS, "no room") for _ in range(2)]

    def watch_over(_sock, **_):
        if errors:
            raise errors.pop()

    async def meet():
        a, b = End("a", ports), End("b", ports)
        b.book.places["a"] = []
        await b.start()
        await a.start()
        try:
            await a.until(lambda: a.told)
        finally:
            await finish(a, b)

    monkeypatch.setattr(module, "watch_over", watch_over)
    uvloop.run(meet())


async def test_a_link_that_breaks_is_told_of_and_made_again(pair):
    a, b = pair
    b.links.links["a"].close()
    await a.until(lambda: len(a.told) == 3)
    await b.until(lambda: len(b.told) == 3)
    assert a.told == [("made", "b"), ("lost", "b"), ("made", "b")]
    assert b.told == [("made", "a"), ("lost", "a"), ("made", "a")]


async def test_a_link_has_a_high_copy_which_does_not_keep_it_open(ports, monkeypatch):
    copies = []
    monkeypatch.setattr(module, "high_copy", lambda low: copies.append(os.dup(low)) or copies[-1])
    b = End("b", ports)
    await b.start()
    caller = await Stranger.dial(b, "a")
    await b.until(lambda: b.told)
    assert len(copies) == 1
    b.links.links["a"].close()
    await caller.closed()
    caller.writer.close()
    await finish(b)


async def test_who_is_linked_when_his_call_is_taken_hangs_up(pair):
    """Both have called: if each side took the newer link for the right one, none would be left."""
    a, b = pair
    loop = asyncio.get_running_loop()
    _, second = await loop.create_connection(
        lambda: module.PeerSocket(b.links, "a"), "127.0.0.1", a.port
    )
    async with asyncio.timeout(5):
        await second.ended
    assert not second.stood
    await a.until(lambda: not a.links.strangers)
    assert a.told == [("made", "b")]
    assert b.told == [("made", "a")]


@pytest.fixture
async def called_by_the_larger(ports, monkeypatch):
    """A pair whose link b has made, and will not make again."""
    monkeypatch.setattr(module, "DIAL_PAUSE_S_MAX", 60)
    a, b = End("a", ports), End("b", ports)
    places, a.book.places["b"] = a.book.places["b"], []
    await a.start()
    await b.start()
    await b.until(lambda: b.told)
    a.book.places["b"] = places
    yield a, b
    await finish(a, b)


async def test_the_larger_name_does_not_wait_to_be_called_when_it_starts(called_by_the_larger):
    a, b = called_by_the_larger
    assert (a.told, b.told) == ([("made", "b")], [("made", "a")])


async def test_the_smaller_name_mends_that_link_as_soon_as_its_own(
    called_by_the_larger, monkeypatch
):
    a, b = called_by_the_larger
    sleep, pauses = asyncio.sleep, []

    async def noted(seconds):
        if asyncio.current_task() is a.links._dialling["b"]:
            pauses.append(seconds)
        await sleep(seconds)

    monkeypatch.setattr(asyncio, "sleep", noted)
    await sleep(0.2)
    b.links.links["a"].close()
    await a.until(lambda: len(a.told) == 3)
    assert set(pauses) <= {module.DIAL_PAUSE_S_MIN}, "its patience grew while the link stood"


async def test_a_link_is_mended_that_outlasted_a_membership_without_its_peer(pair):
    a, b = pair
    places = a.book.places.pop("b")
    a.links.members_changed()
    a.book.places["b"] = places
    a.links.members_changed()
    await asyncio.sleep(0)
    b.links.links["a"].close()
    await a.until(lambda: a.told[1:] == [("lost", "b"), ("made", "b")])


@pytest.mark.parametrize(("name", "other"), ["ab", "ba"])
async def test_of_two_calls_that_cross_both_sides_keep_that_of_the_smaller_name(ports, name, other):
    calls = asyncio.Queue()
    server = await asyncio.start_server(
        lambda *streams: calls.put_nowait(Stranger(*streams)), "127.0.0.1", ports[other]
    )
    end = End(name, ports)
    await end.start()
    async with asyncio.timeout(5):
        own = await calls.get()
        await own.reader.read(1)
    by_caller = {name: own, other: await Stranger.dial(end, other)}
    await end.until(lambda: end.told)
    own.greet(end, other)
    await by_caller["b"].closed()
    by_caller["a"].say(7)
    await end.until(lambda: end.told[-1] == (other, Heartbeat(7, 0, 0)))
    assert ("lost", other) not in end.told
    server.close()
    for each in by_caller.values():
        each.writer.close()
    await finish(end)


async def test_a_newer_link_takes_the_place_of_an_old_one_without_a_word_of_loss(ports):
    b = End("b", ports)
    await b.start()
    old = await Stranger.dial(b, "a")
    await b.until(lambda: b.told)
    new = await Stranger.dial(b, "a")
    await old.closed()
    new.say(7)
    await b.until(lambda: len(b.told) == 3)
    assert b.told == [("made", "a"), ("made", "a"), ("a", Heartbeat(7, 0, 0))]
    new.writer.close()
    await b.until(lambda: b.told[-1] == ("lost", "a"))
    old.writer.close()
    await finish(b)


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux tells who has hung up")
async def test_a_call_that_was_given_up_while_the_node_stood_still_ousts_no_link(ports):
    b = End("b", ports)
    await b.start()
    live = await Stranger.dial(b, "a")
    await b.until(lambda: b.told)
    greeting = PeerConversation(PeerIdentity("one", "a"), FakeGate("a", {"b"}), "b").greeting("b")
    with socket.create_connection(("127.0.0.1", b.port)) as dead:  # the loop stands meanwhile
        dead.sendall(greeting)
    await asyncio.sleep(0.1)
    live.say(7)
    await b.until(lambda: len(b.told) > 1)
    assert b.told == [("made", "a"), ("a", Heartbeat(7, 0, 0))]
    live.writer.close()
    await finish(b)


async def test_a_copy_of_a_member_is_refused_and_one_that_moved_is_not(ports):
    b = End("b", ports)
    b.links.log = log = Listening()
    await b.start()
    first = await Stranger.dial(b, "a", place="10.0.0.1:2281")
    await b.until(lambda: b.told)
    copy = await Stranger.dial(b, "a", place="10.0.0.9:2281")
    await copy.closed()
    assert "linked from 10.0.0.1:2281, and calls from 10.0.0.9:2281" in str(log.warnings)
    first.say(7)
    await b.until(lambda: len(b.told) == 2)
    first.writer.close()
    await b.until(lambda: b.told[-1] == ("lost", "a"))
    moved = await Stranger.dial(b, "a", place="10.0.0.9:2281")
    await b.until(lambda: b.told[-1] == ("made", "a"))
    for each in (copy, moved):
        each.writer.close()
    await finish(b)


async def test_a_stranger_is_turned_away(ports):
    b = End("b", ports)
    await b.start()
    for name, cluster in (("a", "two"), ("z", "one")):
        stranger = await Stranger.dial(b, name, cluster)
        await stranger.closed()
        stranger.writer.close()
    assert b.told == []
    await finish(b)


async def test_why_a_stranger_is_refused_is_said_once(ports):
    b = End("b", ports)
    b.links.log = log = Listening()
    await b.start()
    for name, cluster in (("a", "two"), ("a", "two"), *((f"x{n}", "one") for n in range(4))):
        stranger = await Stranger.dial(b, name, cluster)
        await stranger.closed()
        stranger.writer.close()
    assert len(log.warnings) == 5
    await finish(b)


async def test_two_reasons_in_turn_are_told_once_each(ports):
    """As when a member is called at two addresses, and its certificate is for neither."""
    b = End("b", ports, log=Listening())
    for _ in range(3):
        b.links.refused("a", "not one")
        b.links.refused("a", "not the other")
    assert len(b.links.log.warnings) == 2


async def test_what_was_refused_is_news_again_once_a_link_is_made(ports):
    b = End("b", ports, log=Listening())
    await b.start()
    for name, cluster in (("a", "two"), ("a", "one"), ("a", "two")):
        stranger = await Stranger.dial(b, name, cluster)
        if cluster == "one":
            await b.until(lambda: b.told)
        else:
            await stranger.closed()
        stranger.writer.close()
    assert len(b.links.log.warnings) == 2
    await finish(b)


async def test_a_peer_that_refuses_is_not_dialled_without_pause(ports, monkeypatch):
    monkeypatch.setattr(module, "DIAL_PAUSE_S_MIN", 0.02)
    dialled = []

    class Refusing(asyncio.Protocol):
        def connection_made(self, transport):
            dialled.append(1)
            transport.close()

    loop = asyncio.get_running_loop()
    server = await loop.create_server(Refusing, "127.0.0.1", ports["b"])
    a = End("a", ports)
    await a.start()
    await asyncio.sleep(0.2)
    assert 1 <= len(dialled) <= 6
    await finish(a)
    server.close()


async def test_nonsense_behind_the_greeting_ends_the_link(ports):
    b = End("b", ports)
    await b.start()
    peer = await Stranger.dial(b, "a")
    await b.until(lambda: b.told)
    peer.writer.write(b"\x00\x00\x00\x01\xc1")
    await peer.closed()
    await b.until(lambda: b.told == [("made", "a"), ("lost", "a")])
    peer.writer.close()
    await finish(b)


@pytest.mark.parametrize("error", [AssertionError("rule"), KeyError("half done")])
async def test_an_error_about_a_message_stops_the_node(ports, error):
    b = End("b", ports)
    await b.start()
    peer = await Stranger.dial(b, "a")
    b.driver.replica.error = error
    peer.say(1)
    await b.until(lambda: b.driver.fatal)
    peer.writer.close()
    await finish(b)


async def test_the_first_part_of_a_message_is_told_of_and_the_whole_when_it_is_there(ports):
    end = End("b", ports)
    await end.start()
    stranger = await Stranger.dial(end, "a")
    await end.until(lambda: end.told)
    frame = codec.encode(Heartbeat(1, 0, 0), EntryEncoder())
    end.driver.replica.parts.clear()
    stranger.writer.write(frame[:6])
    await end.until(lambda: end.driver.replica.parts == {"a"})
    assert end.told == [("made", "a")]
    stranger.writer.write(frame[6:])
    await end.until(lambda: end.told[1:] == [("a", Heartbeat(1, 0, 0))])
    stranger.writer.close()
    await finish(end)


@pytest.mark.parametrize("left_at", [0, 1])
async def test_reading_is_timed_only_while_the_driver_has_work_left_over(pair, left_at):
    a, b = pair
    b.driver.left_at = left_at
    a.links.send([("b", Heartbeat(1, 0, 0))])
    await b.until(lambda: ("a", Heartbeat(1, 0, 0)) in b.told)
    assert bool(b.driver.began) == bool(left_at)


async def test_a_link_that_takes_nothing_more_is_broken_off(pair):
    a, b = pair
    a.links.links["b"].pause_writing()
    await a.until(lambda: ("lost", "b") in a.told)
    await b.until(lambda: ("lost", "a") in b.told)


async def test_who_does_not_say_who_he_is_is_cut_off(ports, monkeypatch):
    monkeypatch.setattr(module, "GREETING_S", 0.05)
    end = End("a", ports)
    await end.start()
    reader, writer = await asyncio.open_connection("127.0.0.1", end.port)
    async with asyncio.timeout(5):
        with contextlib.suppress(ConnectionResetError):
            assert await reader.read() == b""
    writer.close()
    assert not end.links.strangers
    await finish(end)


async def test_strangers_are_few_and_keep_no_member_out(ports, monkeypatch):
    monkeypatch.setattr(module, "STRANGERS_MAX", 2)
    end = End("b", ports)
    await end.start()
    idle = [await asyncio.open_connection("127.0.0.1", end.port) for _ in range(3)]
    async with asyncio.timeout(5):
        with contextlib.suppress(ConnectionResetError):
            assert await idle[0][0].read() == b"", "the oldest goes"
    member = await Stranger.dial(end, "a")
    await end.until(lambda: end.told == [("made", "a")])
    assert len(end.links.strangers) <= 2
    for _, writer in idle:
        writer.close()
    member.writer.close()
    await finish(end)


async def test_a_link_outlives_the_patience_for_greetings(ports, monkeypatch):
    monkeypatch.setattr(module, "GREETING_S", 0.05)
    ends = End("a", ports), End("b", ports)
    ends[1].book.places["a"] = []
    for end in ends:
        await end.start()
    await ends[0].until(lambda: ends[0].told)
    await asyncio.sleep(0.2)
    assert ends[0].told == [("made", "b")]
    await finish(*ends)


def test_a_call_whose_time_runs_out_as_it_becomes_a_link_is_lost_and_made_again(ports, monkeypatch):
    """uvloop closes it, and does not say so."""
    monkeypatch.setattr(module, "DIAL_TIMEOUT_S", 0.2)
    made = module.PeerSocket.connection_made

    def greeted_during_a_standstill(link, transport):
        monkeypatch.setattr(module.PeerSocket, "connection_made", made)
        made(link, transport)
        other = PeerConversation(PeerIdentity("one", "b"), FakeGate("b", {"a"}), None)
        link.data_received(other.greeting("a"))
        time.sleep(0.3)

    async def story():
        a, b = End("a", ports), End("b", ports)
        b.book.places["a"] = []
        try:
            with socket.create_server(("127.0.0.1", ports["b"])):
                await a.start()
                await a.until(lambda: a.told == [("made", "b"), ("lost", "b")])
            await b.start()
            await a.until(lambda: a.told[2:] == [("made", "b")])
        finally:  # else a failure would hang in the loop's end
            await finish(a, b)

    monkeypatch.setattr(module.PeerSocket, "connection_made", greeted_during_a_standstill)
    uvloop.run(story())


@pytest.mark.parametrize("turns", range(6))
@pytest.mark.parametrize("run", [asyncio.run, uvloop.run])
def test_who_calls_just_as_the_port_is_closed_is_hung_up_on(ports, run, turns):
    async def call_and_close():
        b = End("b", ports)
        b.book.places.clear()  # to end its own calls would take a turn too
        await b.start()
        await assert_late_callers_are_hung_up_on(b.port, b.links.close, turns=turns)

    run(call_and_close())
