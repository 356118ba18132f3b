"""Client sockets: bytes to conversations and back."""

from __future__ import annotations

import asyncio
import socket
import ssl
import sys
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Final, TypeAlias, TypeVar, cast

from coordsvc.base import limits
from coordsvc.base.ids import Millis
from coordsvc.protocols.native.conversation import NativeConversation
from coordsvc.protocols.native.hall import Hall
from coordsvc.protocols.talk import Talk
from coordsvc.protocols.zookeeper.conversation import ZooKeeperConversation
from coordsvc.protocols.zookeeper.hall import Answering, ZooKeeperHall
from coordsvc.protocols.zookeeper.surveys import go_on
from coordsvc.server.clients.closing import Closing
from coordsvc.server.clients.hosts import Hosts
from coordsvc.server.clients.kernel_send import KernelSend
from coordsvc.server.clients.languages import WORD, WORD_BYTES, ZOOKEEPER, language_of
from coordsvc.server.clients.listening import Listeners
from coordsvc.server.clients.slices import Slices
from coordsvc.server.clients.strangers import Strangers
from coordsvc.server.clients.together import FEW, Together
from coordsvc.server.clients.words import Words
from coordsvc.server.counters import Counters
from coordsvc.server.driver import Driver, monotonic_ms
from coordsvc.server.intake import FEW_BYTES, Intake
from coordsvc.server.socket_options import bound_unread
from coordsvc.server.tls.contexts import Stranger, name_of
from coordsvc.state.acl import Who

CONNECTIONS_MAX: Final = 20_000
LOOK_S: Final = 2.0
BYTES_PER_TURN: Final = 2 * limits.MIB
"""Who would be sent something beyond that waits for the next turn: to send a large value to a
hundred clients in one would keep heartbeats waiting for a second."""
SMALL_BYTES: Final = 4 * limits.KIB
"""No more than this does not wait for what is large."""
PATIENCE_MS: Final = 10_000
"""How long a connection may take to greet, and to take what is left when it is closed."""

T = TypeVar("T", bound=Talk)
Conversation: TypeAlias = NativeConversation | ZooKeeperConversation


class ClientPort:
    """The port clients connect to, whatever language they speak."""

    def __init__(
        self, hall: Hall, zookeeper: ZooKeeperHall, driver: Driver, per_host_max: int = 0
    ) -> None:
        """Prepare; `per_host_max` is how many connections one address may have, 0: any number."""
        self.hall = hall
        self.zookeeper = zookeeper
        self._crowds = hall.crowd, zookeeper.crowd, zookeeper.backlogs
        self.driver = driver
        self.words = Words(driver.counters)
        self.connections: dict[Talk, ClientSocket] = {}
        """By conversation."""
        self.sockets: dict[ClientSocket, None] = {}
        """All of them, also those whose language is not told yet."""
        self._loop = asyncio.get_running_loop()
        self.intake = Intake()
        self.closing = Closing()
        self.listeners = Listeners()
        self.connections_max = min(CONNECTIONS_MAX, self.listeners.room)
        self.hosts = Hosts(per_host_max)
        self.strangers = Strangers(self.hosts)
        kernel = KernelSend.open()
        self._together = None if kernel is None else Together(kernel)
        self._timer: asyncio.TimerHandle | None = None
        self._bytes_per_turn = BYTES_PER_TURN
        self.at_once_until = BYTES_PER_TURN
        """Once so many bytes have gone to clients in all, answers wait for the next `flush`."""
        self._slices = Slices()
        driver.flush_clients = self.flush

    async def listen(
        self, host: str, port: int, tls: Callable[[], ssl.SSLContext] | None = None
    ) -> None:
        """Start to accept connections; may be called for several addresses.

        Args:
            host: where.
            port: where.
            tls: returns the context for the next connection; without it they are in the clear.

        Raises:
            OSError: the address cannot be had.

        """
        await self.listeners.add(
            lambda: ClientSocket(self) if tls is None else Stranger(partial(self._meet, tls())),
            host,
            port,
            secure=tls is not None,
        )
        self.connections_max = min(self.connections_max, self.listeners.room)
        if self._timer is None:
            self._timer = self._loop.call_later(LOOK_S, self._look_after)

    @property
    def is_full(self) -> bool:
        """Whether there is no room for another connection."""
        return len(self.sockets) + len(self.strangers.waiting) >= self.connections_max

    def _meet(self, tls: ssl.SSLContext, own: socket.socket, host: str) -> None:
        """Count a stranger, and begin to agree with it on a key."""
        if self.is_full:
            own.close()
            return
        client = ClientSocket(self, secure=True)
        self.strangers.meet(client, own, tls, host=host, within_s=PATIENCE_MS / 1000)

    def flush(self) -> None:
        """Send what the conversations have gathered: one write per connection and turn.

        Answers go first. Those who are only told of events get them a slice at a time.
        """
        self.at_once_until = self.driver.counters.bytes_out + BYTES_PER_TURN
        if self.zookeeper.surveys:
            go_on(self.zookeeper.surveys)
        if self.zookeeper.throttle.waiting:
            self.zookeeper.throttle.go_on(monotonic_ms())
        for crowd in self._crowds:
            if crowd.room <= 0:
                crowd.go_on(monotonic_ms())
                self.driver.schedule()  # for who waits still, and for writes that were held
        dirty = self.hall.dirty
        if dirty:
            self.hall.dirty = []
            if left := self._flush(dirty):
                self.hall.dirty += left
                self.driver.schedule()
        others = self.zookeeper.dirty
        if others:
            self.zookeeper.dirty = []
            self.zookeeper.dirty += self._flush(others)
        told = self._tell() if self.hall.told or self.zookeeper.told else []
        if others or told:
            self._go_on([*others, *told])
        zookeeper = self.zookeeper
        if (
            zookeeper.dirty
            or zookeeper.surveys
            or zookeeper.crowd.waiting
            or zookeeper.backlogs.waiting
        ):
            self.driver.schedule()

    def _go_on(self, flushed: list[Answering]) -> None:
        for conversation in flushed:
            conversation.go_on()
        if not self.driver.replica.is_quiet:  # a write that was held has gone on
            self.driver.schedule()

    @property
    def owes(self) -> bool:
        """Whether `flush` would send anything."""
        hall, others = self.hall, self.zookeeper
        later = (
            others.surveys or hall.crowd.waiting or others.crowd.waiting or others.backlogs.waiting
        )
        return bool(hall.dirty or hall.told or others.dirty or others.told or later)

    def _tell(self) -> list[Answering]:
        """Send events to a slice of the clients of each language; return ZooKeeper's."""
        counters = self.driver.counters
        size = self._slices.size(counters.bytes_in + counters.bytes_out, monotonic_ms())
        if self.hall.told:
            self._flush_slice(self.hall.told, size)
        told = self._flush_slice(self.zookeeper.told, size) if self.zookeeper.told else []
        if self.hall.told or self.zookeeper.told:
            self._slices.more_wait(counters.bytes_in + counters.bytes_out, monotonic_ms())
            self.driver.schedule()
        return told

    def _flush_slice(self, told: deque[T], size: int) -> list[T]:
        take = told.popleft
        some = [take() for _ in range(min(size, len(told)))]
        for conversation in some:
            conversation.told = False
        for conversation in reversed(self._flush(some)):
            conversation.told = True
            told.appendleft(conversation)
        return some

    def _flush(self, conversations: list[T]) -> list[T]:
        """Send to them; return those for whom it would be too much in one turn."""
        together = self._together if len(conversations) > FEW else None
        room, left = self._bytes_per_turn, list[T]()
        for conversation in conversations:
            size = conversation.unsent_bytes
            if room <= 0 and size > SMALL_BYTES:
                left.append(conversation)
                continue
            room -= size
            socket = self.connections.get(conversation)
            if socket is not None:
                socket.flush(together)
        if together is not None:
            together.leave()
        return left

    def _look_after(self) -> None:
        """End connections that neither greet nor let go, lest they fill the port; drop caches."""
        now = monotonic_ms()
        for each in list(self.sockets):
            each.end_if_idle(now)
        self.hall.missed.tidy()
        self._timer = self._loop.call_later(LOOK_S, self._look_after)

    async def close(self) -> None:
        """Stop accepting, and close every connection."""
        if self._timer is not None:
            self._timer.cancel()
        await self.listeners.close()
        self.strangers.close()
        self._bytes_per_turn = sys.maxsize  # there will not be another one
        self.flush()
        while self.hall.told or self.zookeeper.told:
            self.flush()
        for each in list(self.sockets):
            each.close()
        if self._together is not None:
            self._together.close()
            self._together = None


class ClientSocket(asyncio.Protocol):
    """One connection."""

    __slots__ = (
        "_address", "_backed_up", "_conversation", "_counters", "_descriptor", "_driver", "_first",
        "_hall", "_held", "_host", "_port", "_resting", "_since", "_transport", "_unread",
        "secure",
    )  # fmt: skip

    def __init__(self, port: ClientPort, *, secure: bool = False) -> None:
        self._port = port
        self.secure = secure
        """Whether it speaks TLS."""
        self._driver = port.driver
        self._hall = port.hall
        self._counters: Counters = port.driver.counters
        self._transport: asyncio.Transport | None = None
        self._descriptor = -1
        """Of the socket, if what is written to it goes there as it is."""
        self._conversation: Conversation | None = None
        self._address = ""
        self._host = ""
        self._first = b""  # what came before the language was told
        self._resting = False
        """Whether nothing is read because the conversation has enough to do."""
        self._backed_up = False
        """… because its answers are not taken."""
        self._unread = False
        """… because the intake holds enough of it."""
        self._held = False
        """Whether the intake holds anything of it."""
        self._since = monotonic_ms()
        """When it was opened, or its conversation was found to be over."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Wait for the first bytes."""
        self._transport = transport = cast("asyncio.Transport", transport)  # uvloop's is not one
        port = self._port
        self._counters.client_connections_total += 1
        peer = transport.get_extra_info("peername")
        host = peer[0] if peer else ""
        port.strangers.forget(self)
        if port.is_full or not port.hosts.admit(host):
            transport.abort()
            return
        transport.set_write_buffer_limits(high=limits.OUTBOX_BYTES_MAX)
        sock = transport.get_extra_info("socket")
        if sock is not None:
            port.listeners.stagger(sock, among=len(port.sockets))
            self._descriptor = -1 if self.secure else sock.fileno()
        self._host = host
        self._address = f"{host}:{peer[1]}" if peer else ""
        port.sockets[self] = None
        self._counters.client_connections += 1

    def data_received(self, data: bytes, is_portion: bool = False) -> None:
        """Hand bytes to the conversation; answers leave at once, or at the end of the turn.

        Many bytes, or those of many, go to the intake first, which brings them back in portions.
        """
        size = len(data)
        few = self._port.intake.few
        if size <= FEW_BYTES and few.room and not self._held:
            few.room -= 1
        elif not is_portion and self._has_to_queue(size):
            self._port.intake.offer(self, data, is_greeting=self._conversation is None)
            return
        self._counters.bytes_in += size
        conversation = self._conversation
        if conversation is None:
            self._first += data
            data = self._first
            conversation = self._begin(data)
            if conversation is None:
                return
            self._first = b""
        try:
            conversation.receive_data(data, monotonic_ms())
        except AssertionError as error:  # the replica itself is in doubt, not the client
            self._driver.fail(error)
        if conversation.clogged:
            self._rest(conversation)
        dirty = self._hall.dirty
        driver = self._driver
        has_answered = dirty and dirty[-1] is conversation and not driver.stopped
        if has_answered and self._counters.bytes_out < self._port.at_once_until:
            dirty.pop()  # sent while everything is at hand
            self.flush()
        if driver.scheduled:
            driver.heard += 1
        elif not driver.replica.is_quiet or self._port.owes:
            driver.heard += 1
            driver.schedule()

    def _has_to_queue(self, size: int) -> bool:
        return self._held or size <= FEW_BYTES or not self._port.intake.admits(size)

    def _begin(self, first: bytes) -> Conversation | None:
        """Return a conversation in the language of the first bytes, once they tell it."""
        port, transport = self._port, self._transport
        language = language_of(first)
        if language is None or transport is None or self not in port.sockets:
            return None
        if language == WORD and port.words.take(first[:WORD_BYTES].decode(), transport):
            self._first = first[:WORD_BYTES]  # whatever comes behind it is dropped
            return None
        shown = self._shown_by_certificate(transport)
        if language == ZOOKEEPER:
            if (sock := transport.get_extra_info("socket")) is not None:
                bound_unread(sock)
            conversation: Conversation = ZooKeeperConversation(port.zookeeper, self._address, shown)
        else:
            conversation = NativeConversation(port.hall, self._address, shown)
        self._conversation = conversation
        port.connections[conversation] = self
        return conversation

    def _shown_by_certificate(self, transport: asyncio.Transport) -> Who:
        """Return who the client's certificate names; nobody without one."""
        certificate = transport.get_extra_info("peercert") if self.secure else None
        return (("x509", name_of(certificate["subject"])),) if certificate else ()

    def _rest(self, conversation: Conversation) -> None:
        """Read nothing more until the conversation has room again."""
        if not self._resting and not conversation.closed:
            self._resting = True
            self._read_or_not()

    @property
    def missing_bytes(self) -> int:
        """How many are to come of a frame that is begun; 0 if none is."""
        return 0 if self._conversation is None else self._conversation.missing_bytes

    def hold(self, is_so: bool, reads_on: bool = False) -> None:
        """The intake holds bytes of this connection, or no longer. They may be a ping."""
        self._held = is_so
        if is_so:
            self.vouch()
        if self._unread != (is_so and not reads_on):
            self._unread = not self._unread
            self._read_or_not()

    def vouch(self) -> None:
        """Count the client as heard from: what it has sent waits, and its pings behind that."""
        if self._conversation is not None:
            self._conversation.vouch()

    def show_life(self) -> None:
        """The intake still holds bytes. ZooKeeper's protocol has no word that means nothing."""
        self.vouch()
        if isinstance(self._conversation, NativeConversation):
            self._conversation.show_life()
            self._driver.schedule()

    def _read_or_not(self) -> None:
        transport = self._transport
        if transport is None or transport.is_closing():
            return
        if self._resting or self._backed_up or self._unread:
            transport.pause_reading()
        else:
            transport.resume_reading()

    def eof_received(self) -> bool:
        """The client has said all. Return whether closing is left to us, for its turn.

        What takes up the room of a host that is about to dial again may not wait.
        """
        self._port.intake.forget(self)
        if not self._driver.stopped:
            self.flush()
        if self._transport in self._port.words.owed:
            return True
        if self._port.hosts.connections_max or self._transport is None:
            return False
        self._port.closing.add(self._transport.close)
        return True

    def connection_lost(self, _exc: Exception | None) -> None:
        """End the conversation. Right after this the socket is closed, and its number reused."""
        self._descriptor = -1
        self._transport = None
        try:
            self._port.intake.forget(self)
        finally:
            self._leave()

    def _leave(self) -> None:
        if self._port.sockets.pop(self, self) is None:
            self._counters.client_connections -= 1
            self._port.hosts.dismiss(self._host)
        conversation = self._conversation
        if conversation is not None:
            self._port.connections.pop(conversation, None)
            self._conversation = None
            conversation.lost()
            self._driver.schedule()

    def pause_writing(self) -> None:
        """The client does not read what it is sent as fast: answer nothing more for now."""
        conversation = self._conversation
        if conversation is not None and self._transport is not None:
            conversation.congested(True)
            # ZooKeeper's clients send signs of life while they read. Those count when they come,
            # and what comes with them is held.
            self._backed_up = not isinstance(conversation, ZooKeeperConversation)
            self._read_or_not()

    def resume_writing(self) -> None:
        """The client reads again."""
        if self._conversation is not None and self._transport is not None:
            self._conversation.congested(False)
            self._backed_up = False
            self._read_or_not()
            self._driver.schedule()

    def flush(self, together: Together | None = None) -> None:
        """Send what has gathered, by itself or with what others are sent."""
        conversation, transport = self._conversation, self._transport
        if conversation is None or transport is None:
            return
        data = conversation.data_to_send()
        if data:
            self._counters.bytes_out += len(data)
            if together is None or self._descriptor < 0 or conversation.closed:
                transport.write(data)
            else:
                together.add(transport, self._descriptor, data)
        if conversation.closed:
            self._since = monotonic_ms()
            transport.close()
        elif self._resting and not conversation.clogged:
            self._resting = False
            self._read_or_not()

    def end_if_idle(self, now: Millis) -> None:
        """Cut the connection if its client has been silent for longer than it may be."""
        conversation, transport = self._conversation, self._transport
        if transport is None:
            return
        waits = conversation is None or conversation.closed or conversation.waits_for_greeting
        patient = self._since > now - PATIENCE_MS
        if (waits and not patient) or (conversation is not None and conversation.is_silent(now)):
            self._port.closing.add(transport.abort)

    def close(self) -> None:
        """Close when everything is sent."""
        if self._transport is not None:
            self._transport.close()
