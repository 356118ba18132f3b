"""What all ZooKeeper conversations of one server share, and the codes of the two worlds."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Final, Protocol

from coordsvc.base import limits
from coordsvc.base.ids import Index, Millis
from coordsvc.base.vocabulary import codes
from coordsvc.protocols.crowd import Crowd
from coordsvc.protocols.talk import Talk
from coordsvc.protocols.zookeeper import numbers
from coordsvc.protocols.zookeeper.jute import FRAME_BYTES_MAX
from coordsvc.protocols.zookeeper.listings import Listings
from coordsvc.protocols.zookeeper.operators.meter import Meter
from coordsvc.protocols.zookeeper.sasl import DigestMd5
from coordsvc.protocols.zookeeper.throttle import Throttle
from coordsvc.replica.replica import Replica


class Answering(Talk, Protocol):
    """A conversation that answers no more while too much is unsent."""

    __slots__ = ()

    def go_on(self) -> None:
        """Take up what has waited for that to be sent."""


def _backlogs() -> Crowd:
    return Crowd(limits.BACKLOG_BYTES_PER_TURN_MAX)


@dataclass(slots=True)
class ZooKeeperHall:
    """Settings and parts that every conversation needs."""

    replica: Replica
    dirty: list[Answering]
    """Conversations with something to send; the runtime empties it every turn."""
    told: deque[Answering] = field(default_factory=deque, kw_only=True)
    """Conversations with events alone to send; the runtime takes a slice of them a turn."""
    surveys: deque[Iterator[int]] = field(default_factory=deque, kw_only=True)
    """Reads that look at much; the runtime has them go on for a while in each turn."""
    crowd: Crowd = field(default_factory=Crowd, kw_only=True)
    """Long answers that wait; the runtime has a share of them made in each turn."""
    backlogs: Crowd = field(default_factory=_backlogs, kw_only=True)
    """Connections at which requests have piled up; they too get a share of each turn."""
    throttle: Throttle = field(default_factory=Throttle, kw_only=True)
    """Writes that wait; the runtime has them begun as others are decided."""
    listings: Listings = field(default_factory=Listings, kw_only=True)
    new_password: Callable[[], bytes]
    """Return 16 bytes that nobody can guess."""
    session_timeout_ms_min: Millis = 4_000
    session_timeout_ms_max: Millis = 40_000
    super_digest: str = ""
    """`user:base64` of whom no ACL stops; empty: nobody."""
    super_users: frozenset[str] = frozenset()
    """SASL users and subjects of certificates whom no ACL stops."""
    frame_bytes_max: int = FRAME_BYTES_MAX
    """Of a request; a longer one ends its connection."""
    read_only: bool = False
    """Whether clients that ask for it are served without a quorum."""
    logged: Index = 0
    """Where the log ended when the server started."""
    new_sasl: Callable[[], DigestMd5 | None] = lambda: None
    """Begin an authentication with SASL; None: there are no users to show to be."""
    config: Callable[[Index], bytes] = lambda _revision: b""
    """Return the text that /zookeeper/config has at a revision."""
    requests: dict[int, int] = field(default_factory=dict)
    """How many were taken, by opcode."""
    failures: dict[int, int] = field(default_factory=dict)
    """How many were answered with an error, by its number."""
    sent: int = 0
    """How many frames were sent."""
    meter: Meter = field(default_factory=Meter)
    """How long answers took."""

    @property
    def is_read_only(self) -> bool:
        """Whether clients that ask for it are served now, for want of a leader.

        Not before all is applied that the server had when it started. How much of that was decided
        only a leader can tell, and without it the state is that of an old snapshot, or empty.
        It is empty too where the folder was: whoever takes its place has logged nothing yet.
        """
        replica = self.replica
        is_alone = self.read_only and replica.raft.leader is None
        return is_alone and replica.applied >= max(self.logged, 1)

    @property
    def received(self) -> int:
        """How many requests were taken."""
        return sum(self.requests.values())

    def count(self, op: int) -> None:
        """Count a request."""
        self.requests[op] = self.requests.get(op, 0) + 1

    def counted(self, error: int) -> int:
        """Count what a request is answered with, if it is an error; return it."""
        if error != numbers.OK:
            self.failures[error] = self.failures.get(error, 0) + 1
        return error


ERROR_OF: Final = {
    codes.OK: numbers.OK,
    codes.NO_NODE: numbers.NO_NODE,
    codes.NODE_EXISTS: numbers.NODE_EXISTS,
    codes.BAD_VERSION: numbers.BAD_VERSION,
    codes.NOT_EMPTY: numbers.NOT_EMPTY,
    codes.LOCKED: numbers.NOT_EMPTY,
    codes.NO_CHILDREN_FOR_EPHEMERALS: numbers.NO_CHILDREN_FOR_EPHEMERALS,
    codes.BAD_PATH: numbers.BAD_ARGUMENTS,
    codes.BAD_ARGUMENTS: numbers.BAD_ARGUMENTS,
    codes.DENIED: numbers.NO_AUTH,
    codes.INVALID_ACL: numbers.INVALID_ACL,
    codes.QUOTA_EXCEEDED: numbers.QUOTA_EXCEEDED,
    codes.ROLLED_BACK: numbers.RUNTIME_INCONSISTENCY,
}
"""ZooKeeper's error for each code of the state machine; SYSTEM_ERROR for any other."""


def error_of(code: int) -> int:
    """Return ZooKeeper's error for a result code."""
    return ERROR_OF.get(code, numbers.SYSTEM_ERROR)
