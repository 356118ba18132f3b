"""Taking turns at agreeing on a key, on the event loop of a node and on Python's own."""

import asyncio
import contextlib
import socket
import ssl
import sys
from collections import Counter

import pytest
import uvloop

from coordsvc.server.tls import turns
from coordsvc.server.tls.contexts import NONE, server_context
from coordsvc.server.tls.handshakes import Handshakes
from tests.certificates import authority, signed

CROWD = 30

pytestmark = pytest.mark.parametrize("run", [uvloop.run, asyncio.run], ids=["uvloop", "asyncio"])


class Door:
    """A queue, those who wait in it, and the turn of the loop in which each handshake began."""

    def __init__(self, server, ca):
        self.tls = server_context(
            certificate=server.certificate, key=server.key, authorities=None, clients=NONE
        )
        self.tls.sni_callback = lambda *_: self.begun.append(self.turn)
        self.trust = ssl.create_default_context(cafile=ca.certificate)
        self.handshakes = Handshakes()
        self.begun, self.turn = [], 0
        self.open = contextlib.ExitStack()

    def hello(self):
        said = ssl.MemoryBIO()
        with pytest.raises(ssl.SSLWantReadError):
            self.trust.wrap_bio(ssl.MemoryBIO(), said, server_hostname="localhost").do_handshake()
        return said.read()

    def comes(self, words, *, within_s=30.0, protocol=asyncio.Protocol):
        """Return the caller's socket, the node's, and what attends to that."""
        with socket.create_server(("127.0.0.1", 0)) as listener:
            caller = self.open.enter_context(socket.create_connection(listener.getsockname()))
            own, _ = listener.accept()
        caller.sendall(words)
        for each in (caller, own):
            each.setblocking(False)
        agreeing = self.handshakes.agree(protocol(), own, self.tls, within_s, 1.0)
        return caller, own, asyncio.create_task(agreeing)

    async def count_turns(self, *, until):
        async with asyncio.timeout(20):
            while len(self.begun) < until:
                self.turn += 1
                await asyncio.sleep(0)


@pytest.fixture(scope="module")
def pairs(tmp_path_factory):
    folder = tmp_path_factory.mktemp("certificates")
    ca = authority(folder)
    return signed(folder, ca, "server", "/CN=server"), ca


@pytest.fixture
def door(pairs, no_other_work):
    it = Door(*pairs)
    with it.open:
        yield it


async def until_closed(caller):
    async with asyncio.timeout(5):
        with contextlib.suppress(ConnectionResetError):
            while await asyncio.get_running_loop().sock_recv(caller, 65_536):
                pass


async def end(crowd):
    """Have the node stop, and see that it leaves no connection open."""
    for *_, agreeing in crowd:
        agreeing.cancel()
    await asyncio.gather(*(agreeing for *_, agreeing in crowd), return_exceptions=True)
    for caller, *_ in crowd:
        await until_closed(caller)


@pytest.mark.parametrize("silent_turns", [0, 3 * CROWD])
def test_of_a_crowd_few_begin_in_one_turn(run, door, silent_turns):
    async def story():
        crowd = [door.comes(b"") for _ in range(CROWD)]
        for _ in range(silent_turns):
            await asyncio.sleep(0)
        for caller, *_ in crowd:
            caller.sendall(door.hello())
        await door.count_turns(until=CROWD)
        await end(crowd)

    run(story())
    assert max(Counter(door.begun).values()) <= turns.AT_LEAST
    assert door.turn < CROWD + 20


def test_nor_do_many_go_on_in_one_turn_who_began_with_a_byte(run, door, monkeypatch):
    monkeypatch.setattr(turns, "SHARE_S", 1e-9)

    async def story():
        hellos = [door.hello() for _ in range(CROWD)]
        crowd = [door.comes(hello[:1]) for hello in hellos]
        for _ in range(3 * CROWD):
            await asyncio.sleep(0)
        for (caller, *_), hello in zip(crowd, hellos, strict=True):
            caller.sendall(hello[1:])
        await door.count_turns(until=CROWD)
        await end(crowd)

    run(story())
    assert max(Counter(door.begun).values()) <= turns.AT_LEAST


def test_who_is_silent_or_stops_half_way_is_in_nobodys_way(run, door):
    made = []

    class Client(asyncio.Protocol):
        connection_made = staticmethod(made.append)

    async def story():
        crowd = [door.comes(words) for words in (b"", b"\x16", door.hello()) * 2]
        caller, _, agreeing = door.comes(b"", protocol=Client)
        async with asyncio.timeout(5):
            _, writer = await asyncio.open_connection(
                sock=caller.dup(), ssl=door.trust, server_hostname="localhost"
            )
            await agreeing
        assert len(made) == 1
        made[0].abort()
        writer.transport.abort()
        await end(crowd)

    run(story())


@pytest.mark.skipif(
    sys.platform != "linux", reason="only Linux tells of an end behind unread bytes"
)
def test_who_has_given_up_costs_no_handshake(run, door):
    async def story():
        caller, own, agreeing = door.comes(door.hello())
        caller.close()
        with pytest.raises(ConnectionResetError):
            await agreeing
        assert own.fileno() == -1

    run(story())
    assert door.begun == []


@pytest.mark.parametrize("said", [0, 1, None], ids=["nothing", "a byte", "a hello"])
def test_who_is_not_done_in_time_is_closed(run, door, said):
    async def story():
        caller, _, agreeing = door.comes(door.hello()[:said], within_s=0.1)
        done, _ = await asyncio.wait([agreeing], timeout=5)
        assert done
        assert isinstance(agreeing.exception(), TimeoutError)
        await until_closed(caller)

    run(story())


def test_those_who_wait_are_closed_when_the_node_stops(run, door):
    async def story():
        crowd = [door.comes(door.hello()) for _ in range(CROWD)]
        await door.count_turns(until=1)
        await end(crowd)

    run(story())
    assert len(door.begun) < CROWD
