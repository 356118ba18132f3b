"""Which requests are plain: of the commonest kinds and well formed, told in one look each.

What is not plain is not wrong: it is parsed (`commands.parse`), which says the same of a plain
request, for three to four times the instructions. Each reader is given a request of its operation
whose serial and floor are sound; it returns what has to be known of a plain one, or None.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, TypeAlias

from coordsvc.base import limits
from coordsvc.base.ids import Serial
from coordsvc.base.vocabulary import ops
from coordsvc.state.arguments import NUMBER_BITS, MalformedCommand
from coordsvc.state.commands import Step
from coordsvc.state.parsing import parse_conditions, parse_step

ANY_VERSION: Final = -1
NOTE_LENGTH_MAX: Final = limits.NOTE_BYTES_MAX // 4
"""Characters that certainly are no more bytes than a note may have."""

SentGuards: TypeAlias = list[object]
"""As they came: none, or one that `read_guard` takes."""
Create: TypeAlias = tuple[str, bytes, int, bool, SentGuards]
"""Path, data, kind, whether sequential, guards."""
Write: TypeAlias = tuple[str, bytes, int, SentGuards]
"""Path, data, version, guards."""
Delete: TypeAlias = tuple[str, int, SentGuards]
"""Path, version, guards."""
Acquire: TypeAlias = tuple[str, bool, int, str]
"""Path, whether shared, delay_ms, note."""
Release: TypeAlias = tuple[str, int]
"""Path, claim."""
CheckedWrite: TypeAlias = tuple[list[Step], list[Step], list[object]]
"""The conditions, the checks in the branch, and its write as a request, still to be read."""

_CHECKS: Final = frozenset({ops.CHECK_VERSION, ops.CHECK_TOKEN})
_WRITES: Final = frozenset({ops.CREATE, ops.PUT, ops.SET, ops.DELETE})


def read_guard(guards: SentGuards) -> tuple[str, int] | None:
    """Read the path and the token of guards that are just one."""
    guard = guards[0]
    if len(guards) != 1 or type(guard) is not list or len(guard) != 2:
        return None
    path, token = guard
    if type(path) is str and type(token) is int and not token >> NUMBER_BITS:
        return path, token
    return None


def read_create(request: list[object]) -> Create | None:
    """Read a CREATE of a lasting or ephemeral node."""
    if len(request) != 10:
        return None
    _, _, _, path, data, kind, sequential, parents, ttl_ms, guards = request
    if (
        type(path) is str
        and type(data) is bytes
        and len(data) <= limits.DATA_BYTES_MAX
        and type(kind) is int
        and ops.PERSISTENT <= kind <= ops.EPHEMERAL
        and type(sequential) is bool
        and type(parents) is bool
        and type(ttl_ms) is int
        and ttl_ms == 0
        and type(guards) is list
        and (not guards or read_guard(guards) is not None)
    ):
        return path, data, kind, sequential, guards
    return None


def read_write(request: list[object]) -> Write | None:
    """Read a PUT or SET of bytes."""
    if len(request) != 7:
        return None
    op, _, _, path, data, version, guards = request
    if op == ops.PUT:  # it has a flag in that place
        version = ANY_VERSION if type(version) is bool else None
    if (
        type(path) is str
        and type(data) is bytes
        and len(data) <= limits.DATA_BYTES_MAX
        and type(version) is int
        and (version == ANY_VERSION or not version >> NUMBER_BITS)
        and type(guards) is list
        and (not guards or read_guard(guards) is not None)
    ):
        return path, data, version, guards
    return None


def read_delete(request: list[object]) -> Delete | None:
    """Read a DELETE."""
    if len(request) != 7:
        return None
    _, _, _, path, version, recursive, guards = request
    if (
        type(path) is str
        and type(version) is int
        and (version == ANY_VERSION or not version >> NUMBER_BITS)
        and type(recursive) is bool
        and type(guards) is list
        and (not guards or read_guard(guards) is not None)
    ):
        return path, version, guards
    return None


def read_acquire(request: list[object]) -> Acquire | None:
    """Read an ACQUIRE with a short note."""
    if len(request) != 8:
        return None
    _, _, _, path, shared, wait, delay_ms, note = request
    if (
        type(path) is str
        and type(shared) is bool
        and type(wait) is bool
        and type(delay_ms) is int
        and 0 <= delay_ms <= limits.LOCK_DELAY_MS_MAX
        and type(note) is str
        and len(note) <= NOTE_LENGTH_MAX
    ):
        return path, shared, delay_ms, note
    return None


def read_release(request: list[object]) -> Release | None:
    """Read a RELEASE: all that are well formed are plain."""
    if len(request) != 5:
        return None
    _, _, _, path, claim = request
    if type(path) is str and type(claim) is int and not claim >> NUMBER_BITS:
        return path, claim
    return None


def read_checked_write(request: list[object]) -> CheckedWrite | None:
    """Read a MULTI, or a TXN without a second branch, that only checks and then writes once."""
    if request[0] == ops.TXN and len(request) == 6 and request[5] == []:
        conditions, steps = request[3], request[4]
    elif request[0] == ops.MULTI and len(request) == 4:
        conditions, steps = [], request[3]
    else:
        return None
    if type(steps) is not list or not 0 < len(steps) <= limits.TXN_OPS_MAX:
        return None
    *before, write = steps
    for step in before:
        if _op_of(step) not in _CHECKS:
            return None
    if _op_of(write) not in _WRITES:
        return None
    try:
        checks = list(map(parse_step, before))
        return parse_conditions(conditions), checks, [write[0], 0, 0, *write[1:]]
    except MalformedCommand:
        return None


def _op_of(step: object) -> int | None:
    return step[0] if type(step) is list and step and type(step[0]) is int else None


READERS: Final[dict[object, Callable[[list[object]], object]]] = {
    ops.CREATE: read_create,
    ops.PUT: read_write,
    ops.SET: read_write,
    ops.DELETE: read_delete,
    ops.ACQUIRE: read_acquire,
    ops.RELEASE: read_release,
}
"""The reader for each operation whose reader leaves nothing unread."""


def is_plain(op: int, serial: Serial, request: list[object]) -> bool:
    """Tell whether a request whose serial is at least 1 is plain: it needs no `validate` then."""
    read, floor = READERS.get(op), request[2]
    return (
        read is not None
        and type(floor) is int
        and 0 <= floor <= serial
        and not serial >> NUMBER_BITS
        and read(request) is not None
    )
