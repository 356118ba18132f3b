"""Links to the other replicas: one connection per pair, dialled by the smaller name.

A link that breaks is dialled again with growing patience; names are resolved anew each time,
because a member that moved has a new address. The larger name dials too: once at its start, when
the other's patience may have grown long, and when there is no link for a while, as the other may
not know yet where it is. Links come and go with the membership.
"""

from __future__ import annotations

import asyncio
import os
import socket
import ssl
from collections import Counter
from typing import Final, cast

from coordsvc.base import limits
from coordsvc.base.errors import RemoteProtocolError
from coordsvc.base.ids import NodeId
from coordsvc.base.ports import Logger
from coordsvc.protocols.peer import codec
from coordsvc.protocols.peer.conversation import BEAT, PeerConversation, PeerIdentity, TurnedAway
from coordsvc.replica.messages import Dismissal, PeerMessage
from coordsvc.server.accepting import stop_accepting
from coordsvc.server.driver import Driver, monotonic_ms
from coordsvc.server.peers.address_book import AddressBook
from coordsvc.server.peers.pulse import Pulse
from coordsvc.server.peers.refusals import Refusals
from coordsvc.server.process.descriptors import high_copy
from coordsvc.server.settings.addresses import Address
from coordsvc.server.socket_options import has_hung_up, round_trip_s, watch_over
from coordsvc.server.tls.contexts import SHUTDOWN_S, taken_from
from coordsvc.server.tls.members import PeerTls
from coordsvc_client.resolver import Resolver

DIAL_PAUSE_S_MIN: Final = 0.02
DIAL_PAUSE_S_MAX: Final = 1.0
DIAL_TIMEOUT_S: Final = 3.0
LARGER_DIALS_AFTER_S: Final = 2.0
GREETING_S: Final = 10.0
"""Who has not said who it is by then is cut off."""
STRANGERS_MAX: Final = 64
"""Connections that have yet to say who they are; one more costs the oldest."""
TURNED_AWAY_PAUSE_S: Final = 2.0
"""Between attempts to reach a member that does not want us."""
UNSENT_BYTES_MAX: Final = 4 * limits.PEER_FRAME_BYTES_MAX
"""A link with more than this unsent is broken off: the other side does not read."""


class PeerLinks:
    """All links of one replica."""

    def __init__(
        self,
        identity: PeerIdentity,
        book: AddressBook,
        driver: Driver,
        log: Logger,
        tls: PeerTls | None = None,
    ) -> None:
        """Prepare; without `tls` links are in the clear."""
        self.identity = identity
        self.book = book
        self.driver = driver
        self.log = log
        self.tls = tls
        self.links: dict[NodeId, PeerSocket] = {}
        self._server: asyncio.Server | None = None
        self._resolver = Resolver()
        self._unresolved: Counter[Address] = Counter()
        """Attempts that ended without an address: none of the place's has had its turn by them."""
        self._dialling: dict[NodeId, asyncio.Task[None]] = {}
        self.strangers: dict[PeerSocket, None] = {}
        """Those who have called and not yet said who they are, the oldest first."""
        self._refusals = Refusals()
        driver.peers = self

    async def start(self, host: str, port: int) -> None:
        """Accept links and dial the other members.

        Raises:
            OSError: the address cannot be had.

        """
        loop = asyncio.get_running_loop()
        self._server = await loop.create_server(
            lambda: PeerSocket(self, None) if self.tls is None else Caller(self), host, port
        )
        self._dial_members()

    def members_changed(self) -> None:
        """Dial who has come; close the links to those who are not wanted any more."""
        if self._server is None:
            return
        self._dial_members()
        for link in list(self.links.values()):
            link.dismiss_if_unwanted()

    def _dial_members(self) -> None:
        loop = asyncio.get_running_loop()
        others = self.book.others()
        for peer in [peer for peer in self._dialling if peer not in others]:
            self._dialling.pop(peer).cancel()
        for peer in others:
            if peer not in self._dialling:
                self._dialling[peer] = loop.create_task(self._keep_dialling(peer))

    def send(self, batch: list[tuple[NodeId, PeerMessage]]) -> None:
        """Send messages in order, one write per link; what has no link is dropped."""
        encoder = self.driver.replica.encoder
        if len(batch) == 1:
            peer, message = batch[0]
            if peer in self.links:
                self.links[peer].write(codec.encode(message, encoder))
            return
        gathered: dict[NodeId, list[bytes]] = {}
        last: PeerMessage | None = None
        frame = b""
        for peer, message in batch:
            if peer in self.links:
                if message is not last:  # an append often goes to all followers
                    frame, last = codec.encode(message, encoder), message
                if peer in gathered:
                    gathered[peer].append(frame)
                else:
                    gathered[peer] = [frame]
        for peer, frames in gathered.items():
            link = self.links.get(peer)
            if link is not None:
                link.write(frames[0] if len(frames) == 1 else b"".join(frames))

    def refused(self, peer: NodeId | None, reason: str) -> None:
        """Say why a link was refused, unless that is known."""
        self._refusals.tell(self.log, peer, reason, monotonic_ms())

    def accepted(self, peer: NodeId) -> None:
        """A link to it stands: what has kept it from that would be news again."""
        self._refusals.forget(peer)
        if self.tls is not None:
            self.tls.linked(peer)

    def round_trip_s(self, peer: NodeId) -> float | None:
        """Return how long a round trip to `peer` takes; None if there is none, or nobody knows."""
        link = self.links.get(peer)
        return None if link is None else link.round_trip_s()

    async def close(self) -> None:
        """Stop dialling and accepting, and close all links."""
        if self._server is not None:
            await stop_accepting([self._server])
        tasks = list(self._dialling.values())
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        for link in list(self.links.values()):
            link.close()
        for stranger in list(self.strangers):
            stranger.abort()

    async def _keep_dialling(self, peer: NodeId) -> None:
        larger = self.identity.node > peer
        pause = DIAL_PAUSE_S_MIN
        attempt = 0
        while True:
            link = self.links.get(peer)
            is_ours = link is None
            if is_ours:
                link = await self._dial(peer, attempt)
                attempt += 1
            if link is not None:
                await asyncio.shield(link.ended)  # the link may outlast this task
                if link.turned_away:
                    pause = TURNED_AWAY_PAUSE_S
                elif link.stood:
                    pause = DIAL_PAUSE_S_MIN
                    if is_ours:
                        attempt -= 1  # that address again
                elif link.secure and not link.ended_here:
                    self._not_over_tls(peer, None)
            await asyncio.sleep(pause)
            pause = min(pause * 2, DIAL_PAUSE_S_MAX)
            if larger:
                await self._until_missed(peer)

    async def _until_missed(self, peer: NodeId) -> None:
        """Return when there has been no link to `peer` for a while."""
        since = 0.0
        while since < LARGER_DIALS_AFTER_S:
            await asyncio.sleep(DIAL_PAUSE_S_MAX)
            since = 0.0 if peer in self.links else since + DIAL_PAUSE_S_MAX

    async def _dial(self, peer: NodeId, attempt: int) -> PeerSocket | None:
        """Try one of the addresses where `peer` may be: another with each attempt."""
        places = self.book.peer(peer)
        if not places:
            return None
        turn, at = divmod(attempt, len(places))
        place = places[at]
        tls = None if self.tls is None else self.tls.context_for(peer)
        link = PeerSocket(self, peer)
        try:
            async with asyncio.timeout(DIAL_TIMEOUT_S):
                self._unresolved[place] += 1
                found = await self._resolver.addresses(place.host)
                self._unresolved[place] -= 1
                await link.call(found[(turn - self._unresolved[place]) % len(found)], place, tls)
        except (OSError, TimeoutError, ValueError) as error:  # ValueError: no name of a host
            self.log.debug("no link", peer=peer, reason=str(error))
            if tls is not None:
                self._not_over_tls(peer, error)
            return None
        return link

    def _not_over_tls(self, peer: NodeId, error: Exception | None) -> None:
        assert self.tls is not None
        reason = self.tls.failed(peer, error)
        if reason is not None:
            self.refused(peer, reason)


class Caller(asyncio.Protocol):
    """A connection to the port where TLS is spoken, until somebody takes care of it."""

    def __init__(self, links: PeerLinks) -> None:
        self._links = links

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Make a link of it."""
        own = taken_from(transport)
        if own is not None:
            PeerSocket(self._links, None).agree(own)


class PeerSocket(asyncio.Protocol):
    """One link, from either side."""

    def __init__(self, links: PeerLinks, dialled: NodeId | None) -> None:
        self._links = links
        self._dialled = dialled
        gate = links.driver.replica.members.gate
        self._conversation = PeerConversation(links.identity, gate, dialled)
        self._transport: asyncio.Transport | None = None
        self._peer: NodeId | None = None
        self.ended: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._patience: asyncio.TimerHandle | None = None
        self.turned_away = False
        """Whether one side did not want the other."""
        self.secure = False
        """Whether it speaks TLS."""
        self.ended_here = False
        """Whether this side was the first to end it."""
        self._agreeing: asyncio.Task[None] | None = None
        self._pulse = Pulse(links.driver.replica.settings.raft.election_ms)
        self._copy: int | None = None
        """Of its descriptor: if this process dies, the election does not wait for its clients."""

    @property
    def stood(self) -> bool:
        """Whether the other side was who it should be."""
        return self._peer is not None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Greet, if this side dialled."""
        self._transport = transport = cast("asyncio.Transport", transport)  # uvloop's is not one
        try:
            _watch_over(transport.get_extra_info("socket"))
        except OSError as error:  # uvloop would log it, and leave the connection open and unread
            self._links.refused(self._dialled, f"its socket cannot be set up: {error}")
            self.abort()
            return
        transport.set_write_buffer_limits(high=UNSENT_BYTES_MAX)
        self.secure = transport.get_extra_info("sslcontext") is not None
        if self._patience is None:
            self._is_stranger()
        if self._dialled in self._links.links:  # it was quicker; of two, each side would close one
            self.abort()
        elif self._dialled is not None:
            transport.write(self._conversation.greeting(self._dialled))
        elif has_hung_up(transport.get_extra_info("socket")):  # or it would oust a link that lives
            self.abort()

    async def call(self, address: str, place: Address, tls: ssl.SSLContext | None) -> None:
        """Connect to `place` at one of its addresses; over TLS, if there is a context."""
        try:
            await asyncio.get_running_loop().create_connection(
                lambda: self,
                address,
                place.port,
                ssl=tls,
                server_hostname=None if tls is None else place.host,
                ssl_shutdown_timeout=None if tls is None else SHUTDOWN_S,
            )
        except asyncio.CancelledError:  # uvloop closes it without a word, also if it is a link
            self.connection_lost(None)
            raise

    def agree(self, own: socket.socket) -> None:
        """Agree with a caller on a key, if it is to be over TLS, and go on with its connection."""
        self._is_stranger()
        self._agreeing = asyncio.get_running_loop().create_task(self._agree(own))

    async def _agree(self, own: socket.socket) -> None:
        links = self._links
        assert links.tls is not None
        try:
            await links.tls.accept(own, self)
        except RemoteProtocolError as error:
            links.refused(None, str(error))
            self._is_no_stranger()
        except OSError:  # it is gone
            self._is_no_stranger()

    def _is_stranger(self) -> None:
        """Give it GREETING_S to say who it is; who has called counts until then."""
        self._patience = asyncio.get_running_loop().call_later(GREETING_S, self.abort)
        if self._dialled is None:
            strangers = self._links.strangers
            if len(strangers) >= STRANGERS_MAX:
                next(iter(strangers)).abort()
            strangers[self] = None

    def _is_no_stranger(self) -> None:
        """It has said who it is, or is gone."""
        self._links.strangers.pop(self, None)
        if self._patience is not None:
            self._patience.cancel()

    def data_received(self, data: bytes) -> None:
        """Hand messages to the replica."""
        links, conversation = self._links, self._conversation
        self._pulse.missed = 0
        began = links.driver.left_at and monotonic_ms()
        try:
            messages = conversation.receive_data(data)
        except TurnedAway as refused:
            self._turn_away(str(refused), refused.farewell)
            return
        except RemoteProtocolError as error:
            links.refused(conversation.peer, str(error))
            self.close()
            return
        peer = self._peer
        if peer is None:
            peer = conversation.peer
            if peer is None or self._is_double(peer) or self._gives_way(peer):
                return
            self._up(peer)
        replica = links.driver.replica
        now = monotonic_ms()
        try:
            for message in messages:
                replica.receive(peer, message, now)
                if type(message) is Dismissal:
                    self.turned_away = True
            if not messages and conversation.is_midway:
                replica.raft.part_came(peer, now)
        except Exception as doubt:  # noqa: BLE001 - what is half done must not be built on
            links.driver.fail(doubt)
        links.driver.respond(began)

    @property
    def place(self) -> str:
        """Where the other side says that it is; the empty string if it does not."""
        told = self._conversation.told
        return "" if told is None else told.info.peer

    def _is_double(self, peer: NodeId) -> bool:
        """Refuse who calls from elsewhere while `peer` is linked; tell whether it is so.

        Who moved has left its old place, and its old link is closed: within seconds also where the
        machine died in silence. Else this is a second process, with a copy of the data folder, as
        in a copy of the machines made for tests: both would vote and acknowledge as one member.
        """
        old, new = self._links.links.get(peer), self.place
        if old is None or not old.place or not new or old.place == new:
            return False
        self._links.refused(
            peer,
            f"{peer} is linked from {old.place}, and calls from {new} too. Unless it has just moved"
            " there, that is a copy of its data folder in use: stop that one",
        )
        self.close()
        return True

    def _gives_way(self, peer: NodeId) -> bool:
        """End our call if that of a smaller name has crossed it; tell whether it is so.

        Else each side would keep the link that came up last there, and close the other's. That
        still happens if it is answered before it hears our call, which it takes for that of a
        restart: then it calls again after its shortest pause.
        """
        links = self._links
        if self._dialled is None or peer not in links.links or links.identity.node < peer:
            return False
        self.abort()
        return True

    def _up(self, peer: NodeId) -> None:
        links = self._links
        self._peer = peer
        self._is_no_stranger()
        if self._transport is not None:
            sock = self._transport.get_extra_info("socket")
            self._copy = None if sock is None else high_copy(sock.fileno())
            if self._dialled is None:
                self._transport.write(self._conversation.greeting(peer))
        if self._conversation.beats:
            self._pulse.start(lambda: self.write(BEAT), self._fell_silent)
        old = links.links.get(peer)
        links.links[peer] = self
        if old is not None:
            old.close()
        links.log.info("link made", peer=peer, tls=self.secure)
        links.accepted(peer)
        links.driver.replica.link_made(peer, monotonic_ms(), self._conversation.told)
        links.driver.schedule()

    def _fell_silent(self) -> None:
        self._links.log.warning("link silent", peer=self._peer)
        self.abort()

    def dismiss_if_unwanted(self) -> None:
        """Close the link if the membership has no place for the other side any more."""
        dismissal = self._conversation.refusal()
        if dismissal is not None:
            self._turn_away(dismissal.text, self._conversation.farewell(dismissal))

    def _turn_away(self, reason: str, farewell: bytes) -> None:
        self.turned_away = True
        self._links.refused(self._peer, reason)
        self.write(farewell)
        self.close()

    def connection_lost(self, exc: Exception | None) -> None:
        """Tell the replica, unless a newer link has taken this one's place."""
        links = self._links
        self._is_no_stranger()
        self._pulse.stop()
        if self._copy is not None:
            os.close(self._copy)
            self._copy = None
        if not self.ended.done():
            self.ended.set_result(None)
        if self._peer is not None and links.links.get(self._peer) is self:
            del links.links[self._peer]
            links.log.info("link lost", peer=self._peer, reason=str(exc or "closed"))
            links.driver.replica.link_lost(self._peer, monotonic_ms())
            links.driver.schedule()

    def pause_writing(self) -> None:
        """The other side has not read for long: break off, and start afresh."""
        self._links.log.warning("link stuck", peer=self._peer)
        if self._transport is not None:
            self._transport.abort()

    def write(self, data: bytes) -> None:
        """Send bytes."""
        if self._transport is not None:
            self._transport.write(data)

    def round_trip_s(self) -> float | None:
        """Return how long a round trip takes, as the kernel knows; None if it does not tell."""
        if self._transport is None:
            return None
        return round_trip_s(self._transport.get_extra_info("socket"))

    def abort(self) -> None:
        """Cut it off at once."""
        self._is_no_stranger()
        self.ended_here = True
        if self._agreeing is not None:
            self._agreeing.cancel()
            self._agreeing = None  # its cancellation leads back here: a cycle
        if self._transport is not None:
            self._transport.abort()

    def close(self) -> None:
        """Close the link."""
        self.ended_here = True
        if self._transport is not None:
            self._transport.close()


def _watch_over(sock: socket.socket | None) -> None:
    """Have the kernel end a connection whose other side is silently gone, within seconds."""
    if sock is None:
        return
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    watch_over(sock, idle_s=2, interval_s=1, probes=3)
    option = getattr(socket, "TCP_USER_TIMEOUT", None)  # not on every platform
    if option is not None:
        sock.setsockopt(socket.IPPROTO_TCP, option, 5_000)
