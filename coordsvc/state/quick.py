"""The short ways of the commonest commands, where nothing special is the matter.

CREATE, PUT, SET and DELETE of a node that nobody else has an eye on, and ACQUIRE and RELEASE of a
lock that nobody else wants; also with a version, under a guard, AS somebody, or as the one write
of a transaction. Each does in one function what the general way does object by object, for half of
its instructions, on every replica; so conditions are asked and objects filled in here that others
own. `test_quick.py` holds the two ways against each other.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, TypeAlias, cast

from coordsvc.base import limits, paths
from coordsvc.base.ids import Index, Millis, Serial
from coordsvc.base.values import Value
from coordsvc.base.vocabulary import codes, ops
from coordsvc.state import acl, plain, quota, versions
from coordsvc.state.acl import Who
from coordsvc.state.digest import Digest
from coordsvc.state.events import Event
from coordsvc.state.expiry import Expiry
from coordsvc.state.history import History
from coordsvc.state.locks import Claim, Lock, LockTable
from coordsvc.state.plain_commands import CHECKS, check_of
from coordsvc.state.results import Applied
from coordsvc.state.sessions import Session, SessionTable
from coordsvc.state.tree import PROTECTED, Tree
from coordsvc.state.turn import Turn
from coordsvc.state.writes import Writes
from coordsvc.state.znode import FIT_EVERY, Znode

ShortWay: TypeAlias = Callable[
    ["ShortWays", Session, Serial, object, Index, Millis], Applied | None
]

_ANYBODY: Final[Who] = ()
"""The sender, where a request names none: what is allowed to this one is allowed to all."""
_LASTING: Final = ops.EPHEMERAL
"""Nodes of a kind up to this one do not go by themselves, so the expiry knows nothing of them."""
_STAYING: Final = PROTECTED | {paths.ROOT}


class ShortWays:
    """Applies plain requests to the parts of one state machine.

    `by_kind` has the way of each class of `plain.py`. Its caller has seen to it that the session
    is there, has been answered before, and did not send this command before, and that no snapshot
    has to see first what changes (all its sweeps begin and end together). A way returns None, and
    has changed nothing, if the general one must be taken: the request fails, or
    there is something rare to look at: a quota, another who waits, a rule for an address.
    """

    __slots__ = (
        "_expiry",
        "_history",
        "_locks",
        "_sessions",
        "_tree",
        "_who",
        "_writes",
        "by_kind",
        "digest",
    )

    def __init__(
        self,
        *,
        tree: Tree,
        sessions: SessionTable,
        locks: LockTable,
        expiry: Expiry,
        history: History,
        digest: Digest,
    ) -> None:
        self._tree = tree
        self._sessions = sessions
        self._locks = locks
        self._expiry = expiry
        self._history = history
        self._writes = Writes(tree, locks)
        self._who = _ANYBODY
        self.digest = digest
        """Of the version of the state that runs."""
        ways: dict[type, object] = {
            plain.Create: ShortWays._create,
            plain.Put: ShortWays._write,
            plain.Set: ShortWays._write,
            plain.Delete: ShortWays._delete,
            plain.Acquire: ShortWays._acquire,
            plain.Release: ShortWays._release,
            plain.Transaction: ShortWays._checked_write,
            plain.Multi: ShortWays._checked_write,
            plain.As: ShortWays._as,
        }
        ways |= {plain.REQUESTS[kind]: way for kind, way in ways.items()}
        self.by_kind: Final = cast("dict[type, ShortWay]", ways)  # each takes its own kind

    def _as(
        self, session: Session, serial: Serial, request: plain.As, index: Index, time_ms: Millis
    ) -> Applied | None:
        if self._tree.version < versions.AS_ANYTHING:
            return None
        operation = request.operation
        self._who = request.who
        try:
            return self.by_kind[type(operation)](self, session, serial, operation, index, time_ms)
        finally:
            self._who = _ANYBODY

    def _checked_write(
        self,
        session: Session,
        serial: Serial,
        request: plain.Transaction | plain.Multi,
        index: Index,
        time_ms: Millis,
    ) -> Applied | None:
        """Compare and set: with one write, which comes last, there is never anything to undo."""
        steps = request.then
        if not steps or request.otherwise or self._tree.version < versions.CZXID_IS_CHECKED:
            return None
        checks, write = steps[:-1], steps[-1]
        way = self.by_kind.get(type(write))
        for check in checks:
            if type(check) not in CHECKS:
                return None
        if way is None:
            return None
        turn = Turn(index, time_ms, session.id)
        turn.who = self._who
        for condition in request.conditions:
            code = self._code_of(turn, condition)
            if code == codes.DENIED:
                return None
            if code:  # as it does for most of those who compete
                self.digest.take_value(index, time_ms, session.id, (False, []))
                return Applied(session.id, serial, codes.OK, index, (False, []))
        results: list[Value] = []
        for check in checks:
            if self._code_of(turn, check):
                return None
            results.append((codes.OK, None))
        applied = way(self, session, serial, write, index, time_ms)
        if applied is not None:
            results.append((codes.OK, applied.value))
            applied.value = (True, results)
        return applied

    def _code_of(self, turn: Turn, check: plain.Operation) -> int:
        return self._writes.run(turn, check_of(check))[0]

    def _holds(self, guards: plain.Guards) -> bool:
        ((path, token),) = guards
        return self._locks.is_valid(path, token)

    def _create(
        self, session: Session, serial: Serial, request: plain.Create, index: Index, time_ms: Millis
    ) -> Applied | None:
        path, data, kind, guards = request.path, request.data, request.kind, request.guards
        nodes = self._tree.nodes
        parent_path = path[: path.rfind("/")] or paths.ROOT
        parent = nodes.get(parent_path)
        if parent is None:
            return None
        if request.sequential:
            path = f"{path}{parent.creates:010d}"
        quotas = nodes.get(quota.QUOTA)
        if (
            (parent.acl is not None and not parent.acl.allows(self._who, acl.CREATE))
            or (guards and not self._holds(guards))
            or parent.owner
            or nodes.count >= limits.NODES_MAX
            or (quotas is not None and (quotas.children or parent is quotas))
            or nodes.get(path) is not None
            or paths.fault_of(path)
        ):
            return None
        owner = session.id if kind else 0
        node = Znode(data, index, time_ms, kind, owner)
        if nodes.shards or nodes.count >= limits.NODES_UNSHARDED_MAX:
            nodes[path] = node
        else:
            nodes.first[path] = node
            nodes.count += 1
        parent.creates += 1
        parent.pzxid = index
        if parent.children is None:
            parent.children = {path: None}
        else:
            parent.children[path] = None
        stat = (index, index, index, time_ms, time_ms, 0, 0, 0, owner, len(data), 0, kind, 0)
        event = Event(ops.CREATED, path, index, stat, data)
        if owner:
            session.own(path)
        if parent.kind > _LASTING:
            self._expiry.reconsider(parent_path, self._tree, self._locks.by_path, time_ms)
        self._history.append(event)
        self.digest.take_change(index, time_ms, event)
        return Applied(session.id, serial, codes.OK, index, (path, stat), [event])

    def _write(
        self,
        session: Session,
        serial: Serial,
        request: plain.Put | plain.Set,
        index: Index,
        time_ms: Millis,
    ) -> Applied | None:
        path, data, version, guards = request.path, request.data, request.version, request.guards
        nodes = self._tree.nodes
        node = nodes.get(path)
        if node is None:
            if not request.may_create:
                return None
            create = plain.Create(
                path=path, data=data, kind=ops.PERSISTENT, sequential=False, parents=False,
                ttl_ms=0, guards=guards,
            )  # fmt: skip
            applied = self._create(session, serial, create, index, time_ms)
            if applied is not None:
                applied.value = (True, nodes[path].stat())
            return applied
        quotas = nodes.get(quota.QUOTA)
        if (
            (node.acl is not None and not node.acl.allows(self._who, acl.WRITE))
            or (version >= 0 and version != node.version)
            or (guards and not self._holds(guards))
            or node.kind == ops.TTL
            or (quotas is not None and quotas.children)
        ):
            return None
        node.data = data
        node.version += 1
        node.mzxid = index
        node.mtime = time_ms
        stat = node.stat()
        event = Event(ops.CHANGED, path, index, stat, data, node.acl)
        self._history.append(event)
        self.digest.take_change(index, time_ms, event)
        value = (False, stat) if request.may_create else stat
        return Applied(session.id, serial, codes.OK, index, value, [event])

    def _delete(
        self, session: Session, serial: Serial, request: plain.Delete, index: Index, time_ms: Millis
    ) -> Applied | None:
        path, version, guards = request.path, request.version, request.guards
        nodes = self._tree.nodes
        node = nodes.get(path)
        quotas = nodes.get(quota.QUOTA)
        locks = self._locks.by_path
        if (
            node is None
            or (version >= 0 and version != node.version)
            or (guards and not self._holds(guards))
            or node.children
            or path in _STAYING
            or path in locks
            or (quotas is not None and quotas.children)
        ):
            return None
        parent = nodes.get(path[: path.rfind("/")] or paths.ROOT)
        assert parent is not None, "every node but the root has one"
        children = parent.children
        assert children is not None, "a parent knows its children"
        if parent.acl is not None and not parent.acl.allows(self._who, acl.DELETE):
            return None
        event = Event(ops.DELETED, path, index, node.stat(), node.data, node.acl)
        if nodes.shards:
            del nodes[path]
        else:
            del nodes.first[path]
            nodes.count -= 1
        del children[path]
        if len(children) % FIT_EVERY == 0:
            parent.fit_children()
        parent.pzxid = index
        if node.owner:
            self._sessions.follow(event)
        if node.kind > _LASTING or parent.kind > _LASTING:
            self._expiry.follow(event, self._tree, locks, time_ms)
        self._history.append(event)
        self.digest.take_change(index, time_ms, event)
        return Applied(session.id, serial, codes.OK, index, 1, [event])

    def _acquire(
        self,
        session: Session,
        serial: Serial,
        request: plain.Acquire,
        index: Index,
        time_ms: Millis,
    ) -> Applied | None:
        path = request.path
        locks = self._locks.by_path
        node = self._tree.nodes.get(path)
        claims = session.claimed
        if (
            node is None
            or (node.acl is not None and not node.acl.allows(self._who, acl.WRITE))
            or path in locks
            or (claims is not None and len(claims) >= limits.CLAIMS_PER_SESSION_MAX)
        ):
            return None
        lock = locks[path] = Lock()
        lock.holders[index] = Claim(
            index, session.id, request.delay_ms, request.note, time_ms, request.shared, index
        )
        if claims is None:
            session.claimed = {index: path}
        else:
            claims[index] = path
        if node.kind == ops.CONTAINER:
            self._expiry.containers.drop(path)
        elif node.kind > _LASTING:
            self._expiry.keep(path)
        value = (ops.HELD, index, index, 0)
        self.digest.take_value(index, time_ms, session.id, value)
        return Applied(session.id, serial, codes.OK, index, value)

    def _release(
        self,
        session: Session,
        serial: Serial,
        request: plain.Release,
        index: Index,
        time_ms: Millis,
    ) -> Applied | None:
        path, claim = request.path, request.claim
        locks = self._locks.by_path
        lock = locks.get(path)
        node = self._tree.nodes.get(path)
        claims = session.claimed
        if (
            lock is None
            or node is None
            or claims is None
            or claims.get(claim) != path
            or lock.queue
            or lock.waited
            or lock.free_at_ms
            or lock.pending is not None
        ):
            return None
        del claims[claim]
        holders = lock.holders
        del holders[claim]
        if not holders:
            del locks[path]
        if node.kind == ops.CONTAINER and not (holders or node.children):
            self._expiry.containers.set(path, time_ms + limits.CONTAINER_IDLE_MS)
        elif node.kind > _LASTING:
            self._expiry.reconsider(path, self._tree, locks, time_ms, lock_used=True)
        self.digest.take_value(index, time_ms, session.id, value=True)
        return Applied(session.id, serial, codes.OK, index, value=True)
