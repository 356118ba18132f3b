"""Queries: what a front door may ask of the state. They change nothing.

Each returns (code, value) with the layouts of `vocabulary.ops` and `vocabulary.messages`. As in
ZooKeeper a read does not check its path: an odd one simply names no node.
"""

from __future__ import annotations

from collections.abc import Iterable
from heapq import nsmallest
from itertools import accumulate, islice

from coordsvc.base import limits, paths
from coordsvc.base.ids import Index, SessionId
from coordsvc.base.values import Value
from coordsvc.base.vocabulary import codes, ops
from coordsvc.state.acl import ADMIN, OPERATOR, READ, Who, entries_of, shown
from coordsvc.state.locks import Claim, Lock
from coordsvc.state.machine import StateMachine
from coordsvc.state.node_table import NodeTable
from coordsvc.state.pages import Pages, cursor_of
from coordsvc.state.sessions import Session
from coordsvc.state.turn import Outcome

_ITEM_BYTES = 150
"""What an item of a listing with data weighs beside its data: its stat, roughly."""
_CLAIM_BYTES = 50
"""What a claim on a lock weighs beside its texts, roughly."""
_CHARACTER_BYTES_MAX = 4
LOOKS_PER_ITEM = 3
"""To show a child counts as much as to look at so many more."""

_FEW = 1_000
"""So many names may be sorted for an answer that does not show them; more are kept for the next."""


def get(machine: StateMachine, path: str, who: Who = OPERATOR) -> Outcome:
    """Return [data, stat] of a node."""
    node = machine.tree.nodes.get(path)
    if node is None:
        return codes.NO_NODE, None
    if node.acl is not None and not node.acl.allows(who, READ):
        return codes.DENIED, None
    return codes.OK, (node.data, node.stat())


def stat(machine: StateMachine, path: str, who: Who = OPERATOR) -> Outcome:
    """Return the stat of a node."""
    node = machine.tree.nodes.get(path)
    if node is None:
        return codes.NO_NODE, None
    if node.acl is not None and not node.acl.allows(who, READ):
        return codes.DENIED, None
    return codes.OK, node.stat()


def acl(machine: StateMachine, path: str, who: Who = OPERATOR) -> Outcome:
    """Return [acl, aversion] of a node, to those who may read it or set its ACL."""
    node = machine.tree.nodes.get(path)
    if node is None:
        return codes.NO_NODE, None
    if node.acl is not None and not node.acl.allows(who, READ | ADMIN):
        return codes.DENIED, None
    admin = node.acl is None or node.acl.allows(who, ADMIN)
    return codes.OK, (list(shown(entries_of(node.acl), admin=admin)), node.aversion)


def _is_denied(machine: StateMachine, path: str, who: Who) -> bool:
    node = machine.tree.nodes.get(path)
    return node is not None and node.acl is not None and not node.acl.allows(who, READ)


def children(
    machine: StateMachine,
    pages: Pages,
    path: str,
    *,
    limit: int,
    after: str | None,
    cursor: Index,
    with_data: bool,
    who: Who = OPERATOR,
) -> Outcome:
    """Return [items, cursor]: the children in order of name, from the one behind `after`.

    An item is a name or, `with_data`, [name, data, stat]. All pages of one cursor show the names
    of one revision; the data is the present one, and a child that has gone since is left out.
    A returned cursor of 0 means that this was the last page; a `limit` of 0, as many as go.
    With data, children that `who` may not read are left out.
    """
    if _is_denied(machine, path, who):
        return codes.DENIED, None
    pages.follow(machine)
    node = machine.tree.nodes.get(path)
    if cursor and (node is None or cursor_of(node) != cursor):
        listing = pages.find(path, cursor, who)
        if listing is None:
            return codes.CURSOR_LOST, None
    elif node is None:
        return codes.NO_NODE, None
    else:
        listing = pages.present(machine, path, node)
        cursor = listing.last
    listed = listing.at(cursor, "" if after is None else paths.join(path, after))
    if with_data:
        items, is_last = _with_data(machine.tree.nodes, listed, _bounded(limit), who)
    else:
        items, is_last = _names(path, listed, _bounded(limit))
    if not is_last or listing.count - len(items) > _FEW:
        pages.keep(listing)
    pages.effort += listing.effort + len(items) * LOOKS_PER_ITEM
    listing.effort = 0
    return codes.OK, (items, 0 if is_last else cursor)


def _names(parent: str, listed: Iterable[str], count_max: int) -> tuple[list[Value], bool]:
    """Return the names of the first paths, up to a count and a size, and whether that is all."""
    some = list(islice(listed, count_max + 1))
    if sum(map(len, some)) * _CHARACTER_BYTES_MAX > limits.PAGE_BYTES_MAX:
        sizes = accumulate(map(len, map(str.encode, some)))
        fitting = next((at for at, s in enumerate(sizes) if s > limits.PAGE_BYTES_MAX), count_max)
        count_max = max(fitting, 1)
    start = len(paths.join(parent, ""))
    return [child[start:] for child in some[:count_max]], len(some) <= count_max


def _with_data(
    nodes: NodeTable, listed: Iterable[str], count_max: int, who: Who
) -> tuple[list[Value], bool]:
    """The same with data and stats, of those that are still there and that `who` may read."""
    items: list[Value] = []
    size = 0
    for child in listed:
        node = nodes.get(child)
        if node is None or (node.acl is not None and not node.acl.allows(who, READ)):
            continue
        size += _ITEM_BYTES + len(child) + (len(node.data) if node.data is not None else 0)
        if len(items) == count_max or (items and size > limits.PAGE_BYTES_MAX):
            return items, False
        items.append((paths.name_of(child), node.data, node.stat()))
    return items, True


def lock(machine: StateMachine, path: str, who: Who = OPERATOR) -> Outcome:
    """Return the lock of a node (LOCK_FIELDS); an idle one has no holders and no queue.

    Of very many claims the first are shown, and how many there are in all.
    """
    if path not in machine.tree.nodes:
        return codes.NO_NODE, None
    if _is_denied(machine, path, who):
        return codes.DENIED, None
    view, _ = _lock_view(machine, path, machine.locks.by_path.get(path), limits.PAGE_BYTES_MAX)
    return codes.OK, view


def locks(
    machine: StateMachine, prefix: str, limit: int, after: str | None, who: Who = OPERATOR
) -> Outcome:
    """Return the live locks at and below `prefix` in order of path, from behind `after`.

    They may be fewer than `limit` although there are more: go on until none comes. Those on nodes
    that `who` may not read, or that are gone (who might read them is not known), are left out.
    """
    by_path, nodes = machine.locks.by_path, machine.tree.nodes
    found = nsmallest(
        _bounded(limit),
        (
            path
            for path in by_path
            if paths.is_within(path, prefix)
            and (after is None or path > after)
            and path in nodes
            and not _is_denied(machine, path, who)
        ),
    )
    shown: list[Value] = []
    room = limits.PAGE_BYTES_MAX
    for path in found:
        view, room = _lock_view(machine, path, by_path[path], room)
        if room < 0 and shown:
            break  # the next page begins with it
        shown.append(view)
    return codes.OK, shown


def _lock_view(machine: StateMachine, path: str, lock: Lock | None, room: int) -> tuple[Value, int]:
    """Return what is said of a lock in so many bytes, and what is left of them; below 0: cut."""
    if lock is None:
        return (path, (), (), 0, 0, 0), room
    free_at_ms = lock.closed_until_ms(machine.time_ms)
    room -= len(path.encode())
    holders, room = _claim_views(machine, lock.holders.values(), room)
    queue, room = _claim_views(machine, lock.queue.values(), room)
    return (path, holders, queue, free_at_ms, len(lock.holders), len(lock.queue)), room


def _claim_views(
    machine: StateMachine, claims: Iterable[Claim], room: int
) -> tuple[list[Value], int]:
    by_id = machine.sessions.by_id
    views: list[Value] = []
    for claim in claims:
        name = by_id[claim.session].client_name
        room -= _CLAIM_BYTES + len(name.encode()) + len(claim.note.encode())
        if room < 0:
            break
        views.append(
            (
                *(claim.request, claim.session, name, claim.shared),
                *(claim.token, claim.since_ms, claim.note),
            )
        )
    return views, room


def lock_state(machine: StateMachine, path: str, request: Index) -> Outcome:
    """Return [state, request, token, position] of a claim; GONE if there is no such claim."""
    lock = machine.locks.by_path.get(path)
    if lock is not None:
        held = lock.holders.get(request)
        if held is not None:
            return codes.OK, (ops.HELD, request, held.token, 0)
        if request in lock.queue:
            return codes.OK, (ops.WAITING, request, 0, lock.position(request))
    return codes.OK, (ops.GONE, request, 0, 0)


def token(machine: StateMachine, path: str, token: Index) -> Outcome:
    """Tell by the code whether `token` holds the lock at `path` now."""
    valid = machine.locks.is_valid(path, token)
    return (codes.OK if valid else codes.STALE_TOKEN), None


def sessions(machine: StateMachine, limit: int, after: SessionId) -> Outcome:
    """Return the sessions (SESSION_FIELDS) with an id above `after`, in order of id."""
    by_id = machine.sessions.by_id
    found = nsmallest(_bounded(limit), (session for session in by_id if session > after))
    return codes.OK, [_session_view(by_id[session]) for session in found]


def _session_view(session: Session) -> Value:
    return (
        session.id,
        session.client_name,
        session.address,
        session.timeout_ms,
        session.opened_ms,
        len(session.ephemerals),
        len(session.claims),
    )


def _bounded(limit: int) -> int:
    return min(limit, limits.PAGE_ITEMS_MAX) if limit > 0 else limits.PAGE_ITEMS_MAX
