"""What waits when many have it at once (`protocols/crowd.py`): long answers, and backlogs.

A backlog is what has piled up behind a sync, a survey or a write. To pile up costs next to nothing,
so the intake has not slowed it down; and one answer of the leader sets hundreds of them free.
"""

from __future__ import annotations

from functools import partial
from typing import Final, Protocol

from coordsvc.base import limits
from coordsvc.protocols.crowd import FEW, Asker
from coordsvc.protocols.zookeeper import numbers
from coordsvc.protocols.zookeeper.hall import ZooKeeperHall
from coordsvc.protocols.zookeeper.jute import HEADER, JuteError
from coordsvc.protocols.zookeeper.reads import path_and_watch
from coordsvc.state.node_table import NodeTable

SHORT_BYTES: Final = 4 * limits.KIB
"""No more data than this does not wait for long answers."""
REQUEST_BYTES: Final = 256
"""What it weighs to take up a request of a backlog, beside its length."""
BACKLOG_BYTES: Final = 2 * limits.KIB
"""A backlog that weighs no more does not wait for others: a sync and a few reads."""
LIGHT_BYTES: Final = 32 * limits.KIB
"""Of some hundred requests: these would wait for a whole round of those that have thousands."""
OVERDRAFT_BYTES: Final = limits.BACKLOG_BYTES_PER_TURN_MAX
"""So much they may take beyond the share of a turn; who finds that spent goes first in the next."""
_OF_A_NODE: Final = frozenset({numbers.GET_DATA, numbers.GET_CHILDREN, numbers.GET_CHILDREN2})


class Resuming(Asker, Protocol):
    """A conversation that keeps what it could not answer."""

    def go_on(self) -> None:
        """Take it up again."""

    def take_turn(self) -> None:
        """The same, for who may not have been read meanwhile."""


def waits_for_room(hall: ZooKeeperHall, talk: Resuming, request: object) -> bool:
    """Tell whether `request` is a frame to be answered later; `talk` is had to go on then."""
    crowd = hall.crowd
    if crowd.room > 0 or type(request) is not bytes:
        return False
    if not _is_long(request, hall.replica.machine.tree.nodes):
        return False
    if talk not in crowd.waiting:
        crowd.wait(talk, partial(hall.backlogs.let_pass, 1, talk.go_on))
    return True


def waits_with_backlog(hall: ZooKeeperHall, talk: Resuming, count: int, size: int) -> bool:
    """Tell, where backlogs have no room, whether `count` requests of `size` bytes in all wait.

    `talk` is had to go on then.
    """
    backlogs = hall.backlogs
    weight = count * REQUEST_BYTES + size
    overdrawn = backlogs.lent - backlogs.room
    is_light = weight <= LIGHT_BYTES
    if weight <= BACKLOG_BYTES or (is_light and overdrawn < OVERDRAFT_BYTES):
        return False
    if talk not in backlogs.waiting:
        backlogs.wait(talk, talk.take_turn)
        if is_light:
            backlogs.put_ahead(talk)
    return True


def _is_long(frame: bytes, nodes: NodeTable) -> bool:
    op: int = HEADER.unpack_from(frame)[1]
    if op not in _OF_A_NODE:
        return op == numbers.MULTI_READ
    try:
        node = nodes.get(path_and_watch(frame)[0])
    except JuteError:
        return False
    if node is None:
        return False
    if op == numbers.GET_DATA:
        return len(node.data or b"") > SHORT_BYTES
    return len(node.children or ()) > FEW
