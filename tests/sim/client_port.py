"""ClientPort: the connections of clients to a simulated server, as in `coordsvc.server.clients`."""

from __future__ import annotations

from typing import Final, Protocol

import msgpack

from coordsvc.base.ids import Millis
from coordsvc.base.vocabulary import codes
from coordsvc.protocols.native.conversation import NativeConversation
from coordsvc.protocols.native.hall import Hall
from tests.sim.network import Stream
from tests.sim.observer import Observer
from tests.sim.world import MS, Process

TOLD_PER_TURN: Final = 2
"""Few, so that events often wait for a later turn."""


class Settings(Protocol):
    """What a server is set to."""

    outbox_bytes_max: int


class Owner(Protocol):
    """Whose clients they are."""

    process: Process
    observer: Observer

    @property
    def settings(self) -> Settings:
        """How much may be unsent."""

    def now_ms(self) -> Millis:
        """The owner's clock."""

    def schedule(self) -> None:
        """Have a turn."""

    def respond(self) -> None:
        """Have a turn, unless it would do nothing."""


class ClientPort:
    """All of them, and what they are owed."""

    def __init__(self, owner: Owner, hall: Hall) -> None:
        self.owner = owner
        self.hall = hall
        self.connections: dict[NativeConversation, ClientStream] = {}

    def flush(self) -> None:
        """Send what the conversations have gathered; events a few at a time."""
        hall = self.hall
        if hall.crowd.room <= 0:
            hall.crowd.go_on(hall.replica.now)
            self.owner.schedule()
        dirty, hall.dirty = hall.dirty, []
        some = [hall.told.popleft() for _ in range(min(TOLD_PER_TURN, len(hall.told)))]
        for conversation in some:
            conversation.told = False
        for conversation in dirty + some:
            stream = self.connections.get(conversation)
            if stream is not None:
                stream.flush()
        if hall.told:
            self.owner.schedule()


class ClientStream:
    """A connection of a client: bytes to its conversation and back."""

    def __init__(self, port: ClientPort, stream: Stream) -> None:
        self._port = port
        self._owner = port.owner
        self._stream = stream
        self._congested = False
        self._conversation = NativeConversation(port.hall, stream.remote)
        port.connections[self._conversation] = self

    def opened(self) -> None:
        """The accepting side has nothing to wait for."""

    def received(self, data: bytes) -> None:
        """Hand bytes to the conversation; its own answers leave at once."""
        self._conversation.receive_data(data, self._owner.now_ms())
        hall = self._port.hall
        if hall.dirty[-1:] == [self._conversation]:
            hall.dirty.pop()
            self.flush()
        if hall.dirty or hall.told or hall.crowd.waiting:
            self._owner.schedule()
        else:
            self._owner.respond()

    def closed(self, reason: str) -> None:
        """End the conversation."""
        self._port.connections.pop(self._conversation, None)
        self._conversation.lost()
        self._owner.schedule()

    def flush(self) -> None:
        """Send what has gathered; tell the conversation whether the client keeps up."""
        data = self._conversation.data_to_send()
        if b"little room" in data:
            self._note_refusals(data)
        self._stream.write(data)
        if self._conversation.closed:
            self._stream.close()
            return
        if not self._congested and self._is_behind():
            self._congested = True
            self._conversation.congested(True)
            self._poll()

    def _note_refusals(self, frames: bytes) -> None:
        while frames:
            end = 4 + int.from_bytes(frames[:4])
            for serial, code, *_ in msgpack.unpackb(frames[4:end]):
                if code == codes.DISK_FULL:
                    self._owner.observer.refused_for_room.add((self._conversation.session, serial))
            frames = frames[end:]

    def _is_behind(self) -> bool:
        return self._stream.unsent_bytes() > self._owner.settings.outbox_bytes_max

    def _poll(self) -> None:
        if self._is_behind() and self._stream.is_open:
            self._owner.process.after(10 * MS, self._poll)
            return
        self._congested = False
        self._conversation.congested(False)

    def close(self) -> None:
        """Close when everything is sent."""
        self._stream.close()
