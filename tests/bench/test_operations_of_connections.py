"""Calls counted for requests that come one by one over many connections: the same in every run.

The bounds are a little above what is needed now. Raise one only with a reason that is worth it.
"""

from __future__ import annotations

import asyncio
from unittest.mock import Mock

import pytest

from coordsvc.protocols.zookeeper.hall import ZooKeeperHall
from coordsvc.server.clients.sockets import ClientPort, ClientSocket
from coordsvc.server.counters import Counters
from coordsvc.server.intake import Intake
from coordsvc_client.client import TreeClient
from coordsvc_client.conversation import Conversation
from coordsvc_client.endpoints import Endpoints, parse_address
from coordsvc_client.link import Link
from coordsvc_client.wire import ops
from coordsvc_client.wire.framing import encode_frame
from tests.bench.counting import Calls
from tests.bench.flows import FLOWS, Run
from tests.bench.lockstep import PATH, Group
from tests.bench.tally import Tally

CONNECTIONS = 20
ROUNDS = 20
STAT = [1] * 13


class Ends:
    """The transports of some connections; keeps what was written last."""

    def __init__(self) -> None:
        self.written: list[bytes] = []

    def transport(self) -> Mock:
        known = {"peername": ("10.0.0.1", 1)}
        ours = {"write": self.written.append, "get_extra_info": known.get}
        return Mock(spec=asyncio.Transport, **ours)

    def taken(self) -> list[bytes]:
        written, self.written[:] = self.written[:], []
        return written


async def linked(ends: Ends) -> tuple[list[TreeClient], list[asyncio.Protocol]]:
    """Return clients that were welcomed, and where what comes for each is to be handed in."""
    wires: list[asyncio.Protocol] = []

    async def dial(make: object, _host: str, _port: int) -> Mock:
        assert callable(make)
        wire, transport = make(), ends.transport()
        wire.connection_made(transport)
        wires.append(wire)
        return transport

    clients = []
    for _ in range(CONNECTIONS):
        talk = Conversation(make_password=lambda: b"p" * 16, timeout_ms=30_000)
        places = Endpoints([parse_address("127.0.0.1:1")], lambda _below: 0)
        clients.append(TreeClient(Link(talk, places, dial=dial)))
    while len(ends.written) < CONNECTIONS:
        await asyncio.sleep(0)
    welcome = [ops.WELCOME, 5, b"p" * 16, 30_000, 7, "n1", "n1", "127.0.0.1:1", "bench"]
    for wire in wires:
        wire.data_received(encode_frame([welcome]))
    await asyncio.sleep(0)
    return clients, wires


@pytest.mark.parametrize(("workload", "most"), [("write", 25), ("local", 23)])
async def test_an_answer_and_the_next_request_take_few_calls_of_a_client(
    workload: str, most: int
) -> None:
    ends = Ends()
    clients, wires = await linked(ends)
    ends.taken()
    run = Run({"value_bytes": 100, "keys": 10})
    for client in clients:
        FLOWS[workload](run, client, 0).start()
    await asyncio.sleep(0)
    value = STAT if workload == "write" else [b"v" * 100, STAT]
    with Calls() as calls:
        for number in range(ROUNDS):
            assert len(ends.taken()) == CONNECTIONS, "nothing waits for another turn of the loop"
            answer = encode_frame([[number + 1, 0, 8, value]])
            for wire in wires:
                wire.data_received(answer)
    each = calls.count / ROUNDS / CONNECTIONS
    assert each <= most, f"{each:.1f} calls for an operation"
    assert calls.interpreted(at_least=ROUNDS) == {"SessionClient.submit"}
    await asyncio.gather(*(client.link.close() for client in clients))


async def test_an_event_takes_few_calls_of_a_client_and_no_other_turn_of_the_loop() -> None:
    ends = Ends()
    clients, wires = await linked(ends)
    tally = Tally(ROUNDS * CONNECTIONS)
    streams = [client.watch(PATH, data=False) for client in clients]
    listening = asyncio.gather(*(stream.each(tally.event) for stream in streams))
    await asyncio.sleep(0)
    for wire in wires:
        wire.data_received(encode_frame([[1, 0, 7, 7]]))
    await asyncio.sleep(0)
    with Calls() as calls:
        for revision in range(8, 8 + ROUNDS):
            event = encode_frame([[ops.EVENT, 1, ops.CHANGED, PATH, revision, STAT, None]])
            for wire in wires:
                wire.data_received(event)
            await asyncio.sleep(0)
    assert tally.complete.is_set()
    each = calls.count / ROUNDS / CONNECTIONS
    assert each <= 22, f"{each:.1f} calls for an event, from the socket to the listener"
    assert not calls.interpreted(at_least=ROUNDS)
    for stream in streams:
        await stream.aclose()
    await listening
    await asyncio.gather(*(client.link.close() for client in clients))


async def test_a_local_read_takes_few_calls_of_a_server_and_leaves_at_once() -> None:
    group, ends = Group(), Ends()
    group.begin()
    group.write(1)
    hall = group.leader.hall
    zookeeper = ZooKeeperHall(group.leader.replica, [], lambda: b"p" * 16)
    port = ClientPort(hall, zookeeper, Mock(counters=Counters(), stopped=False, heard=0))
    port.intake = Intake(clock=float)  # it stands still, as the loop does here
    sockets = [ClientSocket(port) for _ in range(CONNECTIONS)]
    hello = [ops.HELLO, ops.MAGIC, [1], ops.NO_SESSION, b"", 10_000, 0, "c"]
    for socket in sockets:
        socket.connection_made(ends.transport())
        socket.data_received(encode_frame(hello))
    ends.taken()
    with Calls() as calls:
        for number in range(ROUNDS):
            request = encode_frame([ops.GET, number + 1, ops.STALE, 0, PATH])
            for socket in sockets:
                socket.data_received(request)
            assert len(ends.taken()) == CONNECTIONS
    each = calls.count / ROUNDS / CONNECTIONS
    assert each <= 20, f"{each:.1f} calls for a read"
    assert not calls.interpreted(at_least=ROUNDS)
    assert hall.dirty == []
