"""When a connection is read, and how much of it at a time."""

import asyncio
from socket import SO_RCVBUF, SOL_SOCKET
from unittest.mock import Mock

import pytest

from coordsvc.server import intake, socket_options
from coordsvc.server.clients import closing
from coordsvc.server.clients.sockets import ClientSocket
from coordsvc.server.tls.secured import Vouching
from coordsvc_client.wire.framing import frame_of
from tests.unit.server.clients import test_sockets
from tests.unit.server.clients.test_sockets import begin, dial
from tests.unit.server.echo import EchoTalk

port = test_sockets.port


async def test_nothing_is_read_while_the_conversation_has_enough_to_do(port):
    reader, writer = await begin(port)
    (talk,) = EchoTalk.made
    talk.clogged = True
    writer.write(b"one")
    async with asyncio.timeout(5):
        await reader.readexactly(3)
    writer.write(b"two")
    await asyncio.sleep(0.02)
    assert port.driver.counters.bytes_in == 4
    talk.clogged = False
    talk.out = b"!"
    port.hall.dirty.append(talk)
    port.flush()
    async with asyncio.timeout(5):
        assert await reader.readexactly(4) == b"!two"
    writer.close()


async def test_who_takes_no_answers_is_not_read_because_its_conversation_has_room_again(port):
    reader, writer = await begin(port)
    (talk,), (socket,) = EchoTalk.made, port.sockets
    talk.clogged = True
    socket.data_received(b"one")
    talk.clogged = False
    socket.pause_writing()
    socket.flush()
    assert not socket._transport.is_reading()
    socket.resume_writing()
    writer.write(b"two")
    async with asyncio.timeout(5):
        assert await reader.readexactly(6) == b"onetwo"
    writer.close()


async def test_much_at_once_is_taken_over_several_rounds_of_the_loop_in_its_order(
    port, monkeypatch
):
    monkeypatch.setattr(intake, "SHARE_MS", 0)
    monkeypatch.setattr(intake, "SIGN_OF_LIFE_MS", 0)
    reader, writer = await begin(port)
    (socket,) = port.sockets
    much = b"".join(b"%8d" % number for number in range(intake.PORTION_BYTES // 2))
    socket.data_received(much)
    socket.data_received(b"late")
    assert port.driver.counters.bytes_in == 1 + intake.PORTION_BYTES
    assert not socket._transport.is_reading()
    assert not EchoTalk.made[0].signs
    writer.write(b"last")
    async with asyncio.timeout(5):
        assert await reader.readexactly(len(much) + 8) == much + b"latelast"
    assert EchoTalk.made[0].signs, "of life, while it had to wait"
    writer.close()


async def test_a_little_from_each_of_many_is_taken_over_several_rounds_too_but_a_ping_at_once(
    port, monkeypatch
):
    monkeypatch.setattr(intake, "SHARE_MS", 0)
    dialled = [await begin(port) for _ in range(20)]
    *crowd, pinger = port.sockets
    little, before = b"X" * (intake.AT_ONCE_BYTES // 8), port.driver.counters.bytes_in
    for socket in crowd:
        socket.data_received(little)
    pinger.data_received(b"ping")
    assert port.driver.counters.bytes_in - before == 9 * len(little) + 4
    crowd[-1].data_received(b"late")
    async with asyncio.timeout(5):
        for (reader, _), said in zip(
            dialled, [*[little] * 18, little + b"late", b"ping"], strict=True
        ):
            assert await reader.readexactly(len(said)) == said
    for _, writer in dialled:
        writer.close()


@pytest.mark.parametrize("first", [b"\x98", b"\0"], ids=["native", "zookeeper"])
async def test_the_intake_is_told_how_much_of_a_frame_is_missing(node, first):
    socket, frame = ClientSocket(node.server.clients), frame_of(first.ljust(100, b"\0"))
    socket.connection_made(Mock(**{"get_extra_info.return_value": None}))
    missing = [socket.missing_bytes]
    for piece in (frame[:14], frame[14:44], frame[44:] + frame):
        socket.data_received(piece)
        missing.append(socket.missing_bytes)
    assert missing == [0, 90, 60, 0]


async def test_what_is_held_of_a_connection_goes_with_it(port, monkeypatch):
    monkeypatch.setattr(intake, "SHARE_MS", 0)
    _, writer = await begin(port)
    (socket,) = port.sockets
    socket.data_received(b"X" * 3 * intake.PORTION_BYTES)
    socket.close()
    socket.connection_lost(None)
    await asyncio.sleep(0.01)
    assert port.driver.counters.bytes_in == 1 + intake.PORTION_BYTES
    writer.close()


async def test_what_is_held_is_answered_before_the_end_of_the_stream_closes(port, monkeypatch):
    monkeypatch.setattr(intake, "SHARE_MS", 0)
    reader, writer = await begin(port)
    (socket,) = port.sockets
    much = b"X" * 3 * intake.PORTION_BYTES
    socket.data_received(much)
    writer.write_eof()
    async with asyncio.timeout(5):
        assert await reader.read() == much
    writer.close()


async def test_a_word_is_answered_once_whatever_comes_behind_it(port):
    asked = []
    port.words.answer = lambda word: asked.append(word) or "imok"
    _, writer = await dial(port)
    async with asyncio.timeout(5):
        while not port.sockets:
            await asyncio.sleep(0.002)
    (socket,) = port.sockets
    socket.data_received(b"ruok" * intake.PORTION_BYTES)
    assert asked == ["ruok"]
    writer.close()


async def test_what_comes_behind_a_word_is_not_kept(port):
    port.words.answer = lambda _word: "text"
    socket = connected(port)
    for data in (b"stat\n", b"more"):
        socket.data_received(data)
    assert socket._first == b"stat"


@pytest.mark.parametrize(("greeting", "heard"), [(b"X", 1), (bytes(5), 9)])
async def test_a_zookeeper_client_that_reads_slowly_is_heard(port, greeting, heard):
    reader, writer = await dial(port)
    writer.write(greeting)
    async with asyncio.timeout(5):
        await reader.readexactly(len(greeting))
    (socket,) = port.sockets
    socket.pause_writing()
    writer.write(b"ping")
    await asyncio.sleep(0.02)
    assert port.driver.counters.bytes_in == heard
    socket.resume_writing()
    async with asyncio.timeout(5):
        assert await reader.readexactly(4) == b"ping"
    writer.close()


@pytest.mark.parametrize(("greeting", "is_bound"), [(b"X", False), (bytes(5), True)])
async def test_the_kernel_holds_little_of_a_zookeeper_client_however_fast_it_has_sent(
    port, monkeypatch, greeting, is_bound
):
    monkeypatch.setattr(socket_options, "UNREAD_BYTES", 40_000)  # less than any system begins with
    reader, writer = await dial(port)
    async with asyncio.timeout(10):
        for data in (greeting, bytes(1_000_000)):
            writer.write(data)
            await reader.readexactly(len(data))
    (socket,) = port.sockets
    room = socket._transport.get_extra_info("socket").getsockopt(SOL_SOCKET, SO_RCVBUF)
    assert (room <= 2 * 40_000) is is_bound
    writer.close()


async def test_few_bytes_from_each_of_very_many_do_not_make_an_endless_round(port, monkeypatch):
    monkeypatch.setattr(intake, "SHARE_MS", 0)
    monkeypatch.setattr(intake, "FEW_AT_ONCE", 8)
    port.intake = intake.Intake()
    dialled = [await begin(port) for _ in range(2 * intake.FEW_AT_ONCE)]
    before = port.driver.counters.bytes_in
    for socket in port.sockets:
        socket.data_received(b"?")
    assert port.driver.counters.bytes_in - before <= intake.FEW_AT_ONCE + 1
    for reader, writer in dialled:
        assert await asyncio.wait_for(reader.read(9), 5) == b"?"
        writer.close()


@pytest.fixture
def crowded(port, monkeypatch):
    """Return a connection and its conversation, once this round has no time for few bytes."""
    monkeypatch.setattr(intake, "SHARE_MS", 0)
    monkeypatch.setattr(intake, "SIGN_OF_LIFE_MS", 0)

    def connect(greeting=b"X"):
        port.intake.few.room = 0
        for _ in range(2):
            port.intake.offer(Mock(missing_bytes=0), b"ahead")
        socket = connected(port)
        socket.data_received(greeting)
        assert port.driver.counters.bytes_in == len(greeting), "a greeting does not wait"
        return socket, EchoTalk.made[0]

    return connect


@pytest.mark.parametrize("greeting", [b"X", bytes(5)], ids=["native", "zookeeper"])
async def test_a_ping_that_has_to_wait_counts_as_it_comes_and_meanwhile(port, crowded, greeting):
    socket, talk = crowded(greeting)
    socket.data_received(b"ping")
    socket._transport.pause_reading.assert_not_called()
    for vouched, taken in ((1, 0), (2, 0), (2, 4)):
        assert (talk.vouched, port.driver.counters.bytes_in) == (vouched, len(greeting) + taken)
        await asyncio.sleep(0)


async def test_so_does_what_waits_to_be_deciphered(port, crowded):
    socket, talk = crowded()
    assert isinstance(socket, Vouching)
    socket.vouch()
    assert talk.vouched == 1


async def test_a_farewell_that_has_to_wait_is_heard_though_its_connection_is_lost(port, crowded):
    socket, talk = crowded()
    socket.data_received(b"bye")
    assert not talk.closed
    socket.connection_lost(None)
    assert (talk.closed, talk.gone, port.sockets) == (True, True, {})
    assert talk.out == b"bye", "nothing is written to what is closed"


@pytest.mark.parametrize(("stopped", "sent"), [(False, bytes(5) + b"read"), (True, b"")])
async def test_a_zookeeper_client_that_ends_its_half_is_answered(port, crowded, stopped, sent):
    socket, _ = crowded(bytes(5))
    socket.data_received(b"read")
    port.driver.stopped = stopped
    socket.eof_received()
    assert sent_to(socket) == sent


def connected(port, *, secure=False):
    socket = ClientSocket(port, secure=secure)
    socket.connection_made(Mock(get_extra_info={}.get, is_closing=lambda: False))
    return socket


@pytest.fixture
def greeters(port, monkeypatch):
    """Return four connections that have greeted in a round that has time for one of them."""
    monkeypatch.setattr(intake, "SHARE_MS", 0)

    def greet():
        port.intake.few.room = 0
        sockets = [connected(port) for _ in range(4)]
        for socket in sockets:
            socket.data_received(b"hello")
        return sockets

    return greet


def sent_to(socket):
    return b"".join(call.args[0] for call in socket._transport.write.mock_calls)


async def test_greetings_of_very_many_take_turns_and_keep_no_request_waiting(port, greeters):
    known = connected(port)
    known.data_received(b"X")
    sockets = greeters()
    known.data_received(b"ping")
    assert sent_to(known) == b"Xping"
    for taken in range(1, 5):
        assert list(map(sent_to, sockets)) == [b"hello"] * taken + [b""] * (4 - taken)
        await asyncio.sleep(0)


@pytest.mark.parametrize(("size", "is_paused"), [(9, False), (4 * intake.PORTION_BYTES, True)])
async def test_what_follows_a_greeting_that_waits_stays_behind_it_and_is_bounded(
    greeters, size, is_paused
):
    socket = greeters()[-1]
    socket.data_received(b"X" * size)
    assert socket._transport.pause_reading.called is is_paused
    for _ in range(9):
        await asyncio.sleep(0)
    assert sent_to(socket) == b"hello" + b"X" * size


async def test_words_that_wait_are_answered_although_their_senders_end_their_half(port, greeters):
    port.words.answer = lambda _word: "imok"
    sockets = greeters()
    for socket in sockets:
        socket.eof_received()
        assert sent_to(socket) == b"imok"


async def test_a_greeting_that_waits_goes_with_its_connection(port, greeters):
    greeters()[1].connection_lost(None)
    for _ in range(4):
        await asyncio.sleep(0)
    assert len(EchoTalk.made) == len(port.connections) == 3


async def test_who_hang_up_together_are_closed_in_turns_also_over_tls(port, monkeypatch):
    monkeypatch.setattr(closing, "CLOSED_PER_ROUND", 1)
    sockets = [connected(port), connected(port), connected(port, secure=True)]
    assert [socket.eof_received() for socket in sockets] == [True, True, True]
    for closed in ([True, False, False], [True, True, False], [True, True, True]):
        assert [socket._transport.close.called for socket in sockets] == closed
        await asyncio.sleep(0)


async def test_who_hangs_up_makes_room_for_its_host_at_once(port):
    port.hosts.connections_max = 60
    assert connected(port).eof_received() is False, "the loop closes it"


async def test_who_fall_silent_together_are_cut_off_in_turns(port, monkeypatch):
    monkeypatch.setattr(closing, "CLOSED_PER_ROUND", 1)
    sockets = [connected(port), connected(port)]
    for socket in sockets:
        socket.end_if_idle(1 << 60)
    for cut in ([True, False], [True, True]):
        assert [socket._transport.abort.called for socket in sockets] == cut
        await asyncio.sleep(0)
