"""A state machine that lives through steps, by the short ways or by the general one alone.

A step is a session, its request, and how many serials back that is: it may be a copy.
"""

from unittest.mock import patch

import msgpack

from coordsvc.base import limits
from coordsvc.base.vocabulary import ops
from coordsvc.state import plain, versions
from coordsvc.state.machine import StateMachine

FIRST = 10
"""The index of the first step."""
ADDRESS = "10.0.0.1:5000"
NEWEST_CLAIM = object()
"""For guards: that of the sender's latest claim, which may hold, wait, or have another token."""


def opened(*, version=1):
    machine = StateMachine()
    for index in (1, 2):
        machine.apply(
            index, 10, msgpack.packb([0, [ops.OPEN_SESSION, 9, 9, b"p" * 16, 5_000, "", ADDRESS]])
        )
    if version > 1:
        machine.apply(3, 10, msgpack.packb([0, [ops.RAISE_VERSION, 9, 9, version]]))
    return machine


def answered(**options):
    """Return a machine with a session that has had an answer."""
    machine = opened(**options)
    machine.apply(9, 10, entry(9, 1, (ops.DELETE, "/none", -1, False, [])))
    return machine


def entry(index, session, request, back=0, claims=None):
    serial = index - back
    op, *arguments = request
    if op == ops.RELEASE and arguments[0] is None:
        mine = sorted((claims or {}).items())
        claim, path = mine[arguments[1] % len(mine)] if mine else (index - 1, "/a")
        arguments = [path, claim]
    if arguments and arguments[-1] is NEWEST_CLAIM:
        claim, path = max((claims or {index: "/a"}).items())
        arguments[-1] = [[path, claim]]
    return msgpack.packb([session, [op, serial, max(1, serial - 2), *arguments]])


def chunks_of(capture):
    chunks = []
    while (chunk := capture.next_chunk()) is not None:
        chunks.append(chunk)
    return chunks


def apply_generally(machine, index, time_ms, data):
    """Apply an entry as if nothing were plain."""
    with patch("coordsvc.state.machine._read_plain", side_effect=plain.NOT_PLAIN[0]):
        return machine.apply(index, time_ms, data)


def life(steps, *, short, version=versions.NEWEST, capture_at=0, restore_at=0):
    """Return everything anybody could see of a state machine that lived through `steps`."""
    machine = opened(version=version)
    seen, chunks, time_ms = [], [], 10
    for index, (session, request, back) in enumerate(steps, FIRST):
        if index == capture_at:
            capture = machine.capture()
        if index == restore_at and not capture_at:
            machine = StateMachine.restore(chunks_of(machine.capture()))
        time_ms += limits.CONTAINER_IDLE_MS if request[0] == ops.TICK else 1
        sender = machine.sessions.by_id.get(session)
        data = entry(index, session, request, back, sender and sender.claims)
        applied = (StateMachine.apply if short else apply_generally)(machine, index, time_ms, data)
        claims = [each.claims for each in machine.sessions.by_id.values()]
        mine = [each.ephemerals for each in machine.sessions.by_id.values()]
        seen.append(repr((applied, machine.digest, machine.next_due_ms(), claims, mine)))
        seen.append(repr((machine.expiry.ttls.due_at, machine.expiry.containers.due_at)))
    if FIRST <= capture_at < FIRST + len(steps):
        chunks = chunks_of(capture)
    return seen, chunks, chunks_of(machine.capture()), machine.history.events
