"""Connecting: from a client's first frame until its session stands."""

from __future__ import annotations

from dataclasses import dataclass

from coordsvc.base.ids import Millis, SessionId
from coordsvc.base.vocabulary import ops
from coordsvc.protocols.zookeeper import readonly
from coordsvc.protocols.zookeeper.hall import ZooKeeperHall
from coordsvc.protocols.zookeeper.jute import JuteError, Reader, pack_frame
from coordsvc.protocols.zookeeper.records import (
    PASSWORD_BYTES,
    ConnectRequest,
    ConnectResponse,
    pack_connect_response,
    read_connect_request,
)
from coordsvc.replica.ports import Client
from coordsvc.replica.sessions.desk import DOUBT_SHARE
from coordsvc.state.sessions import ZOOKEEPER_CLIENT


@dataclass(frozen=True, slots=True)
class Welcome:
    """The answer to a first frame, while it waits for the leader's word."""

    frame: bytes
    good_until: Millis
    """Later than this the client would believe in its session for longer than the leader does."""


class Connecting:
    """What one client asked for when it came, and how it gets that."""

    __slots__ = ("_address", "_hall", "_request", "_sure_until", "timeout_ms")

    def __init__(self, hall: ZooKeeperHall, address: str) -> None:
        self._hall = hall
        self._address = address
        self._request: ConnectRequest | None = None
        self._sure_until: Millis | None = None
        """Up to when the leader cannot have given up a session that is being taken over."""
        self.timeout_ms: Millis = 0
        """Of the session: as asked for, within the bounds of this server."""

    def take(self, frame: bytes) -> bool:
        """Take the first frame; tell whether its sender can be served here.

        What is in the log will do, though its commit is not known here, as just after a leader's
        end: the session is taken up behind all that is committed.
        """
        hall, replica = self._hall, self._hall.replica
        try:
            request = read_connect_request(Reader(frame))
        except JuteError:
            return False
        is_behind = request.last_zxid_seen > replica.raft.last_index
        if replica.stopping or replica.health.refusal or is_behind:
            replica.touch_turned_away(request.session, request.password, replica.now)
            return False  # a client must not travel back in time: it goes to another server
        self._request = request
        self.timeout_ms = min(
            max(request.timeout_ms, hall.session_timeout_ms_min), hall.session_timeout_ms_max
        )
        return True

    def begin(self, talk: Client, now: Millis) -> None:
        """Have a session opened for `talk`, or look first whether the one it wants is there."""
        hall, request = self._hall, self._asked
        if request.session:
            hall.replica.touch_by_greeting(request.session, request.password, now)
            hall.replica.read(
                talk, 0, request, consistency=ops.LINEARIZABLE, min_revision=0, now=now
            )
        else:
            hall.replica.enter(
                talk,
                ops.OPEN_ZOOKEEPER,
                hall.new_password(),
                self.timeout_ms,
                ZOOKEEPER_CLIENT,
                self._address,
            )

    def resume(self, talk: Client) -> bool:
        """Have `talk` take its session over, now that the state is known to be the latest.

        False: there is no such session of a ZooKeeper client, or that is not its password.
        """
        request, replica = self._asked, self._hall.replica
        known = replica.machine.sessions.by_id.get(request.session)
        if known is None or known.client_name != ZOOKEEPER_CLIENT:
            return False
        if known.password != request.password:
            return False
        # Else it could lapse while this is on its way into the log: behind the welcome.
        replica.touch(known.id, replica.now)
        timeout_ms = min(known.timeout_ms, self.timeout_ms)
        self._sure_until = replica.now + timeout_ms // DOUBT_SHARE
        # A client with one address waits for all that time, and says nothing meanwhile.
        replica.desk.resuming[talk] = known.id, replica.now + timeout_ms
        replica.enter(
            talk,
            ops.ATTACH_SESSION,
            known.id,
            known.password,
            self.timeout_ms,
            self._address,
            known.replies.era,
        )
        return True

    def welcome(self, talk: Client, password: bytes) -> bytes | None:
        """Return the answer to the first frame: the session of `talk` stands.

        None if it took so long to take it over that its expiry may follow in the log: the client
        would believe in it for a share of its new timeout, which may be far longer than the old.
        Then `talk` is served `Welcome` once the leader has confirmed the session.
        """
        replica = self._hall.replica
        answer = self._answer(self.timeout_ms, talk.session, password)
        if self._sure_until is None or replica.now <= self._sure_until:
            return answer
        late = Welcome(answer, replica.now + self.timeout_ms // DOUBT_SHARE)
        replica.read(talk, 0, late, consistency=ops.LINEARIZABLE, min_revision=0, now=replica.now)
        return None

    def refusal(self) -> bytes:
        """Return the answer that tells that the session is no more."""
        return self._answer(0, 0, bytes(PASSWORD_BYTES))

    def _answer(self, timeout_ms: Millis, session: SessionId, password: bytes) -> bytes:
        read_only = None if self._asked.read_only is None else False
        response = ConnectResponse(timeout_ms, session, password, read_only)
        return pack_frame(pack_connect_response(response))

    @property
    def has_seen_more(self) -> bool:
        """Whether the client has seen a revision that is not applied here."""
        return self._asked.last_zxid_seen > self._hall.replica.applied

    @property
    def is_for_reading_only(self) -> bool:
        """Whether there is no quorum, and the client takes what can be had without."""
        return readonly.is_wanted(self._hall, self._asked)

    def session_for_reading(self) -> ConnectResponse | None:
        """Return what such a client is told; None if it cannot be served here."""
        return readonly.welcome(self._hall, self._asked, self.timeout_ms)

    @property
    def _asked(self) -> ConnectRequest:
        assert self._request is not None, "the first frame comes first"
        return self._request
