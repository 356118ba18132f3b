"""Accepting many at once, on the event loop of a node."""

import asyncio
import contextlib
import os
from socket import IPPROTO_TCP, SO_KEEPALIVE, SOL_SOCKET, TCP_KEEPIDLE, create_connection

import pytest
import uvloop

from coordsvc.server.clients import listening
from coordsvc.server.clients.listening import ACCEPTED_PER_TURN, Listeners

COMING = 96


async def accept(*, secure):
    """Return the turns that it takes to accept a crowd, and the room for connections."""
    listeners, transports = Listeners(), []

    class Accepted(asyncio.Protocol):
        connection_made = staticmethod(transports.append)

    await listeners.add(Accepted, "127.0.0.1", 0, secure=secure)
    place, turns = listeners.servers[0].sockets[0].getsockname(), 0
    with contextlib.ExitStack() as crowd:
        for _ in range(COMING):
            crowd.enter_context(create_connection(place))
        while len(transports) < COMING:
            turns += 1
            await asyncio.sleep(0)
    for transport in transports:
        transport.close()
    await listeners.close()
    try:
        with pytest.raises(ConnectionRefusedError):  # any copy that stayed open would take it
            create_connection(place).close()
    finally:
        for server in (*listeners.servers, *listeners._copies):  # or the loop would never end
            server.close()
    return turns, listeners.room


def test_a_crowd_is_accepted_in_few_turns(monkeypatch):
    monkeypatch.setattr(listening, "left_for_clients", lambda: 10_000)
    turns, room = uvloop.run(accept(secure=False))
    assert turns <= COMING // ACCEPTED_PER_TURN + 2
    assert room == 10_000 - 60


@pytest.mark.parametrize("secure", [False, True])
def test_a_connection_inherits_that_the_kernel_watches_over_it(secure):
    async def options_of_one():
        listeners, accepted = Listeners(), asyncio.Queue()

        class Accepted(asyncio.Protocol):
            connection_made = staticmethod(accepted.put_nowait)

        await listeners.add(Accepted, "127.0.0.1", 0, secure=secure)
        place = listeners.servers[0].sockets[0].getsockname()
        async with contextlib.AsyncExitStack() as stack:
            stack.push_async_callback(listeners.close)
            stack.enter_context(create_connection(place))
            with contextlib.closing(await accepted.get()) as transport:
                option = transport.get_extra_info("socket").getsockopt
                return option(SOL_SOCKET, SO_KEEPALIVE), option(IPPROTO_TCP, TCP_KEEPIDLE)

    assert uvloop.run(options_of_one()) == (1, 60)


@pytest.mark.parametrize(
    ("left", "secure", "due"),
    [(896, False, 884), (64, False, 64), (896, True, 884), (9_000, True, 8_972)],
)
def test_few_descriptors_and_a_port_with_tls_have_few_copies_or_none(
    monkeypatch, left, secure, due
):
    monkeypatch.setattr(listening, "left_for_clients", lambda: left)
    assert uvloop.run(accept(secure=secure))[1] == due


def test_a_port_has_a_high_copy_which_does_not_keep_it_open(monkeypatch):
    copied = []
    monkeypatch.setattr(listening, "high_copy", lambda low: copied.append(low) or os.dup(low))
    uvloop.run(accept(secure=False))
    assert len(copied) == 1
