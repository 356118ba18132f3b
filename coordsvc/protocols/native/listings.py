"""Listings: reads whose answers can be as long as a page, whatever the items are."""

from __future__ import annotations

from typing import Final

from coordsvc.base.packing import pack
from coordsvc.protocols.crowd import FEW, LOOK_BYTES
from coordsvc.protocols.native.hall import Hall
from coordsvc.protocols.native.reads import Read, answer
from coordsvc.state.acl import Who
from coordsvc.state.machine import StateMachine
from coordsvc_client.wire import ops

LISTINGS: Final = frozenset({ops.CHILDREN, ops.GET_ACL, ops.LOCK_GET, ops.LOCK_LIST, ops.SESSIONS})


def must_wait(hall: Hall, read: Read) -> bool:
    """Tell whether a listing may be long, and this turn has no room for such any more."""
    return hall.crowd.room <= 0 and _extent_of(hall.replica.machine, read) > FEW


def packed_answer(hall: Hall, read: Read, who: Who) -> bytes:
    """Return the answer to a listing, and take from this turn's room what it has cost."""
    machine, before = hall.replica.machine, hall.pages.effort
    code, value = answer(machine, hall.pages, read, who)
    if code:
        hall.count_failure(code)
    message = pack((read.serial, code, machine.revision, value))
    looks = hall.pages.effort - before if read.op == ops.CHILDREN else _extent_of(machine, read)
    hall.crowd.room -= len(message) + looks * LOOK_BYTES
    return message


def looks_of(machine: StateMachine, op: int) -> int:
    """Return how many locks or sessions a listing looks at, however few it is to show."""
    if op == ops.LOCK_LIST:
        return len(machine.locks.by_path)
    return len(machine.sessions.by_id) if op == ops.SESSIONS else 0


def _extent_of(machine: StateMachine, read: Read) -> int:
    """Return how many children, claims, locks or sessions a listing may look at.

    Children with their data count as more than a few, for one of them can fill a page. So do
    those behind a cursor, which may be gone by now.
    """
    match read.op, read.arguments:
        case ops.CHILDREN, [str() as path, _limit, _after, cursor, with_data]:
            node = machine.tree.nodes.get(path)
            count = len(node.children or ()) if node is not None else 0
            return max(count, FEW + 1) if cursor or with_data else count
        case ops.LOCK_GET, [str(path)]:
            lock = machine.locks.by_path.get(path)
            return 0 if lock is None else len(lock.holders) + len(lock.queue)
        case ops.LOCK_LIST, _:
            return max(looks_of(machine, read.op), FEW + 1)  # each may have thousands of claims
        case _:
            return looks_of(machine, read.op)
