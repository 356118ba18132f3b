"""Accepting many at once, on the event loop of a node."""

import asyncio
import contextlib
from socket import create_connection

import pytest
import uvloop

from coordsvc.server import listening
from coordsvc.server.listening import ACCEPTED_PER_TURN, Listeners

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
    listeners.close()
    await asyncio.sleep(0)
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


@pytest.mark.parametrize(
    ("left", "secure", "due"), [(896, False, 884), (64, False, 64), (896, True, 896)]
)
def test_few_descriptors_and_a_port_with_tls_have_few_copies_or_none(
    monkeypatch, left, secure, due
):
    monkeypatch.setattr(listening, "left_for_clients", lambda: left)
    assert uvloop.run(accept(secure=secure))[1] == due
