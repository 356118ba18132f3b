"""One link between two replicas: greeting, identity, version, then messages both ways.

Both sides greet first::

    ["coordsvc-peer", version, cluster, own name, the other's name,
     number of the own data folder, own addresses [peer, client, http], index of the membership,
     its members whose data folders no leader has met, for how long a lease may count on it,
     index of the latest membership known to be committed, term of the last entry,
     numbers of the data folders that the membership notes, whether it knows beats,
     its cluster time, how far it has applied]

The side that dialled must be told the name it dialled; a greeting from another cluster ends the
link before any message is looked at. Whoever is no member, or comes with another data folder than
the member had, is greeted, told so (Dismissal), and left. What follows the first five fields may
be missing: so do programs greet that know no numbers of folders.

If both know beats, each sends an empty frame every second, and ends a link on which nothing comes.
"""

from __future__ import annotations

import struct
from dataclasses import dataclass
from typing import Final, Protocol

import msgpack

from coordsvc.base import limits
from coordsvc.base.errors import RemoteProtocolError
from coordsvc.base.ids import Index, NodeId
from coordsvc.protocols.peer import codec
from coordsvc.raft.messages import MemberInfo
from coordsvc.replica.codec import EntryEncoder
from coordsvc.replica.members.gate import Greeting
from coordsvc.replica.members.knowledge import Knowledge
from coordsvc.replica.messages import Dismissal, PeerMessage

MAGIC: Final = "coordsvc-peer"
VERSION: Final = 1
TLS_HANDSHAKE: Final = 22
"""The first byte from who speaks TLS."""
BEAT: Final = bytes(4)
"""A frame that says only that the link carries."""
_length: Final = struct.Struct("!I").unpack_from


@dataclass(frozen=True, slots=True)
class PeerIdentity:
    """Who this replica is to others."""

    cluster: str
    node: NodeId


class Doorkeeper(Protocol):
    """Who knows the membership: `replica.members.gate.Gate`."""

    def greeting(self) -> Greeting:
        """Return what this replica says of itself."""

    def refusal_of(self, greeting: Greeting) -> Dismissal | None:
        """Return why the sender of this greeting is not wanted; None if it is."""


class TurnedAway(RemoteProtocolError):
    """The other side is not wanted: send it `farewell`, then close the link."""

    def __init__(self, text: str, farewell: bytes) -> None:
        super().__init__(text)
        self.farewell = farewell


class PeerConversation:
    """The protocol state of one link. Bytes in, messages out; no I/O."""

    __slots__ = (
        "_dialled", "_doorkeeper", "_identity", "_kept", "_knew", "_missing", "beats", "peer",
        "told",
    )  # fmt: skip

    def __init__(
        self, identity: PeerIdentity, doorkeeper: Doorkeeper, dialled: NodeId | None
    ) -> None:
        self._identity = identity
        self._doorkeeper = doorkeeper
        self._dialled = dialled
        self._knew = Knowledge()  # when this side greeted
        self._kept = bytearray()
        self._missing = 0  # until the kept frame is whole, or at least its length
        self.peer: NodeId | None = None
        """The other side's name, once it has greeted."""
        self.told: Greeting | None = None
        """What it said of itself."""
        self.beats = False
        """Whether it sends beats, and takes them: an older program does neither."""

    @property
    def is_midway(self) -> bool:
        """Whether a message has begun to come, and is not whole yet."""
        return len(self._kept) >= len(BEAT)

    def greeting(self, to: NodeId) -> bytes:
        """Return the frame with which this side starts."""
        me, said = self._identity, self._doorkeeper.greeting()
        info, knows = said.info, said.knowledge
        self._knew = knows
        places = [info.peer, info.client, info.http]
        fields = [MAGIC, VERSION, me.cluster, me.node, to, info.identity, places, knows.index]
        more = [said.unmet, said.sticky_ms, knows.committed, knows.last_term, knows.folders]
        body: bytes = msgpack.packb([*fields, *more, True, said.time_ms, said.applied])
        return len(body).to_bytes(4, "big") + body

    def farewell(self, dismissal: Dismissal) -> bytes:
        """Return the last frame to a peer that was greeted; none if it would mislead."""
        may_tell = self._doorkeeper.greeting().knowledge.may_dismiss(self._knew)
        return codec.encode(dismissal, EntryEncoder()) if may_tell else b""

    def refusal(self) -> Dismissal | None:
        """Return why the peer is not wanted any more; None if it is."""
        return None if self.told is None else self._doorkeeper.refusal_of(self.told)

    def receive_data(self, data: bytes) -> list[PeerMessage]:
        """Return the messages that are now complete.

        Raises:
            RemoteProtocolError: the link must be closed; the text says why.

        """
        if self.peer and not self._kept and len(data) > 4 and _length(data)[0] == len(data) - 4:
            return [codec.decode(data[4:])]  # nearly always, when little is under way
        if self._kept:
            self._kept += data
            self._missing -= len(data)
            if self._missing > 0:
                return []  # to look at the whole again for each piece would be quadratic
            data = bytes(self._kept)
            self._kept = bytearray()
        found: list[PeerMessage] = []
        at, end = 0, len(data)
        while end - at >= 4:
            size = int.from_bytes(data[at : at + 4], "big")
            if size > (limits.PEER_FRAME_BYTES_MAX if self.peer else 4 * limits.KIB):
                if self.peer is None and size >> 24 == TLS_HANDSHAKE:
                    raise RemoteProtocolError("it speaks TLS, and peer-tls is none here")
                raise RemoteProtocolError(f"a frame of {size} bytes is too large")
            stop = at + 4 + size
            if stop > end:
                self._keep(data[at:], missing=stop - end)
                return found
            body = data[at + 4 : stop]
            if self.peer is None:
                self._greeted(body)
            elif size or not self.beats:
                found.append(codec.decode(body))
            at = stop
        if at < end:
            self._keep(data[at:], missing=at + 4 - end)
        return found

    def _keep(self, begun: bytes, *, missing: int) -> None:
        self._kept, self._missing = bytearray(begun), missing

    def _greeted(self, body: bytes) -> None:
        node, told = self._read_greeting(body)
        dismissal = self._doorkeeper.refusal_of(told)
        if dismissal is not None:
            greeting = b"" if self._dialled is not None else self.greeting(node)
            raise TurnedAway(dismissal.text, greeting + self.farewell(dismissal))
        self.peer = node
        self.told = told

    def _read_greeting(self, body: bytes) -> tuple[NodeId, Greeting]:
        try:
            fields: object = msgpack.unpackb(body)
        except (ValueError, TypeError, msgpack.UnpackException) as error:
            raise RemoteProtocolError("not a greeting of a replica") from error
        match fields:
            case [str(magic), int(version), *rest] if magic == MAGIC:
                if version != VERSION:
                    raise RemoteProtocolError(
                        f"protocol version {version}; this replica speaks {VERSION}"
                    )
            case _:
                raise RemoteProtocolError("not a greeting of a replica")
        match rest:
            case [str(cluster), str(node), str(to)]:
                told = Greeting(MemberInfo(node))
            case [
                str(cluster),
                str(node),
                str(to),
                int(identity),
                [str(peer), str(client), str(http)],
                int(index),
                *more,
            ]:
                told = _greeting_of(MemberInfo(node, identity, peer, client, http), index, more)
                self.beats = len(more) > 5 and more[5] is True
            case _:
                raise RemoteProtocolError("not a greeting of a replica")
        me = self._identity
        if cluster != me.cluster:
            raise RemoteProtocolError(f"a replica of cluster {cluster!r}, not {me.cluster!r}")
        if to != me.node:
            raise RemoteProtocolError(f"it looks for {to!r}, this is {me.node!r}")
        if node == me.node or node != (self._dialled or node):
            raise RemoteProtocolError(f"{node!r} is not a member that is expected here")
        return node, told


def _greeting_of(info: MemberInfo, index: Index, more: list[object]) -> Greeting:
    """Return a greeting by the fields behind the index, of which an older program has fewer."""
    unmet = tuple(more[0]) if more and isinstance(more[0], list) else ()
    sticky_ms = more[1] if len(more) > 1 and isinstance(more[1], int) else 0
    match more[2:5]:
        case [int(committed), int(last_term), list(folders)]:
            numbers = tuple(each for each in folders if isinstance(each, int))
            knowledge = Knowledge(index, committed, last_term, numbers)
        case _:
            knowledge = Knowledge(index)
    time_ms = more[6] if len(more) > 6 and isinstance(more[6], int) else -1
    applied = more[7] if len(more) > 7 and isinstance(more[7], int) else 0
    return Greeting(info, knowledge, unmet, sticky_ms, time_ms, applied)
