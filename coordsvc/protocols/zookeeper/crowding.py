"""Which reads have long answers, and wait when many ask at once (`protocols/crowd.py`)."""

from __future__ import annotations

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
_OF_A_NODE: Final = frozenset({numbers.GET_DATA, numbers.GET_CHILDREN, numbers.GET_CHILDREN2})


class Resuming(Asker, Protocol):
    """A conversation that keeps what it could not answer."""

    def go_on(self) -> None:
        """Take it up again."""


def waits_for_room(hall: ZooKeeperHall, talk: Resuming, request: object) -> bool:
    """Tell whether `request` is a frame to be answered later; `talk` is had to go on then."""
    crowd = hall.crowd
    if crowd.room > 0 or type(request) is not bytes:
        return False
    if not _is_long(request, hall.replica.machine.tree.nodes):
        return False
    if talk not in crowd.waiting:
        crowd.wait(talk, talk.go_on)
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
