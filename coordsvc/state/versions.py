"""Versions of the state machine: which of them this program has, and what each brought.

A cluster runs one version: that of its state, raised by an entry of the log (LogCabin's way). So
every member changes its mind at the same index, and a member that is not able to does not go on.
A new state has version 1. The image of a state has the version of the state.

To change what an entry means, or the layout of an image: add a version here, do the new thing
only where `machine.version` is at least that, and keep the old one. The samples in tests/samples
hold you to it.
"""

from __future__ import annotations

from typing import Final

import msgpack

from coordsvc.base.errors import VersionUnknown
from coordsvc.base.vocabulary import ops
from coordsvc.state.arguments import read_number, take

OLDEST: Final = 1
NEWEST: Final = 13
MIXED_DIGEST: Final = 3
DELAY_OUTLIVES_NODE: Final = 4
DELETES_COUNT_TOGETHER: Final = 4
AS_ANYTHING: Final = 5
DELETES_ARE_SHORT: Final = 6
ENDINGS_ARE_SHORT: Final = 7
PARENTS_ARE_BOUNDED: Final = 8
CZXID_IS_CHECKED: Final = 9
QUOTA_TEXTS_ARE_SHORT: Final = 10
HISTORY_COUNTS_ACLS: Final = 10
REFUSAL_SPENDS_SERIAL: Final = 10
CLUSTER_HAS_ID: Final = 12
DELAYS_ARE_PENDING: Final = 13

HISTORY: Final = {
    1: "the first one",
    2: "ACLs, quotas, the operations of other doors, ZooKeeper's nodes stay, NODES_MAX",
    3: "the digest is mixed of numbers: a seventh less to do for a SET",
    4: "a lock delay outlives an ephemeral node, DELETE_NODES_MAX is for a whole transaction",
    5: "AS takes whatever a client may ask, so native clients can show who they are",
    6: "DELETE_NODES_MAX is 10,000: with ten times as many, a leader was silent for too long",
    7: "a session with more than EPHEMERALS_AT_ONCE_MAX ephemerals takes several entries to end",
    8: "a transaction makes no missing parents beyond CHANGES_WITH_PARENTS_MAX changes",
    9: "CHECK_CZXID, a condition that tells a node from a later one of its name",
    10: "QUOTA_TEXT_BYTES_MAX; ACLs count in the history; no copy of a refused request is applied",
    11: "BREAK_TOKEN, a break that names its holder; PROLONG_DELAYS, where time may have leapt",
    12: "the cluster id, which tells a cluster from another of its name",
    13: "BEGIN_DELAYS: a lock delay is pending until the end of its claim is known to be committed",
}
"""What each version brought."""

SINCE: Final[dict[int, int]] = {
    **dict.fromkeys(sorted(ops.FOREIGN), 2),
    ops.BREAK_TOKEN: 11,
    ops.PROLONG_DELAYS: 11,
    ops.BEGIN_DELAYS: 13,
}
"""The version that brought an operation, by the operation's number; none: the first one."""
NOT_YET: Final = "until all members are up, and upgraded, a lock is broken without a token only"
"""Said to who asks for an operation that the state has not yet: no other gets so far."""

_RAISE_HEAD: Final[bytes] = msgpack.packb([0, [ops.RAISE_VERSION, 0, 0, 0]])[:4]


def check(version: int) -> None:
    """Refuse a state of a version that this program has not.

    Raises:
        VersionUnknown: with what to do.

    """
    if not OLDEST <= version <= NEWEST:
        older = "a newer" if version > NEWEST else "an older"
        raise VersionUnknown(
            f"the cluster runs version {version} of the state machine; this program has "
            f"{OLDEST} to {NEWEST}. Nothing is lost: start {older} program on this node."
        )


def has(version: int, op: int) -> bool:
    """Tell whether this version has the operation, if any version has."""
    return SINCE.get(op, OLDEST) <= version


def wanted(request: list[object]) -> int:
    """Return the version in a RAISE_VERSION.

    Raises:
        MalformedCommand: there is none.

    """
    return read_number(take(request[3:], 1)[0])


def raised_to(data: bytes) -> int:
    """Return the version to which an entry with this data raises the state; 0: to none."""
    if not data.startswith(_RAISE_HEAD):
        return 0
    version: object = msgpack.unpackb(data)[1][3]
    assert isinstance(version, int), "no front door takes this operation"
    return version
