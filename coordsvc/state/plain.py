"""Plain requests: the commonest kinds, well formed, decoded and checked in one call.

What is not plain is not wrong: it is parsed (`parsing.py`), which says the same of a plain request
for several times the instructions. So a shape here may take less than the parser, and never more;
only the parser refuses. `test_plain.py` holds the two against each other (decision 8).

Each class is an array `[op, *arguments]` of `vocabulary.ops`, as it stands in a transaction or an
AS. Every array has a bound, so that nothing is made of what a few bytes announce.
Never compiled: msgspec reads the annotations.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import reduce
from operator import or_
from types import GenericAlias
from typing import TYPE_CHECKING, Annotated, ClassVar, Final, Literal, TypeAlias, get_args

from msgspec import DecodeError, Meta, Struct, defstruct
from msgspec.msgpack import Decoder

from coordsvc.base import limits
from coordsvc.base.ids import Index, Serial, SessionId
from coordsvc.base.vocabulary import ops
from coordsvc.state.acl import IDENTITIES_MAX, Who
from coordsvc.state.arguments import NUMBER_MAX
from coordsvc.state.tree import ANY_VERSION

NOT_PLAIN: Final = (DecodeError, UnicodeDecodeError)
"""What a reader raises of all other bytes."""
NOTE_LENGTH_MAX: Final = limits.NOTE_BYTES_MAX // 4
"""Characters that certainly are no more bytes than a note may have."""
STEPS_MAX: Final = 16
"""Of the conditions of a plain transaction, and of each branch."""

Number: TypeAlias = Annotated[int, Meta(ge=0, le=NUMBER_MAX)]
Positive: TypeAlias = Annotated[int, Meta(ge=1, le=NUMBER_MAX)]
Version: TypeAlias = Annotated[int, Meta(ge=ANY_VERSION, le=NUMBER_MAX)]
Data: TypeAlias = Annotated[bytes, Meta(max_length=limits.DATA_BYTES_MAX)]
Guards: TypeAlias = Annotated[tuple[tuple[str, Number], ...], Meta(max_length=1)]


class Operation(Struct, array_like=True, forbid_unknown_fields=True, gc=False):
    """Any of them. Its arguments are `kw_only`, which lets a `Request` put two in front."""


class Create(Operation, tag=ops.CREATE, kw_only=True):
    """Of a lasting or ephemeral node."""

    path: str
    data: Data
    kind: Annotated[int, Meta(ge=ops.PERSISTENT, le=ops.EPHEMERAL)]
    sequential: bool
    parents: bool
    ttl_ms: Literal[0]
    guards: Guards


class Put(Operation, tag=ops.PUT, kw_only=True):
    """A SET of any version that may create."""

    path: str
    data: Data
    parents: bool
    guards: Guards
    version: ClassVar[int] = ANY_VERSION
    may_create: ClassVar[bool] = True


class Set(Operation, tag=ops.SET, kw_only=True):
    """Of bytes."""

    path: str
    data: Data
    version: Version
    guards: Guards
    may_create: ClassVar[bool] = False


class Delete(Operation, tag=ops.DELETE, kw_only=True):
    """Of a node, or with all below it."""

    path: str
    version: Version
    recursive: bool
    guards: Guards


class Acquire(Operation, tag=ops.ACQUIRE, kw_only=True):
    """With a short note."""

    path: str
    shared: bool
    wait: bool
    delay_ms: Annotated[int, Meta(ge=0, le=limits.LOCK_DELAY_MS_MAX)]
    note: Annotated[str, Meta(max_length=NOTE_LENGTH_MAX)]


class Release(Operation, tag=ops.RELEASE, kw_only=True):
    """All that are well formed are plain."""

    path: str
    claim: Number


class CheckVersion(Operation, tag=ops.CHECK_VERSION, kw_only=True):
    """The checks have the fields of their namesakes in `commands.py`, in the same order."""

    path: str
    version: Version


class CheckToken(Operation, tag=ops.CHECK_TOKEN, kw_only=True):
    """With the one above, all that may stand in a branch."""

    path: str
    token: Number


class CheckExists(Operation, tag=ops.CHECK_EXISTS, kw_only=True):
    """Only as a condition."""

    path: str
    exists: bool


class CheckData(Operation, tag=ops.CHECK_DATA, kw_only=True):
    """Only as a condition."""

    path: str
    data: Data


class CheckMzxid(Operation, tag=ops.CHECK_MZXID, kw_only=True):
    """Only as a condition."""

    path: str
    revision: Number


class CheckCzxid(Operation, tag=ops.CHECK_CZXID, kw_only=True):
    """Only as a condition."""

    path: str
    revision: Number


Write: TypeAlias = Create | Put | Set | Delete
Check: TypeAlias = CheckVersion | CheckToken | CheckExists | CheckData | CheckMzxid | CheckCzxid
Branch: TypeAlias = Annotated[
    tuple[Write | CheckVersion | CheckToken, ...], Meta(max_length=STEPS_MAX)
]


class Transaction(Operation, tag=ops.TXN, kw_only=True):
    """Of a few steps. A state has all of them from `versions.CZXID_IS_CHECKED` on."""

    conditions: Annotated[tuple[Check, ...], Meta(max_length=STEPS_MAX)]
    then: Branch
    otherwise: Branch


class Multi(Operation, tag=ops.MULTI, kw_only=True):
    """ZooKeeper's transaction, of a few steps."""

    then: Branch
    conditions: ClassVar[tuple[()]] = ()
    otherwise: ClassVar[tuple[()]] = ()


Mutation: TypeAlias = Write | Acquire | Release | Transaction
"""What a native client may send."""
MUTATIONS: Final = frozenset(kind.__struct_config__.tag for kind in get_args(Mutation))
"""Their numbers."""


class As(Operation, tag=ops.AS, kw_only=True):
    """The word of a door on who has sent something."""

    who: Annotated[Who, Meta(max_length=IDENTITIES_MAX)]
    operation: Mutation | Multi


Logged: TypeAlias = Mutation | Multi | As


class Request(Operation):
    """An operation as it is sent: `[op, serial, floor, *arguments]`.

    Who takes one has still to see that the floor is not above the serial.
    """

    op: ClassVar[int]
    if TYPE_CHECKING:  # fields of each subclass: of its two bases only one may have any
        serial: Serial
        floor: Serial


REQUESTS: Final[dict[type, type]] = {
    kind: defstruct(
        kind.__name__,
        [("serial", Positive), ("floor", Number)],
        bases=(kind, Request),
        namespace={"op": kind.__struct_config__.tag},
    )
    for kind in get_args(Logged)
}
"""For each operation its subclass that is a `Request`."""


def _request_of(kinds: object) -> type:
    return reduce(or_, (REQUESTS[kind] for kind in get_args(kinds)))


read_mutation: Final[Callable[[bytes], Request]] = Decoder(_request_of(Mutation)).decode
"""Return the mutation in a native client's frame."""
read_entry: Final[Callable[[bytes], tuple[SessionId, Request]]] = Decoder(
    GenericAlias(tuple, (Number, _request_of(Logged)))
).decode
"""Return the session and the request in an entry of the log."""
read_get: Final[Callable[[bytes], tuple[int, Serial, int, Index, str]]] = Decoder(
    tuple[
        Annotated[int, Meta(ge=ops.GET, le=ops.GET)],
        Positive,
        Annotated[int, Meta(ge=ops.LINEARIZABLE, le=ops.STALE)],
        Number,
        Annotated[str, Meta(max_length=limits.PATH_BYTES_MAX)],
    ]
).decode
"""Return op, serial, consistency, least revision and path of a GET."""
