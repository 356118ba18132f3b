"""Rows: one thing of the state as plain values, and back.

The layouts are a disk format: they only change with a new version (versions.py). Reading a
row back raises ValueError, TypeError or IndexError if it is not of this layout.
"""

from __future__ import annotations

from typing import Final, cast

from coordsvc.base.ids import Index, SessionId
from coordsvc.base.values import Value
from coordsvc.base.vocabulary import messages
from coordsvc.state.acl import Acl, acl_of
from coordsvc.state.events import Event, Stat
from coordsvc.state.locks import Claim, Lock, PendingDelay
from coordsvc.state.sessions import Session
from coordsvc.state.sweep import Row
from coordsvc.state.znode import Znode

NODE_FIELDS_1: Final = 13
"""Of a node's row in version 1 of the state; an ACL follows."""
EVENT_FIELDS_1: Final = 5
_STAT_TYPES: Final = (int,) * len(messages.STAT_FIELDS)


def node_row(path: str, node: Znode) -> Row:
    """Return a node; its children are those nodes that name it in their path."""
    return (
        path,
        node.data,
        node.czxid,
        node.mzxid,
        node.pzxid,
        node.ctime,
        node.mtime,
        node.version,
        node.aversion,
        node.creates,
        node.kind,
        node.owner,
        node.ttl_ms,
        None if node.acl is None else node.acl.entries,
    )


def node_from(row: list[object]) -> tuple[str, Znode]:
    """Return the path and the node of a row; rows of version 1 have no ACL."""
    (
        path, data, czxid, mzxid, pzxid, ctime, mtime,
        version, aversion, creates, kind, owner, ttl, entries,
    ) = [*row, None] if len(row) == NODE_FIELDS_1 else row  # fmt: skip
    # Without a call for each: nearly all rows are nodes, and a start waits for them.
    if not (
        type(path) is str
        and (data is None or type(data) is bytes)
        and type(czxid) is type(mzxid) is type(pzxid) is int
        and type(ctime) is type(mtime) is type(ttl) is int
        and type(version) is type(aversion) is type(creates) is int
        and type(kind) is type(owner) is int
    ):
        raise TypeError("a path, data and numbers were expected")
    acl = None if entries is None else _acl_from(row, NODE_FIELDS_1)
    node = Znode(data, czxid, ctime, kind, owner, ttl, acl)
    # Equal numbers stay one object, as they were when the node was made: it halves their cost.
    if mzxid != czxid:
        node.mzxid = mzxid
    if pzxid != czxid:
        node.pzxid = node.mzxid if pzxid == mzxid else pzxid
    if mtime != ctime:
        node.mtime = mtime
    node.version, node.aversion, node.creates = version, aversion, creates
    return path, node


def session_row(session_id: SessionId, session: Session) -> Row:
    """Return a session with its remembered replies; one more field says that it is ending."""
    row = (
        session_id,
        session.password,
        session.timeout_ms,
        session.client_name,
        session.address,
        session.opened_ms,
        session.replies.last_serial,
        tuple(session.replies.kept),
    )
    return row if session.ending is None else (*row, session.ending)


def session_from(row: list[object]) -> Session:
    """Return the session of a row."""
    session_id, password, timeout_ms, client_name, address, opened_ms, last_serial, *rest = row
    replies, *ending = rest
    session = Session(
        as_int(session_id),
        password=as_bytes(password),
        timeout_ms=as_int(timeout_ms),
        client_name=as_str(client_name),
        address=as_str(address),
        opened_ms=as_int(opened_ms),
    )
    for reply in as_list(replies):
        serial, code, revision, value = as_list(reply)
        session.replies.remember((as_int(serial), as_int(code), as_int(revision), as_value(value)))
    session.replies.last_serial = as_int(last_serial)
    if ending:
        (serial,) = ending
        session.ending = as_int(serial)
    return session


def lock_row(path: str, lock: Lock) -> Row:
    """Return a lock with its holders and its queue; one more field is a delay that is pending."""
    row = (
        path,
        lock.free_at_ms,
        tuple(_claim_row(claim) for claim in lock.holders.values()),
        tuple(_claim_row(claim) for claim in lock.queue.values()),
    )
    return row if lock.pending is None else (*row, tuple(lock.pending))


def lock_from(row: list[object]) -> tuple[str, Lock]:
    """Return the path and the lock of a row."""
    path, free_at_ms, holders, queue, *pending = row
    lock = Lock()
    lock.free_at_ms = as_int(free_at_ms)
    if pending:
        (fields,) = pending
        revision, delay_ms = as_list(fields)
        lock.pending = PendingDelay(as_int(revision), as_int(delay_ms))
    for item in as_list(holders):
        lock.hold(_claim_from(as_list(item)))
    for item in as_list(queue):
        lock.line_up(_claim_from(as_list(item)))
    return as_str(path), lock


def _claim_row(claim: Claim) -> Row:
    return (
        claim.request,
        claim.session,
        claim.shared,
        claim.delay_ms,
        claim.note,
        claim.since_ms,
        claim.token,
    )


def _claim_from(row: list[object]) -> Claim:
    request, session, shared, delay_ms, note, since_ms, token = row
    return Claim(
        as_int(request),
        as_int(session),
        as_int(delay_ms),
        as_str(note),
        as_int(since_ms),
        shared=shared is True,
        token=as_int(token),
    )


def event_row(event: Event) -> Row:
    """Return an event of the history."""
    acl = None if event.acl is None else event.acl.entries
    return (event.kind, event.path, event.revision, event.stat, event.data, acl)


def event_from(row: list[object]) -> Event:
    """Return the event of a row; rows of version 1 have no ACL."""
    kind, path, revision, stat, data = row[:EVENT_FIELDS_1]
    return Event(
        as_int(kind),
        as_str(path),
        as_int(revision),
        _stat_from(as_list(stat)),
        None if data is None else as_bytes(data),
        _acl_from(row, EVENT_FIELDS_1),
    )


def _stat_from(numbers: list[object]) -> Stat:
    if tuple(map(type, numbers)) != _STAT_TYPES:
        raise TypeError("the numbers of a node were expected")
    return cast("Stat", tuple(numbers))


def _acl_from(row: list[object], at: int) -> Acl | None:
    if len(row) == at:
        return None
    (entries,) = row[at:]
    if entries is None:
        return None
    return acl_of(
        tuple(
            (as_int(perms), as_str(scheme), as_str(name))
            for perms, scheme, name in map(as_list, as_list(entries))
        )
    )


def as_int(value: object) -> Index:
    """Return `value` if it is a number."""
    if type(value) is not int:
        raise TypeError("a number was expected")
    return value


def as_str(value: object) -> str:
    """Return `value` if it is a string."""
    if type(value) is not str:
        raise TypeError("a string was expected")
    return value


def as_bytes(value: object) -> bytes:
    """Return `value` if it is bytes."""
    if type(value) is not bytes:
        raise TypeError("bytes were expected")
    return value


def as_list(value: object) -> list[object]:
    """Return `value` if it is an array."""
    if type(value) is not list:
        raise TypeError("an array was expected")
    return value


def as_value(value: object) -> Value:
    """Return `value` if it is plain data."""
    if value is None or isinstance(value, bool | int | float | str | bytes):
        return value
    return [as_value(item) for item in as_list(value)]
