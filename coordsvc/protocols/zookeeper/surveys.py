"""Surveys: reads that look at much of the state for an answer of a few bytes.

Thousands of them fit into what is read from a socket at once. So they share a slice of each turn
of the event loop, and keep nobody waiting but who asks. What changes meanwhile may be counted or
not, as in ZooKeeper. What looks at little is answered at once: behind thousands of long ones it
would wait, and its client's pings with it, for longer than a session lasts.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from typing import Final, Protocol

from coordsvc.base.ids import SessionId
from coordsvc.protocols.crowd import FEW, LOOK_BYTES
from coordsvc.protocols.zookeeper import numbers
from coordsvc.protocols.zookeeper.hall import ZooKeeperHall
from coordsvc.protocols.zookeeper.jute import INT, JuteError, Reader, pack_string, pack_vector
from coordsvc.protocols.zookeeper.later import Later
from coordsvc.protocols.zookeeper.reads import ReadError, node_at
from coordsvc.state.acl import Who
from coordsvc.state.machine import StateMachine
from coordsvc.state.node_table import NodeTable
from coordsvc.state.znode import Znode

NODES_PER_TURN: Final = 10_000
"""About two milliseconds."""
_NODES_PER_STEP: Final = 1_000
UNDER_WAY_MAX: Final = 32
"""So many take turns, and the others wait unbegun: each holds a list of what it has to visit."""
SHORT_BYTES: Final = FEW * LOOK_BYTES
"""What the look at a short one weighs, among the answers that a connection gets in a turn."""
SURVEYS: Final = frozenset({numbers.GET_ALL_CHILDREN_NUMBER, numbers.GET_EPHEMERALS})


class Asker(Protocol):
    """Who waits for the answer."""

    @property
    def closed(self) -> bool:
        """Whether nobody waits any more."""

    def settle(self, later: Later) -> None:
        """Take note that an answer is decided."""


def begin(hall: ZooKeeperHall, asker: Asker, frame: bytes, who: Who, session: SessionId) -> Later:
    """Take a request up; `asker` hears when what is returned is decided, if it is not yet."""
    machine, reader = hall.replica.machine, Reader(frame)
    later, op = Later(reader.read_int()), reader.read_int()
    try:
        if op == numbers.GET_EPHEMERALS:
            steps = _list_ephemerals(machine, session, reader.read_string() or "")
            owner = machine.sessions.by_id.get(session)
            is_short = owner is None or len(owner.ephemerals) <= FEW
        else:
            nodes, top = machine.tree.nodes, node_at(machine, reader.read_text(), who)
            steps, is_short = _count_below(nodes, top), _has_few_below(nodes, top)
    except JuteError:
        later.decide(numbers.MARSHALLING_ERROR)
    except ReadError as failed:
        later.decide(failed.error)
    else:
        if is_short:
            later.decide(body=next(step for step in steps if isinstance(step, bytes)))
        else:
            hall.surveys.append(_carry_out(steps, asker, later))
    return later


def go_on(surveys: deque[Iterator[int]]) -> None:
    """Do the share of one turn."""
    room = NODES_PER_TURN
    while surveys and room > 0:
        survey = surveys.popleft()
        seen = next(survey, 0)
        if seen:
            room -= seen
            surveys.insert(UNDER_WAY_MAX - 1, survey)


def _carry_out(steps: Iterator[int | bytes], asker: Asker, later: Later) -> Iterator[int]:
    """Yield how many nodes each step has looked at, until the answer is told."""
    while not asker.closed and (step := next(steps, None)) is not None:  # the first copies a list
        if isinstance(step, bytes):
            later.decide(body=step)
            asker.settle(later)
        else:
            yield step


def _has_few_below(nodes: NodeTable, top: Znode) -> bool:
    count, to_visit = 0, [top]
    while to_visit:
        if children := to_visit.pop().children:
            count += len(children)
            if count > FEW:
                return False
            to_visit += [nodes[path] for path in children]
    return True


def _count_below(nodes: NodeTable, top: Znode) -> Iterator[int | bytes]:
    """Count all descendants of a node."""
    count = seen = 0
    to_visit = list(top.children or ())
    while to_visit:
        node = nodes.get(to_visit.pop())
        if node is not None:  # else it has gone since
            count += 1
            to_visit += node.children or ()
        seen += 1
        if seen == _NODES_PER_STEP:
            yield seen
            seen = 0
    yield seen + 1
    yield INT.pack(count)


def _list_ephemerals(machine: StateMachine, owner: SessionId, prefix: str) -> Iterator[int | bytes]:
    """List the ephemerals of a session whose path starts with a text, in order."""
    session = machine.sessions.by_id.get(owner)
    own = sorted(session.ephemerals if session is not None else ())
    yield len(own) + 1
    found: list[bytes] = []
    for at in range(0, len(own), _NODES_PER_STEP):
        step = own[at : at + _NODES_PER_STEP]
        found += [pack_string(path) for path in step if path.startswith(prefix)]
        yield len(step)
    yield pack_vector(found)
