"""Client sockets, with a conversation that echoes."""

import asyncio
import contextlib
import ssl
from collections import deque
from operator import attrgetter
from socket import IPPROTO_TCP, SO_KEEPALIVE, SOL_SOCKET, TCP_KEEPIDLE
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from coordsvc.protocols.crowd import Crowd
from coordsvc.protocols.zookeeper.throttle import Throttle
from coordsvc.server.clients import sockets as module
from coordsvc.server.clients.sockets import ClientPort, ClientSocket
from coordsvc.server.counters import Counters
from coordsvc.server.tls.contexts import OPTIONAL, server_context
from coordsvc.watch.missed import Missed
from tests.certificates import authority, signed
from tests.unit.server.echo import EchoTalk, ZooKeeperTalk


class FakeHall:
    def __init__(self):
        self.dirty = []
        self.told = deque()
        self.surveys = deque()
        self.crowd = Crowd()
        self.backlogs = Crowd()
        self.missed = Missed()
        self.throttle = Throttle()


class FakeDriver:
    def __init__(self):
        self.counters = Counters()
        self.flush_clients = None
        self.heard = 0
        self.stopped = self.scheduled = False
        self.replica = SimpleNamespace(is_quiet=True)

    def fail(self, error):
        self.failed = error

    def schedule(self):
        asyncio.get_running_loop().call_soon(self.flush_clients)


@pytest.fixture
async def port(monkeypatch):
    monkeypatch.setattr(module, "NativeConversation", EchoTalk)
    monkeypatch.setattr(module, "ZooKeeperConversation", ZooKeeperTalk)
    EchoTalk.made.clear()
    port = ClientPort(FakeHall(), FakeHall(), FakeDriver())
    await port.listen("127.0.0.1", 0)
    yield port
    await port.close()
    await asyncio.sleep(0.01)


async def dial(port):
    place = port.listeners.servers[0].sockets[0].getsockname()
    return await asyncio.open_connection(*place)


async def begin(port):
    """Dial, and say something that is answered."""
    reader, writer = await dial(port)
    writer.write(b"X")
    async with asyncio.timeout(5):
        await reader.readexactly(1)
    return reader, writer


async def test_bytes_go_to_the_conversation_and_its_answer_back(port):
    reader, writer = await dial(port)
    writer.write(b"hello")
    async with asyncio.timeout(5):
        assert await reader.readexactly(5) == b"hello"
    counters = port.driver.counters
    assert (counters.bytes_in, counters.bytes_out, counters.client_connections) == (5, 5, 1)
    assert EchoTalk.made[0].address.startswith("127.0.0.1:")
    writer.close()
    async with asyncio.timeout(5):
        while not EchoTalk.made[0].gone:
            await asyncio.sleep(0.002)
    assert (counters.client_connections, counters.client_connections_total) == (0, 1)
    assert port.connections == {}


@pytest.mark.parametrize(
    ("wants", "heard"),
    [("nobody", 0), ("the replica", 1), ("who shares the turn", 1), ("another client", 1)],
)
async def test_what_was_answered_or_noted_has_no_turn_unless_somebody_wants_one(port, wants, heard):
    reader, writer = await dial(port)
    port.driver.replica.is_quiet = wants != "the replica"
    port.driver.scheduled = wants == "who shares the turn"
    if wants == "another client":
        port.hall.told.append(EchoTalk(port.hall, ""))
    writer.write(b"hello")
    async with asyncio.timeout(5):
        assert await reader.readexactly(5) == b"hello"
    assert port.driver.heard == heard
    writer.close()


async def test_the_kernel_finds_out_about_clients_that_are_silently_gone(port):
    _, writer = await begin(port)
    (socket,) = port.sockets
    kernels = socket._transport.get_extra_info("socket")
    assert kernels.getsockopt(SOL_SOCKET, SO_KEEPALIVE) == 1
    assert kernels.getsockopt(IPPROTO_TCP, TCP_KEEPIDLE) <= 60
    writer.close()


async def test_many_that_came_together_are_not_probed_together(port, monkeypatch):
    monkeypatch.setattr("coordsvc.server.clients.listening.PROBED_TOGETHER_MAX", 2)
    writers = [(await begin(port))[1] for _ in range(5)]
    kernels = [each._transport.get_extra_info("socket") for each in port.sockets]
    assert [each.getsockopt(IPPROTO_TCP, TCP_KEEPIDLE) for each in kernels] == [60, 60, 30, 31, 32]
    for writer in writers:
        writer.close()


async def test_a_conversation_that_is_over_has_its_last_word_and_is_closed(port):
    reader, writer = await dial(port)
    writer.write(b"goodbye")
    async with asyncio.timeout(5):
        assert await reader.read() == b"goodbye"
    writer.close()


async def test_one_write_for_a_turn(port):
    reader, writer = await dial(port)
    writer.write(b"X")
    async with asyncio.timeout(5):
        await reader.readexactly(1)
    (talk,) = EchoTalk.made
    socket = port.connections[talk]
    talk.out = b"all of it"
    port.hall.dirty.append(talk)
    port.flush()
    port.flush()
    async with asyncio.timeout(5):
        assert await reader.readexactly(9) == b"all of it"
    socket.pause_writing()
    socket.resume_writing()
    assert talk.stuck == [True, False]
    writer.close()


async def test_who_does_not_greet_is_cut_off(port, monkeypatch):
    monkeypatch.setattr(module, "LOOK_S", 0.01)
    monkeypatch.setattr(module, "PATIENCE_MS", 20)
    reader, writer = await begin(port)  # before the others' patience is measured
    silent, other = await dial(port)
    port._look_after()
    with contextlib.suppress(ConnectionResetError):
        async with asyncio.timeout(5):
            assert await silent.read() == b""
    writer.write(b"y")
    async with asyncio.timeout(5):
        assert await reader.readexactly(1) == b"y"
    writer.close()
    other.close()


async def test_a_broken_invariant_stops_the_server(port):
    _, writer = await dial(port)
    writer.write(b"wrong")
    async with asyncio.timeout(5):
        while not hasattr(port.driver, "failed"):
            await asyncio.sleep(0.002)
    writer.close()


async def test_connections_are_bounded(port):
    port.connections_max = 1
    _, first = await begin(port)
    reader, second = await dial(port)
    with contextlib.suppress(ConnectionResetError):
        async with asyncio.timeout(5):
            assert await reader.read() == b""
    assert len(EchoTalk.made) == 1
    first.close()
    second.close()


async def test_connections_of_one_address_are_bounded(port):
    port.hosts.connections_max = 1
    _, first = await begin(port)
    reader, second = await dial(port)
    with contextlib.suppress(ConnectionResetError):
        async with asyncio.timeout(5):
            assert await reader.read() == b""
    second.close()
    assert port.hosts.connections == {"127.0.0.1": 1}
    first.close()
    async with asyncio.timeout(5):
        while port.hosts.connections:
            await asyncio.sleep(0.002)
    _, third = await begin(port)
    third.close()


async def test_a_second_port_speaks_tls_and_knows_whom_a_certificate_names(port, tmp_path):
    ca = authority(tmp_path)
    server = signed(tmp_path, ca, "server", "/CN=localhost")
    bob = signed(tmp_path, ca, "bob", "/O=Example/CN=bob")
    context = server_context(
        certificate=server.certificate,
        key=server.key,
        authorities=ca.certificate,
        clients=OPTIONAL,
    )
    await port.listen("127.0.0.1", 0, lambda: context)
    place = port.listeners.servers[1].sockets[0].getsockname()
    for pair, known in ((bob, (("x509", "CN=bob,O=Example"),)), (None, ())):
        own = ssl.create_default_context(cafile=ca.certificate)
        if pair is not None:
            own.load_cert_chain(pair.certificate, pair.key)
        reader, writer = await asyncio.open_connection(*place, ssl=own)
        writer.write(bytes(5))
        async with asyncio.timeout(5):
            await reader.readexactly(5)
        assert EchoTalk.made[-1].known_as == known
        (socket,) = port.sockets
        assert socket.secure
        writer.close()
        async with asyncio.timeout(5):
            while port.sockets:
                await asyncio.sleep(0.002)


async def test_who_never_agrees_on_a_key_is_one_of_the_connections(port, monkeypatch):
    monkeypatch.setattr(module, "PATIENCE_MS", 500)
    await port.listen("127.0.0.1", 0, lambda: ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER))
    place = port.listeners.servers[1].sockets[0].getsockname()
    port.connections_max = port.hosts.connections_max = 2
    with monkeypatch.context() as full:
        full.setattr("os.dup", lambda _: 10**9)  # no descriptor is left
        reader, writer = await asyncio.open_connection(*place)
        assert await reader.read() == b""
        writer.close()
    dialled = await asyncio.gather(*(asyncio.open_connection(*place) for _ in range(3)))
    async with asyncio.timeout(5):
        with contextlib.suppress(ConnectionResetError):
            assert await dialled[2][0].read() == b""
        assert port.hosts.connections == {"127.0.0.1": 2}
        dialled[0][1].write(b"GET / HTTP/1.1\r\n\r\n")
        while port.is_full:
            await asyncio.sleep(0.002)
        while port.strangers.agreeing:  # the other one, until patience ends
            await asyncio.sleep(0.002)
    assert not port.strangers.waiting
    assert not port.hosts.connections
    assert EchoTalk.made == []
    for _, writer in dialled:
        writer.close()


async def test_who_agrees_on_a_key_waits_for_its_turn(port):
    turns = asyncio.Semaphore(0)
    port.strangers._handshakes._turns.begin = lambda _has_left: turns.acquire()
    await port.listen("127.0.0.1", 0, lambda: ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER))
    place = port.listeners.servers[1].sockets[0].getsockname()
    reader, writer = await asyncio.open_connection(*place)
    writer.write(b"GET / HTTP/1.1\r\n\r\n")
    refused = asyncio.create_task(reader.read())
    await asyncio.sleep(0.1)
    assert not refused.done()
    turns.release()
    async with asyncio.timeout(5):
        await asyncio.gather(refused, return_exceptions=True)
    writer.close()


async def test_a_socket_without_a_conversation_has_nothing_to_do(port):
    socket = ClientSocket(port)
    socket.data_received(b"X")
    socket.flush()
    socket.pause_writing()
    socket.resume_writing()
    socket.connection_lost(None)
    socket.close()
    assert EchoTalk.made == []


async def test_nothing_to_send_is_not_sent(port):
    reader, writer = await begin(port)
    before = port.driver.counters.bytes_out
    port.hall.dirty.append(EchoTalk.made[0])
    port.flush()
    assert port.driver.counters.bytes_out == before
    writer.close()
    assert await reader.read() == b""


async def test_the_first_bytes_choose_the_language(port):
    greeting = b"\0\0\0\x2d" + bytes(45)
    reader, writer = await dial(port)
    for byte in greeting[:5]:
        writer.write(bytes([byte]))
        await asyncio.sleep(0.005)
    writer.write(greeting[5:])
    async with asyncio.timeout(5):
        assert await reader.readexactly(len(greeting)) == greeting
    talk = EchoTalk.made[0]
    assert type(talk) is ZooKeeperTalk
    assert talk.went_on
    talk.go_on = lambda: (setattr(talk, "out", b"more"), port.zookeeper.dirty.append(talk))
    writer.write(b"x")
    async with asyncio.timeout(5):
        assert await reader.readexactly(5) == b"xmore", "what it has to say next leaves as well"
    writer.close()


async def test_an_operators_word_is_answered_and_that_is_all(port):
    port.words.answer = lambda word: "imok" if word == "ruok" else None
    reader, writer = await dial(port)
    writer.write(b"ru")
    await asyncio.sleep(0.01)
    writer.write(b"ok")
    async with asyncio.timeout(5):
        assert await reader.read() == b"imok"
    assert EchoTalk.made == []
    writer.close()


async def test_who_does_not_even_begin_is_cut_off(port, monkeypatch):
    monkeypatch.setattr(module, "LOOK_S", 0.01)
    monkeypatch.setattr(module, "PATIENCE_MS", 20)
    port._look_after()
    reader, writer = await dial(port)
    writer.write(b"\0")
    with contextlib.suppress(ConnectionResetError):
        async with asyncio.timeout(5):
            assert await reader.read() == b""
    writer.close()


async def test_a_silent_client_is_cut_off(port, monkeypatch):
    monkeypatch.setattr(module, "LOOK_S", 0.01)
    port._look_after()
    reader, writer = await dial(port)
    writer.write(b"X")
    async with asyncio.timeout(5):
        await reader.readexactly(1)
        EchoTalk.made[0].silent = True
        with contextlib.suppress(ConnectionResetError):
            assert await reader.read() == b""
    writer.close()


@pytest.mark.parametrize("is_quiet", [True, False])
async def test_a_write_that_goes_on_when_answers_have_left_gets_a_turn(port, is_quiet):
    turns = []
    port.driver.schedule = lambda: turns.append(None)
    port.driver.replica.is_quiet = is_quiet
    port.zookeeper.dirty.append(ZooKeeperTalk(port.zookeeper, ""))
    port.flush()
    assert bool(turns) is not is_quiet


async def test_an_answer_that_is_there_at_once_does_not_wait_for_the_turn(port):
    port.driver.schedule = lambda: None
    reader, writer = await dial(port)
    writer.write(b"hello")
    async with asyncio.timeout(5):
        assert await reader.readexactly(5) == b"hello"
    assert port.hall.dirty == [], "and is not looked for again"
    writer.close()


async def until_it_has_to_send(talk):
    async with asyncio.timeout(5):
        while not talk.out:
            await asyncio.sleep(0.002)
    await asyncio.sleep(0.05)  # in which it must not be sent


async def test_a_driver_that_has_stopped_answers_nothing(port):
    _, writer = await begin(port)
    port.driver.stopped = True
    port.driver.schedule = lambda: None
    writer.write(b"doubtful")
    (talk,) = EchoTalk.made
    await until_it_has_to_send(talk)
    assert talk.out == b"doubtful"
    writer.close()


async def test_what_other_connections_have_to_send_waits_for_the_turn(port):
    _, one = await begin(port)
    _, two = await begin(port)
    first, second = EchoTalk.made
    port.hall.dirty.append(first)
    second.hall = FakeHall()  # it answers, and is not the last in line
    port.driver.schedule = lambda: None
    two.write(b"later")
    await until_it_has_to_send(second)
    assert (port.hall.dirty, second.out) == ([first], b"later")
    one.close()
    two.close()


@pytest.mark.parametrize("which", ["hall.crowd", "zookeeper.crowd", "zookeeper.backlogs"])
async def test_long_answers_that_wait_are_made_a_share_a_turn_until_they_are_done(port, which):
    crowd, made = attrgetter(which)(port), []

    def answer():
        made.append(None)
        crowd.room = 0

    crowd.room = 0
    for _ in range(5):
        crowd.wait(Mock(clogged=False), answer)
    assert port.owes
    port.flush()
    assert len(made) == 1
    async with asyncio.timeout(5):
        while len(made) < 5:
            await asyncio.sleep(0)


@pytest.mark.parametrize("which", ["crowd", "backlogs"])
async def test_a_zookeeper_client_that_finds_no_room_when_it_goes_on_gets_a_turn(port, which):
    crowd, answered = getattr(port.zookeeper, which), asyncio.Event()

    class Talk:
        unsent_bytes, clogged = 0, False

        def go_on(self):
            crowd.room = 0
            crowd.wait(self, answered.set)

    port.zookeeper.dirty.append(Talk())
    port.flush()
    await asyncio.wait_for(answered.wait(), 5)


async def test_reads_that_look_at_much_go_on_turn_by_turn_until_they_are_done(port):
    looked = []
    port.zookeeper.surveys.append(looked.append(n) or 10_000 for n in range(5))
    port.flush()
    assert looked == [0]
    async with asyncio.timeout(5):
        while port.zookeeper.surveys:
            await asyncio.sleep(0)
    assert looked == [0, 1, 2, 3, 4]


@pytest.mark.parametrize("room", [0, 1])
async def test_writes_that_were_throttled_are_begun_but_no_turn_is_spent_on_waiting(port, room):
    done = []

    class Talk:
        clogged = False

        def take_turn(self):
            done.append("begun")

    port.driver.schedule = lambda: done.append("turn")
    port.zookeeper.throttle.room = room
    port.zookeeper.throttle.waiting[Talk()] = None
    port.flush()
    assert done == ["begun"] * room


async def test_what_was_kept_for_watches_that_come_back_is_looked_after(port):
    port.hall.missed._indexes = {1: None}
    port._look_after()
    assert not port.hall.missed._indexes
