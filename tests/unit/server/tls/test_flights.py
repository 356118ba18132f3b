"""A connection on its way to TLS, on the event loop of a node and on Python's own."""

import asyncio
import contextlib
import gc
import socket
import ssl

import pytest
import uvloop

from coordsvc.server.tls.contexts import REQUIRED, server_context
from coordsvc.server.tls.deciphering import Deciphering
from coordsvc.server.tls.flights import PIECE_BYTES, Flights
from coordsvc.server.tls.secured import Secured
from coordsvc.server.tls.turns import Turns
from tests.certificates import authority, signed

VERSIONS = [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3]


class Heard(asyncio.Protocol):
    """What a protocol is told, in order."""

    def __init__(self):
        self.events, self.said, self.transport = [], b"", None

    def connection_made(self, transport):
        self.transport = transport
        self.events.append("made")

    def data_received(self, data):
        assert self.events == ["made"]
        self.said += data

    def connection_lost(self, _exc):
        self.events.append("lost")


class HeldTurns(Turns):
    """Turns of which there are none inside a `with`."""

    held = None

    def __enter__(self):
        self.held = []

    def __exit__(self, *_):
        held, self.held = self.held, None
        for work in held:
            self.add(work)

    def add(self, work):
        (super().add if self.held is None else self.held.append)(work)


class Call:
    """A caller who says each flight when the test has it do so, and the node's side of it."""

    def __init__(self, contexts, version=ssl.TLSVersion.TLSv1_3):
        self.accepts, dials = contexts
        dials.maximum_version = version
        self.incoming, self.outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.tls = dials.wrap_bio(self.incoming, self.outgoing, server_hostname="localhost")
        self.heard, self.turns = Heard(), HeldTurns()

    async def __aenter__(self):
        with socket.create_server(("127.0.0.1", 0)) as listener:
            self.socket = socket.create_connection(listener.getsockname())
            own, _ = listener.accept()
        self.socket.setblocking(False)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.loop = asyncio.get_running_loop()
        self.complaints = []
        self.loop.set_exception_handler(lambda _, context: self.complaints.append(context))
        self.raw, self.flights = await self.loop.connect_accepted_socket(
            lambda: Flights(self.turns), own
        )
        return self

    async def __aexit__(self, *_):
        self.socket.close()
        await until(lambda: self.raw.is_closing() and len(asyncio.all_tasks()) == 1)
        await asyncio.sleep(0.01)
        assert self.heard.events in ([], ["made", "lost"])
        assert self.complaints == []

    def secure(self):
        return asyncio.create_task(self._secure())

    async def _secure(self):
        raw, cipher = await self.flights.agree(self.accepts)
        Secured(raw, cipher, Deciphering(), 1.0).begin(self.heard)

    def flight(self):
        with contextlib.suppress(ssl.SSLWantReadError):
            self.tls.do_handshake()
        return self.outgoing.read()

    async def next_flight(self):
        async with asyncio.timeout(5):
            while not (flight := self.flight()):
                self.incoming.write(await self.loop.sock_recv(self.socket, 65_536))
        return flight

    def sealed(self, words):
        self.tls.write(words)
        return self.outgoing.read()

    async def is_unanswered(self):
        await asyncio.sleep(0.05)
        with contextlib.suppress(BlockingIOError):
            self.socket.recv(1, socket.MSG_PEEK)
            return False
        return True


async def until(is_so):
    for _ in range(5_000):
        if is_so():
            return
        await asyncio.sleep(0.001)
    pytest.fail("it did not come about")


@pytest.fixture(params=[uvloop.run, asyncio.run], ids=["uvloop", "asyncio"])
def run(request):
    return request.param


@pytest.fixture(scope="module")
def pairs(tmp_path_factory):
    folder = tmp_path_factory.mktemp("certificates")
    ca = authority(folder)
    return ca, signed(folder, ca, "server", "/CN=server"), signed(folder, ca, "ann", "/CN=ann")


@pytest.fixture
def contexts(pairs):
    ca, server, ann = pairs
    accepts = server_context(
        certificate=server.certificate, key=server.key, authorities=ca.certificate, clients=REQUIRED
    )
    dials = ssl.create_default_context(cafile=ca.certificate)
    dials.load_cert_chain(ann.certificate, ann.key)
    return accepts, dials


@pytest.mark.parametrize("version", VERSIONS)
def test_each_flight_waits_for_a_turn_and_has_none_while_the_caller_thinks(run, contexts, version):
    async def story():
        async with Call(contexts, version) as call:
            securing = call.secure()
            for _ in range(2):
                flight = await call.next_flight()
                with call.turns:
                    call.socket.sendall(flight)
                    assert await call.is_unanswered()
                    assert not securing.done()
            await asyncio.wait_for(securing, 5)
            assert call.heard.transport.get_extra_info("peercert")["subject"] == (
                (("commonName", "ann"),),
            )

    run(story())


def test_the_rest_of_a_flight_waits_like_its_beginning(run, contexts):
    async def story():
        async with Call(contexts) as call:
            securing, hello = call.secure(), call.flight()
            call.socket.sendall(hello[:1])
            assert await call.is_unanswered()
            with call.turns:
                call.socket.sendall(hello[1:])
                assert await call.is_unanswered()
            call.socket.sendall(await call.next_flight())
            await asyncio.wait_for(securing, 5)

    run(story())


@pytest.mark.parametrize("size", [1, 100_000, 3_000_000])
def test_what_follows_the_last_flight_is_heard_in_order_and_needs_no_turn(run, contexts, size):
    words = (bytes(range(251)) * (size // 251 + 1))[:size]

    async def story():
        async with Call(contexts) as call:
            call.socket.sendall(call.flight())
            await asyncio.sleep(0.01)  # it has come before anybody asks for it
            securing = call.secure()
            last = await call.next_flight()
            await call.loop.sock_sendall(call.socket, last + call.sealed(words))
            await until(lambda: len(call.heard.said) == size)
            with call.turns:
                call.socket.sendall(call.sealed(b"more"))
                await until(lambda: call.heard.said == words + b"more")
            await securing

    run(story())


def test_a_request_is_answered_though_the_caller_ends_its_words_right_behind_it(run, contexts):
    async def story():
        async with Call(contexts) as call:
            call.heard.data_received = lambda data: call.heard.transport.write(data + b"?")
            securing = call.secure()
            call.socket.sendall(call.flight())
            call.socket.sendall(await call.next_flight() + call.sealed(b"ruok"))
            call.socket.shutdown(socket.SHUT_WR)
            await asyncio.wait_for(securing, 5)
            await until(lambda: "lost" in call.heard.events)
            while sent := await call.loop.sock_recv(call.socket, 65_536):
                call.incoming.write(sent)
            assert call.tls.read() == b"ruok?"

    run(story())


def test_who_waits_for_a_turn_cannot_fill_the_memory(run, contexts):
    async def story():
        async with Call(contexts) as call:
            with call.turns:
                securing = call.secure()
                call.socket.send(bytes(100_000))
                assert await call.is_unanswered()
                assert 0 < len(call.flights._kept) <= 2 * PIECE_BYTES
            with pytest.raises(ssl.SSLError):
                await asyncio.wait_for(securing, 5)

    run(story())


@pytest.mark.parametrize("flights", [None, 0, 1], ids=["at once", "silent", "after its hello"])
def test_who_hangs_up_half_way_is_an_error_and_no_connection(run, contexts, flights):
    async def story():
        async with Call(contexts) as call:
            if flights is None:
                call.socket.close()
                await until(call.raw.is_closing)
            securing = call.secure()
            if flights:
                call.socket.sendall(call.flight())
                await call.next_flight()
            call.socket.close()
            with pytest.raises(ConnectionError):
                await asyncio.wait_for(securing, 5)
            assert call.heard.events == []

    run(story())


@pytest.mark.parametrize("turns", range(1, 9))
@pytest.mark.parametrize("flights", [1, 2])
def test_given_up_at_any_moment_it_is_closed_or_handed_over(run, contexts, flights, turns):
    async def story():
        async with Call(contexts) as call:
            securing = call.secure()
            call.socket.sendall(call.flight())
            if flights == 2:
                call.socket.sendall(await call.next_flight())
            for _ in range(turns):
                await asyncio.sleep(0)
            securing.cancel()
            await asyncio.wait([securing])
            assert call.raw.is_closing() == securing.cancelled() == (call.heard.events == [])

    run(story())


@pytest.mark.parametrize("ends", ["with a key", "hanging up", "with nonsense", "given up"])
def test_a_node_needs_no_collector_to_free_it(contexts, ends):
    """Python's own loop ties an error and its frames into a circle; a node does not run on it."""

    async def story():
        async with Call(contexts) as call:
            securing = call.secure()
            call.socket.sendall(call.flight())
            last = await call.next_flight()
            call.socket.sendall({"with a key": last, "with nonsense": bytes(99)}.get(ends, b""))
            if ends == "hanging up":
                call.socket.close()
            elif ends == "given up":
                securing.cancel()
            await asyncio.wait([securing], timeout=5)
            assert securing.cancelled() or (securing.exception() is None) == (ends == "with a key")
        del call.flights, securing
        assert not any(type(each) is Flights for each in gc.get_objects())

    gc.collect()
    gc.disable()
    try:
        uvloop.run(story())
    finally:
        gc.enable()


@pytest.mark.parametrize("version", VERSIONS)
def test_who_is_not_let_in_is_told_why(run, pairs, contexts, version):
    async def story():
        unknown = ssl.create_default_context(cafile=pairs[0].certificate)
        async with Call((contexts[0], unknown), version) as call:
            securing = call.secure()
            call.socket.sendall(call.flight())
            call.socket.sendall(await call.next_flight())
            with pytest.raises(ssl.SSLError):
                await asyncio.wait_for(securing, 5)
            call.incoming.write(await call.loop.sock_recv(call.socket, 65_536))
            with pytest.raises(ssl.SSLError, match="ALERT"):
                call.tls.read()

    run(story())
