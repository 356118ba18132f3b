"""Reads of the native protocol: their shapes, and what each asks of the state."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, final

from coordsvc.base import limits
from coordsvc.base.ids import Index, Serial, SessionId
from coordsvc.base.values import Value
from coordsvc.protocols.native.greeting import Hello
from coordsvc.state import queries
from coordsvc.state.acl import Who
from coordsvc.state.machine import StateMachine
from coordsvc.state.pages import Pages
from coordsvc_client.wire import codes, ops


class BadReadError(Exception):
    """A read that has not the shape of its operation; carries the code to refuse it with."""

    def __init__(self, text: str, code: int = codes.MALFORMED) -> None:
        super().__init__(text)
        self.code = code


@final
@dataclass(slots=True, init=False)
class Read:
    """A question to the state."""

    serial: Serial
    op: int
    arguments: list[object]

    def __init__(self, serial: Serial, op: int, arguments: list[object]) -> None:
        self.serial = serial
        self.op = op
        self.arguments = arguments


@dataclass(frozen=True, slots=True)
class Watch:
    """The wish to hear of changes."""

    serial: Serial
    path: str
    mode: int
    since: Index
    with_data: bool

    def asks_the_cluster(self, consistency: int, session: SessionId, applied: Index) -> bool:
        """Tell whether to have it confirmed where it begins, here at `applied`.

        "From now on" is the cluster's now, as of a session's; and whether there is a revision that
        has not arrived here only the cluster knows: it can be that of another one.
        """
        if self.since:
            return self.since > applied
        return not (consistency == ops.STALE or session)


@dataclass(frozen=True, slots=True)
class Arrive:
    """The greeting of a client that must not be taken in before this replica has caught up."""

    hello: Hello


@dataclass(frozen=True, slots=True)
class Attach:
    """The wish to take up a session again."""

    session: SessionId
    password: bytes


def read_request(op: int, serial: Serial, request: list[object]) -> tuple[Read | Watch, int, Index]:
    """Return (what to serve, its consistency, the revision it must not fall behind).

    Raises:
        BadReadError: says what is wrong with it.

    """
    if len(request) < 4:
        raise BadReadError("a read is [op, serial, consistency, min_revision, ...]")
    consistency, min_revision, arguments = request[2], request[3], request[4:]
    if type(consistency) is not int or not ops.LINEARIZABLE <= consistency <= ops.STALE:
        raise BadReadError("consistency is 0, 1 or 2")
    if type(min_revision) is not int or min_revision < 0:
        raise BadReadError("min_revision is not negative")
    shape = _SHAPES[op]
    if len(arguments) != len(shape):
        raise BadReadError(f"{ops.NAMES[op]} takes {len(shape)} arguments")
    for argument, wanted in zip(arguments, shape):  # noqa: B905 - compiled, it is a plain loop so
        if type(argument) not in wanted:
            raise BadReadError(f"{ops.NAMES[op]} does not take a {type(argument).__name__} there")
        if type(argument) is str and len(argument) > limits.PATH_BYTES_MAX:  # it might wait long
            raise BadReadError(f"a path has at most {limits.PATH_BYTES_MAX} bytes", codes.BAD_PATH)
    if op == ops.WATCH:
        path, mode, since, with_data = arguments
        assert isinstance(path, str)
        assert isinstance(mode, int)
        assert isinstance(since, int)
        if not ops.WATCH_NODE <= mode <= ops.WATCH_SUBTREE or since < 0:
            raise BadReadError("no such mode of watch")
        return (
            Watch(serial, path, mode, since, bool(with_data)),
            consistency,
            max(min_revision, since),
        )
    return Read(serial, op, arguments), consistency, min_revision


_TEXT: Final = (str,)
_NUMBER: Final = (int,)
_SHAPES: Final[dict[int, tuple[tuple[type, ...], ...]]] = {
    ops.GET: (_TEXT,),
    ops.STAT: (_TEXT,),
    ops.CHILDREN: (_TEXT, _NUMBER, (str, type(None)), _NUMBER, (bool,)),
    ops.WATCH: (_TEXT, _NUMBER, _NUMBER, (bool,)),
    ops.UNWATCH: (_NUMBER,),
    ops.PING: (),
    ops.LOCK_GET: (_TEXT,),
    ops.LOCK_LIST: (_TEXT, _NUMBER, (str, type(None))),
    ops.LOCK_STATE: (_TEXT, _NUMBER),
    ops.TOKEN_GET: (_TEXT, _NUMBER),
    ops.SESSIONS: (_NUMBER, _NUMBER),
    ops.STATUS: (),
    ops.GET_ACL: (_TEXT,),
}
assert _SHAPES.keys() == ops.READS
_SHORT: Final = frozenset({ops.PING, ops.LOCK_STATE, ops.TOKEN_GET, ops.STAT})
SHORT_DATA_BYTES: Final = 128


def answer(  # noqa: PLR0911 - one for each question
    machine: StateMachine, pages: Pages, read: Read, who: Who
) -> tuple[int, Value]:
    """Return (code, value) for a read whose shape was checked by `read_request`."""
    if read.op == ops.GET:
        (path,) = read.arguments
        assert isinstance(path, str)
        return queries.get(machine, path, who)
    if read.op == ops.PING:  # of every idle session
        return codes.OK, None
    match read.op, read.arguments:  # the frequent ones with `as`, which takes a quarter of the time
        case ops.STAT, [str() as path]:
            return queries.stat(machine, path, who)
        case ops.CHILDREN, [str() as path, int() as limit, after, int() as cursor, bool() as data]:
            assert after is None or isinstance(after, str)
            return queries.children(
                machine,
                pages,
                path,
                limit=limit,
                after=after,
                cursor=cursor,
                with_data=data,
                who=who,
            )
        case ops.LOCK_GET, [str(path)]:
            return queries.lock(machine, path, who)
        case ops.LOCK_LIST, [str(prefix), int(limit), after]:
            assert after is None or isinstance(after, str)
            return queries.locks(machine, prefix, limit, after, who)
        case ops.LOCK_STATE, [str(path), int(request)]:
            return queries.lock_state(machine, path, request)
        case ops.TOKEN_GET, [str() as path, int() as token]:
            return queries.token(machine, path, token)
        case ops.GET_ACL, [str(path)]:
            return queries.acl(machine, path, who)
        case ops.SESSIONS, [int(limit), int(after_session)]:
            return queries.sessions(machine, limit, after_session)
        case _:
            raise AssertionError(f"{read} was let through")


def is_short(machine: StateMachine, read: Read) -> bool:
    """Tell whether the answer is about as short as a refusal, which would so spare nothing.

    Among these is what proves a lease, and what tells of a grant that fell between two connections.
    """
    if read.op != ops.GET:
        return read.op in _SHORT
    (path,) = read.arguments
    assert isinstance(path, str)
    node = machine.tree.nodes.get(path)
    return node is None or len(node.data or b"") <= SHORT_DATA_BYTES


def weight_of(value: Value) -> int:
    """Return how many bytes of data the answer to a GET carries; 0 of any other."""
    if type(value) is tuple and value and type(value[0]) is bytes:
        return len(value[0])
    return 0
