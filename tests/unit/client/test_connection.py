"""One connection, and what it hands over to its owner."""

import asyncio
import socket
from unittest.mock import Mock, call

import pytest

from coordsvc_client.connection import Connection
from coordsvc_client.endpoints import parse_address
from coordsvc_client.greeting import Greeting, Verdict
from coordsvc_client.wire import ops
from coordsvc_client.wire.framing import encode_frame


def doer(*methods):
    """A stand-in whose methods return nothing, which compiled callers check."""
    return Mock(spec=methods, **{f"{name}.return_value": None for name in methods})


@pytest.fixture
def owner():
    return doer("receive", "poke", "lost")


@pytest.fixture
def connection(owner):
    made = Connection(owner, parse_address("n1:2181"))
    made.connection_made(doer("write"))
    return made


def test_its_owner_hears_of_bytes_of_room_to_write_and_of_the_end(connection, owner):
    connection.data_received(b"words")
    connection.pause_writing()
    assert connection.paused
    connection.resume_writing()
    connection.connection_lost(None)
    assert (connection.paused, connection.gone, connection.judged.is_set()) == (False, True, True)
    assert owner.mock_calls == [
        call.receive(connection, b"words"),
        call.poke(),
        call.lost(connection),
    ]


def test_before_it_is_in_use_the_bytes_belong_to_the_greeting(connection, owner):
    greeting = Greeting(b"hello", session=0, at=0)
    welcome = encode_frame([[ops.WELCOME]])
    connection.greet(greeting)
    connection.transport.write.assert_called_once_with(b"hello")
    connection.data_received(welcome[:3])
    assert not connection.judged.is_set()
    connection.data_received(welcome[3:])
    assert greeting.verdict is Verdict.TAKE
    assert connection.judged.is_set()
    assert owner.mock_calls == []


def test_one_that_has_ended_is_not_greeted(connection):
    connection.connection_lost(None)
    connection.greet(Greeting(b"hello", session=0, at=0))
    connection.transport.write.assert_not_called()


def test_one_that_has_sent_its_rest_after_the_servers_end_can_be_dropped(owner):
    """A proxy passes an end on, and reads on. Python's own loop then raises at `abort`."""

    async def run(ours, theirs):
        loop = asyncio.get_running_loop()
        made = Connection(owner, parse_address("n1:2181"))
        transport, _ = await loop.create_connection(lambda: made, sock=ours)
        transport.write(bytes(4 << 20))
        theirs.shutdown(socket.SHUT_WR)
        for _ in range(5):
            await asyncio.sleep(0)
        assert transport.is_closing()
        theirs.setblocking(False)
        while await loop.sock_recv(theirs, 1 << 20):
            pass
        assert made.gone
        made.drop()

    ours, theirs = socket.socketpair()
    with ours, theirs, asyncio.Runner(loop_factory=asyncio.SelectorEventLoop) as runner:
        runner.run(run(ours, theirs))
