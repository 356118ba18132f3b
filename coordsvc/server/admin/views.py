"""The state as JSON: nodes, locks, sessions.

Ids of sessions are decimal strings, because JSON readers lose digits of large numbers; revisions
and tokens, which count from 1, are numbers. Times are milliseconds since 1970, durations are
numbers with their unit in the name. Long lists are generators, for `portions.py`; what they show
was noted when the view was made.
"""

from __future__ import annotations

import base64
from collections.abc import Iterable, Iterator
from itertools import islice
from typing import TypeAlias

from coordsvc.base import limits
from coordsvc.base.ids import Millis
from coordsvc.base.vocabulary import messages, ops
from coordsvc.state.events import Stat
from coordsvc.state.locks import Claim, Lock
from coordsvc.state.machine import StateMachine
from coordsvc.state.sessions import Session
from coordsvc.state.znode import STAT_KIND, STAT_OWNER

Json: TypeAlias = dict[str, object]

KINDS = {
    ops.PERSISTENT: "persistent",
    ops.EPHEMERAL: "ephemeral",
    ops.CONTAINER: "container",
    ops.TTL: "ttl",
}


def stat(numbers: Stat) -> Json:
    """Return the numbers of a node by name."""
    fields: Json = dict(zip(messages.STAT_FIELDS, numbers, strict=True))
    owner = numbers[STAT_OWNER]
    return fields | {"owner": str(owner) if owner else None, "kind": KINDS[numbers[STAT_KIND]]}


def data(value: bytes | None) -> Json:
    """Return data as text if it is UTF-8, else in base64; `encoding` says which."""
    if value is None:
        return {"value": None, "encoding": None}
    try:
        return {"value": value.decode(), "encoding": "utf-8"}
    except UnicodeDecodeError:
        return {"value": base64.b64encode(value).decode(), "encoding": "base64"}


def lock(machine: StateMachine, path: str, most: int = limits.LOCK_QUEUE_MAX) -> Json:
    """Return who holds the lock of a node and who waits, in order; of each the first `most`."""
    live = machine.locks.by_path.get(path) or Lock()
    return {
        "path": path,
        "holders": _claims(machine, islice(live.holders.values(), most)),
        "waiters": _claims(machine, islice(live.queue.values(), most)),
        "holders_total": len(live.holders),
        "waiters_total": len(live.queue),
        "free_at": live.closed_until_ms(machine.time_ms) or None,
    }


def _claims(machine: StateMachine, claims: Iterable[Claim]) -> Iterator[Json]:
    by_id = machine.sessions.by_id
    noted = [(claim, by_id[claim.session], claim.token, claim.since_ms) for claim in claims]
    return (
        {
            "session": str(owner.id),
            "client": owner.client_name,
            "address": owner.address,
            "shared": claim.shared,
            "token": token or None,
            "since": since_ms,
            "note": claim.note,
        }
        for claim, owner, token, since_ms in noted
    )


def session(held: Session, remaining_ms: Millis | None) -> Json:
    """Return what is known of a session; `remaining_ms` is known to the leader only."""
    return {
        "id": str(held.id),
        "client": held.client_name,
        "address": held.address,
        "timeout_ms": held.timeout_ms,
        "remaining_ms": remaining_ms,
        "opened": held.opened_ms,
        "ephemerals": len(held.ephemerals),
        "locks": len(held.claims),
    }
