"""Ends of links between replicas on loopback, and who calls them by hand."""

import asyncio
import contextlib
import socket

from coordsvc.base.ports import SilentLogger
from coordsvc.protocols.peer import codec
from coordsvc.protocols.peer.conversation import PeerConversation, PeerIdentity
from coordsvc.raft.messages import Heartbeat, MemberInfo
from coordsvc.replica.codec import EntryEncoder
from coordsvc.replica.members.gate import Greeting
from coordsvc.replica.members.knowledge import Knowledge
from coordsvc.replica.messages import Dismissal
from coordsvc.server.peers.links import PeerLinks
from coordsvc.server.settings.addresses import Address


class FakeGate:
    """Lets in who is a member."""

    def __init__(self, name, members, place=""):
        self.name = name
        self.members = members
        self.place = place

    def greeting(self):
        return Greeting(MemberInfo(self.name, 1, self.place), Knowledge(3))

    def refusal_of(self, greeting):
        name = greeting.info.name
        return None if name in self.members else Dismissal(3, f"{name} is not a member")


class FakeBook:
    def __init__(self, name, ports):
        self.name = name
        self.places = {peer: [Address("127.0.0.1", port)] for peer, port in ports.items()}

    def others(self):
        return [peer for peer in self.places if peer != self.name]

    def peer(self, name):
        return self.places.get(name, [])


class FakeReplica:
    def __init__(self, gate):
        self.members = self.raft = self.settings = self
        self.election_ms = 10
        self.gate = gate
        self.encoder = EntryEncoder()
        self.told = []
        self.parts = set()
        self.error = None

    def receive(self, peer, message, now):
        if self.error is not None:
            raise self.error
        self.told.append((peer, message))

    def part_came(self, peer, now):
        self.parts.add(peer)

    def link_made(self, peer, now, greeting):
        assert greeting.info.name == peer
        self.told.append(("made", peer))

    def link_lost(self, peer, now):
        self.told.append(("lost", peer))


class FakeDriver:
    def __init__(self, gate):
        self.replica = FakeReplica(gate)
        self.fatal = []
        self.peers = None
        self.left_at = self.began = 0

    def schedule(self):
        pass

    def respond(self, began):
        self.began = began

    def fail(self, error):
        self.fatal.append(error)


class End:
    """One replica's links."""

    def __init__(self, name, ports, cluster="one", tls=None, log=None):
        self.name = name
        self.port = ports[name]
        self.members = set(ports)
        self.book = FakeBook(name, ports)
        self.driver = FakeDriver(FakeGate(name, self.members))
        identity = PeerIdentity(cluster, name)
        self.links = PeerLinks(identity, self.book, self.driver, log or SilentLogger(), tls)

    @property
    def told(self):
        return self.driver.replica.told

    async def start(self):
        await self.links.start("127.0.0.1", self.port)

    async def until(self, what):
        async with asyncio.timeout(5):
            while not what():
                await asyncio.sleep(0.002)


async def finish(*ends):
    for end in ends:
        await end.links.close()
    await asyncio.sleep(0.01)


class Listening(SilentLogger):
    def __init__(self):
        self.warnings = []
        self.infos = []

    def info(self, event, **fields):
        self.infos.append((event, fields))

    def warning(self, event, **fields):
        self.warnings.append((event, fields))


class Stranger:
    """A peer by hand."""

    def __init__(self, reader, writer):
        self.reader, self.writer = reader, writer

    @classmethod
    async def dial(cls, end, name, cluster="one", place=""):
        self = cls(*await asyncio.open_connection("127.0.0.1", end.port))
        self.greet(end, name, cluster, place)
        return self

    def greet(self, end, name, cluster="one", place=""):
        identity = PeerIdentity(cluster, name)
        gate = FakeGate(name, {end.name}, place)
        self.writer.write(PeerConversation(identity, gate, end.name).greeting(end.name))

    def say(self, number):
        self.writer.write(codec.encode(Heartbeat(number, 0, 0), EntryEncoder()))

    async def closed(self):
        async with asyncio.timeout(5):
            while await self.reader.read(1_000):
                pass


async def assert_late_callers_are_hung_up_on(port, close, *, turns):
    """Call in each turn of the loop until `close`, which begins after so many, has returned."""

    async def close_soon():
        for _ in range(turns):
            await asyncio.sleep(0)
        await close()

    with contextlib.ExitStack() as stack:
        callers = []
        closing = asyncio.create_task(close_soon())
        with contextlib.suppress(ConnectionRefusedError):
            while not closing.done():
                caller = socket.create_connection(("127.0.0.1", port), timeout=2)
                callers.append(stack.enter_context(caller))
                await asyncio.sleep(0)
        await closing
        await asyncio.sleep(0.01)
        for caller in callers:
            with contextlib.suppress(ConnectionResetError):
                assert caller.recv(1) == b""
