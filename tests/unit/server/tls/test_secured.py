"""A connection over TLS: first between two stand-ins, then on sockets of both event loops."""

import asyncio
import contextlib
import gc
import itertools
import socket
import ssl
from unittest.mock import Mock

import pytest

from coordsvc.server.tls import secured
from coordsvc.server.tls.deciphering import SHARE_S, Deciphering
from coordsvc.server.tls.secured import ANSWERS_BYTES_MAX, RECORD_BYTES, TURN_S, Cipher, Secured
from tests.unit.server.tls import test_flights
from tests.unit.server.tls.test_flights import VERSIONS, until

contexts, pairs, run = test_flights.contexts, test_flights.pairs, test_flights.run

RECORDS_PER_ROUND = round(SHARE_S / TURN_S)


class Heard(asyncio.Protocol):
    """What a protocol is told."""

    def __init__(self):
        self.said, self.events, self.closes_itself = b"", [], False

    def data_received(self, data):
        assert not self.events
        self.said += data

    def eof_received(self):
        self.events.append("end")
        return self.closes_itself

    def connection_lost(self, _exc):
        self.events.append("lost")


class Wire(asyncio.Transport):
    """Stands in for a socket's transport."""

    def __init__(self):
        self.reads, self.sent, self.ends = False, b"", []

    def set_protocol(self, protocol):
        pass

    def pause_reading(self):
        self.reads = False

    def resume_reading(self):
        self.reads = True

    def write(self, data):
        assert not self.ends
        self.sent += data

    def write_eof(self):
        self.ends.append("eof")

    def close(self):
        self.ends.append("close")

    def abort(self):
        self.ends.append("abort")

    def is_closing(self):
        return self.ends not in ([], ["eof"])


class Call:
    """A caller and a node that have agreed on a key."""

    def __init__(self, contexts, version=ssl.TLSVersion.TLSv1_3):
        accepts, dials = contexts
        dials.maximum_version = version
        self.incoming, self.outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.tls = dials.wrap_bio(self.incoming, self.outgoing, server_hostname="localhost")
        self.cipher, self.heard = Cipher.of_a_server(accepts), Heard()
        for side in [self.tls, self.cipher.tls] * 3:
            with contextlib.suppress(ssl.SSLWantReadError):
                side.do_handshake()
            self.cipher.incoming.write(self.outgoing.read())
            self.incoming.write(self.cipher.outgoing.read())

    def over(self, wire, port=None, shutdown_s=30.0):
        self.wire = wire
        self.node = Secured(wire, self.cipher, port or Deciphering(), shutdown_s)
        self.node.begin(self.heard)
        return self

    def sealed(self, words):
        self.tls.write(words)
        return self.outgoing.read()

    def last_word(self):
        with contextlib.suppress(ssl.SSLWantReadError):
            self.tls.unwrap()
        return self.outgoing.read()

    def opened(self, sent):
        """Return what the node has said, and whether that it is all."""
        self.incoming.write(sent)
        said = []
        try:
            while words := self.tls.read(RECORD_BYTES):
                said.append(words)
        except ssl.SSLWantReadError:
            return b"".join(said), False
        except ssl.SSLZeroReturnError:
            pass
        return b"".join(said), True


def some(size):
    return (bytes(range(251)) * (size // 251 + 1))[:size]


async def rounds(count):
    for _ in range(count):
        await asyncio.sleep(0)


@pytest.fixture
def call(contexts):
    return Call(contexts).over(Wire())


@pytest.fixture
def costly(monkeypatch):
    """Each piece that is deciphered takes a little more than a turn."""
    ticks = itertools.count()
    monkeypatch.setattr(secured, "perf_counter", lambda: next(ticks) * 1.01 * TURN_S)


@pytest.mark.usefixtures("costly")
async def test_what_is_costly_is_spread_over_rounds_and_no_more_is_read_meanwhile(call):
    words = some(3 * RECORDS_PER_ROUND * RECORD_BYTES)
    call.node.data_received(call.sealed(words))
    while call.heard.said != words:
        assert not call.wire.reads
        before = len(call.heard.said)
        await rounds(1)
        assert 0 < len(call.heard.said) - before <= RECORDS_PER_ROUND * RECORD_BYTES
    assert call.wire.reads


@pytest.mark.usefixtures("costly")
async def test_a_crowd_has_one_share_and_a_ping_does_not_wait_for_it(contexts):
    port = Deciphering()
    *crowd, other = (Call(contexts).over(Wire(), port) for _ in range(2 * RECORDS_PER_ROUND))
    for call in crowd:
        call.node.data_received(call.sealed(some(1_000)))
    assert 0 < sum(bool(call.heard.said) for call in crowd) <= RECORDS_PER_ROUND
    other.node.data_received(other.sealed(b"ping"))
    assert other.heard.said == b"ping"
    await rounds(5)
    assert {(call.heard.said, call.wire.reads) for call in crowd} == {(some(1_000), True)}


@pytest.mark.usefixtures("costly")
async def test_a_long_read_goes_behind_the_others_after_its_turn(contexts):
    port = Deciphering()
    first, second = (Call(contexts).over(Wire(), port) for _ in range(2))
    first.node.data_received(first.sealed(some(5 * RECORDS_PER_ROUND * RECORD_BYTES)))
    second.node.data_received(second.sealed(some(1_000)))
    await rounds(1)
    assert second.heard.said == some(1_000)
    assert not first.wire.reads


@pytest.mark.usefixtures("costly")
@pytest.mark.parametrize("ends_by", ["TLS", "TCP"])
async def test_a_pause_holds_back_what_has_come_and_its_end(call, ends_by):
    words = some(4 * RECORD_BYTES)
    call.node.data_received(call.sealed(words) + (call.last_word() if ends_by == "TLS" else b""))
    call.node.pause_reading()
    if ends_by == "TCP":
        call.node.eof_received()
    before = call.heard.said
    await rounds(5)
    assert (call.heard.said, call.heard.events, call.wire.reads) == (before, [], False)
    call.node.resume_reading()
    assert call.heard.said == before, "it is not called back from within its own call"
    await rounds(5)
    assert (call.heard.said, call.heard.events) == (words, ["end"])
    assert call.wire.ends == ["close"]


async def test_a_pause_is_the_sockets(call):
    for ask, reads in ((call.node.pause_reading, False), (call.node.resume_reading, True)):
        ask()
        assert call.wire.reads == reads


async def test_who_pauses_at_the_last_words_can_answer_them_before_the_end(call):
    call.heard.data_received = lambda _: call.node.pause_reading()
    call.node.data_received(call.sealed(b"ask") + call.last_word() + b"and what is no TLS")
    await rounds(3)
    assert not call.heard.events
    call.node.write(b"answer")
    call.node.resume_reading()
    await rounds(1)
    assert call.opened(call.wire.sent) == (b"answer", True)


async def test_the_end_is_told_once_and_closing_may_be_left_to_the_protocol(call):
    call.heard.closes_itself = True
    call.node.data_received(call.last_word())
    assert call.node.eof_received()
    await rounds(3)
    assert (call.heard.events, call.wire.ends, call.wire.reads) == (["end"], [], False)


@pytest.mark.parametrize("version", VERSIONS)
async def test_it_may_come_in_any_pieces(contexts, version):
    call = Call(contexts, version).over(Wire())
    sealed = call.sealed(some(RECORD_BYTES + 9)) + call.sealed(b"!")
    for at in range(0, len(sealed), 7):
        call.node.data_received(sealed[at : at + 7])
    await until(lambda: call.heard.said == some(RECORD_BYTES + 9) + b"!")


async def test_a_forged_record_ends_it_and_nothing_behind_that_is_heard(call):
    forged = bytearray(call.sealed(b"one"))
    forged[-1] ^= 1
    call.node.data_received(bytes(forged) + call.sealed(b"two"))
    await rounds(3)
    assert (call.heard.said, call.heard.events, call.wire.ends) == (b"", [], ["abort"])


@pytest.mark.usefixtures("costly")
async def test_nothing_is_heard_behind_what_the_protocol_has_failed_at(call):
    asyncio.get_running_loop().set_exception_handler(lambda *_: None)
    call.node.data_received(call.sealed(some(9 * RECORD_BYTES)))
    failed = []
    call.heard.data_received = lambda data: failed.append(data) or 1 / 0
    await rounds(5)
    assert (len(failed), call.wire.ends) == (1, ["abort"])


async def test_a_protocol_that_fails_to_begin_leaves_no_connection(contexts):
    call = Call(contexts)
    call.heard.connection_made = lambda _: 1 / 0
    with pytest.raises(ZeroDivisionError):
        call.over(Wire())
    assert call.wire.ends == ["abort"]


async def test_what_tls_itself_has_to_answer_leaves_at_once(call):
    """Such as that it will not negotiate anew; Python has no way to ask for that."""
    call.cipher.outgoing.write(b"no")
    call.node.data_received(call.sealed(b"ask"))
    assert call.wire.sent == b"no"
    call.node.close()
    call.cipher.outgoing.write(b"too late")
    call.node.data_received(call.sealed(b"ask"))
    assert call.wire.ends == ["eof"]


async def test_who_has_tls_answer_much_more_than_the_protocol_does_is_cut_off(call):
    for more, ends in ((0, []), (0, []), (1, ["abort"])):
        call.node.write(b"answer")
        for part in (ANSWERS_BYTES_MAX, more):
            call.cipher.outgoing.write(bytes(part))
            call.node.data_received(call.sealed(b"ask"))
        await rounds(2)
        assert call.wire.ends == ends


async def test_the_certificate_is_known_though_the_caller_shakes_hands_again(contexts):
    call = Call(contexts)
    tls = Mock(wraps=call.cipher.tls)
    call.cipher = call.cipher._replace(tls=tls)
    call.over(Wire())
    tls.getpeercert.side_effect = ValueError("handshake not done yet")
    assert call.node.get_extra_info("peercert")["subject"] == ((("commonName", "ann"),),)


@pytest.mark.usefixtures("costly")
async def test_a_protocol_that_can_vouches_for_who_waits_in_the_line(contexts):
    port, calls = Deciphering(), [Call(contexts) for _ in range(2)]
    calls[1].heard.vouch = Mock()
    for call in calls:
        call.over(Wire(), port).node.data_received(call.sealed(some(20 * RECORD_BYTES)))
    await rounds(1)
    assert calls[1].heard.vouch.called


async def test_where_tls_cannot_write_the_connection_ends_and_the_writer_goes_on(contexts):
    call = Call(contexts)
    call.cipher = call.cipher._replace(tls=Mock(**{"write.side_effect": ssl.SSLWantReadError}))
    call.over(Wire()).node.write(b"answer")
    assert call.wire.ends == ["abort"]


class Gauge:
    """Stands before one of OpenSSL's buffers, and notes the most that it has held."""

    def __init__(self, buffer):
        self.buffer, self.most = buffer, 0

    def __getattr__(self, name):
        self.most = max(self.most, self.buffer.pending)
        return getattr(self.buffer, name)


async def test_the_buffers_of_openssl_never_hold_more_than_a_record(contexts):
    """Or each who once sent a megabyte, or was sent one, would keep one."""
    call, words = Call(contexts), some(9 * RECORD_BYTES + 1)
    gauges = Gauge(call.cipher.incoming), Gauge(call.cipher.outgoing)
    call.cipher = Cipher(call.cipher.tls, *gauges)
    call.over(Wire()).node.data_received(call.sealed(words))
    call.node.write(words)
    await until(lambda: call.heard.said == words)
    assert call.opened(call.wire.sent) == (words, False)
    assert [gauge.most // RECORD_BYTES for gauge in gauges] == [1, 1]


@pytest.mark.usefixtures("costly")
@pytest.mark.parametrize("end", [Secured.close, Secured.abort])
async def test_nothing_is_sent_or_heard_once_it_is_closing(call, end):
    call.node.data_received(call.sealed(some(9 * RECORD_BYTES)))
    end(call.node)
    before = call.heard.said, call.wire.sent, list(call.wire.ends)
    call.node.write(b"late")
    call.node.close()
    call.node.data_received(call.sealed(b"late"))
    await rounds(5)
    assert call.node.is_closing()
    assert (call.heard.said, call.wire.sent, call.wire.ends) == before


async def test_once_it_is_lost_no_deadline_keeps_it(contexts):
    call = Call(contexts).over(Wire(), shutdown_s=0)
    call.node.close()
    call.node.connection_lost(None)
    await asyncio.sleep(0.01)
    assert call.wire.ends == ["eof"]


@pytest.mark.usefixtures("costly")
@pytest.mark.parametrize("ends_by", ["TLS", "TCP"])
async def test_what_comes_after_close_takes_turns_too_up_to_its_end(call, ends_by):
    call.node.pause_reading()
    for ask in (call.node.close, call.node.pause_reading):
        ask()
        assert call.wire.reads
    call.node.data_received(call.sealed(some(3 * RECORD_BYTES)))
    assert not call.wire.reads
    await rounds(3)
    assert (call.wire.reads, call.wire.ends) == (True, ["eof"])
    if ends_by == "TLS":
        call.node.data_received(call.last_word())
    else:
        call.node.eof_received()
    await rounds(3)
    assert (call.heard.said, call.heard.events, call.wire.ends) == (b"", [], ["eof", "close"])


async def test_what_is_no_tls_is_cut_off_after_close_too(call):
    call.node.close()
    call.node.data_received(bytes(99))
    assert call.wire.ends == ["eof", "abort"]


@contextlib.asynccontextmanager
async def on_sockets(contexts, shutdown_s=30.0):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        caller = socket.create_connection(listener.getsockname())
        own, _ = listener.accept()
    caller.setblocking(False)
    loop, complaints = asyncio.get_running_loop(), []
    loop.set_exception_handler(lambda _, about: complaints.append(about))
    raw, _ = await loop.connect_accepted_socket(asyncio.Protocol, own)
    call = Call(contexts)
    call.heard.vouch = Mock()
    call.over(raw, shutdown_s=shutdown_s)
    with caller:
        yield call, caller
    await until(lambda: "lost" in call.heard.events)
    assert not complaints


async def all_from(caller):
    parts = []
    async with asyncio.timeout(10):
        while part := await asyncio.get_running_loop().sock_recv(caller, 1 << 20):
            parts.append(part)
    return b"".join(parts)


def test_all_that_was_written_arrives_though_the_caller_talks_on_after_close(run, contexts):
    async def story():
        async with on_sockets(contexts) as (call, caller):
            call.node.write(some(8_000_000))
            call.node.close()
            await asyncio.get_running_loop().sock_sendall(caller, call.sealed(some(8_000_000)))
            assert call.opened(await all_from(caller)) == (some(8_000_000), True)
            assert (call.heard.said, call.heard.events) == (b"", [])

    run(story())


@pytest.mark.parametrize("size", [0, 20_000_000], ids=["hang up", "read"])
def test_a_caller_that_does_not_is_cut_off(run, contexts, size):
    async def story():
        async with on_sockets(contexts, shutdown_s=0.05) as (call, _):
            call.node.write(bytes(size))
            call.node.close()
            await until(lambda: call.heard.events == ["lost"])

    run(story())


def test_the_protocol_is_told_when_too_much_is_unsent_and_when_no_longer(run, contexts):
    async def story():
        async with on_sockets(contexts) as (call, caller):
            told = []
            call.heard.pause_writing = lambda: told.append("pause")
            call.heard.resume_writing = lambda: told.append("resume")
            call.node.set_write_buffer_limits(high=20_000_000)
            for so_far in ([], ["pause"]):
                call.node.write(bytes(18_000_000))
                await rounds(3)
                assert told == so_far
            call.node.close()
            await all_from(caller)
            assert told == ["pause", "resume"]

    run(story())


def test_it_tells_who_is_there(run, contexts):
    async def story():
        async with on_sockets(contexts) as (call, caller):
            ask = call.node.get_extra_info
            assert ask("peercert")["subject"] == ((("commonName", "ann"),),)
            assert (ask("sslcontext"), ask("peername")) == (contexts[0], caller.getsockname())
            assert ask("nothing", 7) == 7

    run(story())


@pytest.mark.parametrize("end", [Secured.close, Secured.abort, Secured.resume_reading])
def test_a_node_needs_no_collector_to_free_it(run, contexts, end):
    async def story():
        async with on_sockets(contexts) as (call, _):
            call.heard.transport = call.node
            end(call.node)
        del call
        assert not any(type(each) is Secured for each in gc.get_objects())

    gc.collect()
    gc.disable()
    try:
        run(story())
    finally:
        gc.enable()
