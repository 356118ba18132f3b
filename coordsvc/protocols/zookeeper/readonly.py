"""Read-only mode: what a server without a quorum does for clients that ask for it.

Such a client is told so in the reply to its first frame. It reads what this server has applied;
what it would change is refused. When there is a leader again it is sent away, to come back as an
ordinary client.
"""

from __future__ import annotations

from typing import Final

from coordsvc.base.ids import Millis
from coordsvc.protocols.zookeeper import numbers
from coordsvc.protocols.zookeeper.hall import ZooKeeperHall
from coordsvc.protocols.zookeeper.records import ConnectRequest, ConnectResponse
from coordsvc.protocols.zookeeper.writes import WRITES

LOCAL: Final = 1 << 62
"""From here on ids of sessions are known to one server only."""
REFUSED: Final = WRITES | {numbers.SYNC, numbers.RECONFIG}


def is_wanted(hall: ZooKeeperHall, greeting: ConnectRequest) -> bool:
    """Tell whether a client is to be served so."""
    return bool(greeting.read_only) and hall.is_read_only


def welcome(
    hall: ZooKeeperHall, greeting: ConnectRequest, timeout_ms: Millis
) -> ConnectResponse | None:
    """Return the reply to a client's first frame; None if it cannot be served here.

    Only a session that was never more than a name is gone on with, as in ZooKeeper. Whether one
    of the cluster is over nobody can tell without a quorum: its client would believe in its locks.
    """
    if greeting.last_zxid_seen > hall.replica.applied:
        return None  # it reads at once, and must not travel back in time
    if not greeting.session:
        password = hall.new_password()
        session = LOCAL | int.from_bytes(password[:7], "big")
        return ConnectResponse(timeout_ms, session, password, True)
    if greeting.session >= LOCAL:
        return ConnectResponse(timeout_ms, greeting.session, greeting.password or b"", True)
    return None


def refusal_of(op: int) -> int:
    """Return the error of a refused operation; OK for the end of the session."""
    return numbers.OK if op == numbers.CLOSE_SESSION else numbers.NOT_READ_ONLY
