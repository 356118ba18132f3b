"""What all native conversations of one server share."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field

from coordsvc.base.ids import Millis, NodeId, SessionId, Term
from coordsvc.base.packing import pack
from coordsvc.base.values import Value
from coordsvc.protocols.crowd import Crowd
from coordsvc.protocols.native.events import EventEncoder
from coordsvc.protocols.native.greeting import Hello
from coordsvc.protocols.talk import Talk
from coordsvc.replica.codec import Names
from coordsvc.replica.replica import Replica
from coordsvc.replica.restoration import REVISION_BUMP
from coordsvc.state.pages import Pages
from coordsvc.watch.missed import Missed
from coordsvc_client.wire import ops


@dataclass(slots=True)
class Hall:
    """Settings and parts that every conversation needs."""

    replica: Replica
    pages: Pages
    """Listings that are being read page by page."""
    dirty: list[Talk]
    """Conversations with an answer to send; the runtime empties it every turn."""
    address_of: Callable[[NodeId], str]
    """Where clients reach a member; the empty string if that is not known."""
    cluster: str
    session_timeout_ms_min: Millis
    session_timeout_ms_max: Millis
    session_timeout_ms: Millis = 10_000
    """Of a client that asks for none."""
    formerly: Callable[[], Names] = lambda: ()
    """What the cluster was called before it was restored."""
    servers: Callable[[], list[Value]] = list
    """Where clients reach the members, each of them."""
    super_digest: str = ""
    super_users: frozenset[str] = frozenset()
    """Whom no ACL stops: a user with a password, by its digest, and those of certificates."""
    status: Callable[[], Value] = lambda: None
    """What STATUS answers."""
    told: deque[Talk] = field(default_factory=deque)
    """Conversations that only have events to send; the runtime takes some of them every turn."""
    crowd: Crowd = field(default_factory=Crowd)
    """Listings that wait; the runtime has a share of them made in each turn."""
    events: EventEncoder = field(default_factory=EventEncoder)
    missed: Missed = field(default_factory=Missed)
    requests: list[int] = field(default_factory=lambda: [0] * 128)
    """How many were taken, by operation: a list, because it is on the path of every request."""
    failures: dict[int, int] = field(default_factory=dict)
    """How many were answered with each code but OK."""
    _news: bytes = b""
    _news_about: tuple[int, NodeId | None, Term] = (-1, None, 0)

    def timeout_ms_for(self, wanted_ms: Millis) -> Millis:
        """Return the session timeout of a client that wants this one; 0: whatever is usual."""
        wanted_ms = wanted_ms or self.session_timeout_ms
        return min(max(wanted_ms, self.session_timeout_ms_min), self.session_timeout_ms_max)

    def refusal_of(self, hello: Hello) -> str:
        """Say why this is not the cluster that has served the client; nothing if it may be."""
        if hello.cluster not in ("", self.cluster) and hello.cluster not in self.formerly():
            return f"this server belongs to another cluster, {self.cluster}"
        machine = self.replica.machine
        if hello.cluster_id in (0, machine.cluster_id):
            return ""
        if not machine.cluster_id and machine.revision < hello.last_revision:
            return ""  # it has to catch up first, and is asked again then
        without_id_until = machine.cluster_id_revision or machine.revision
        if without_id_until // REVISION_BUMP > hello.last_revision // REVISION_BUMP:
            return ""  # restored from a backup without an id, maybe of the client's cluster
        if not machine.cluster_id:
            return "this server has no cluster id: it is behind, or of another cluster of this name"
        return (
            f"this server belongs to another cluster that is called {self.cluster} too (id"
            f" {machine.cluster_id}, not {hello.cluster_id}); if that is meant, make a new client"
        )

    def welcome(self, session: SessionId, password: bytes, timeout_ms: Millis) -> list[Value]:
        """Return the answer to HELLO."""
        replica = self.replica
        leader = replica.raft.leader or ""
        return [
            ops.WELCOME,
            session,
            password,
            timeout_ms,
            replica.applied,
            replica.node,
            leader,
            self.address_of(leader) if leader else "",
            self.cluster,
            list(self.formerly()),
            self.servers(),
            self.address_of(replica.node),
            replica.machine.cluster_id,
        ]

    def news_of(self, leader: NodeId | None, term: Term) -> bytes:
        """Return the message that tells who leads and who the members are, packed once for all."""
        about = self.replica.desk.tellings, leader, term
        if about != self._news_about:
            address = self.address_of(leader) if leader else ""
            cluster_id = self.replica.machine.cluster_id
            self._news = pack([ops.LEADER, leader or "", address, term, self.servers(), cluster_id])
            self._news_about = about
        return self._news

    def count_failure(self, code: int) -> None:
        """Count a request that was not carried out as asked."""
        self.failures[code] = self.failures.get(code, 0) + 1
