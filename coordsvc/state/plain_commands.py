"""The command that a plain request is: what the parser would make of its bytes.

So one that no short way takes is not decoded a second time. `test_plain.py` holds the two against
each other.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, TypeAlias, cast

from msgspec.structs import astuple

from coordsvc.state import commands, plain
from coordsvc.state.commands import Command, Step

CHECKS: Final[dict[type, type[commands.Check]]] = {
    plain.CheckVersion: commands.CheckVersion,
    plain.CheckToken: commands.CheckToken,
    plain.CheckExists: commands.CheckExists,
    plain.CheckData: commands.CheckData,
    plain.CheckMzxid: commands.CheckMzxid,
    plain.CheckCzxid: commands.CheckCzxid,
}


def command_of(operation: plain.Operation) -> Command:
    """Return the command of any operation but an AS; of a MULTI, a transaction."""
    return _BY_KIND[type(operation)](operation)


def check_of(check: plain.Operation) -> commands.Check:
    """Return the command of an operation whose class is among `CHECKS`."""
    path, expected = astuple(check)
    return CHECKS[type(check)](path, expected)


def _create(it: plain.Create) -> Command:
    return commands.Create(
        it.path, it.data, it.kind, it.sequential, it.parents, it.ttl_ms, list(it.guards)
    )


def _put(it: plain.Put) -> Command:
    return commands.Put(it.path, it.data, it.parents, list(it.guards))


def _set(it: plain.Set) -> Command:
    return commands.Set(it.path, it.data, it.version, list(it.guards))


def _delete(it: plain.Delete) -> Command:
    return commands.Delete(it.path, it.version, it.recursive, list(it.guards))


def _acquire(it: plain.Acquire) -> Command:
    return commands.Acquire(it.path, it.shared, it.wait, it.delay_ms, it.note)


def _release(it: plain.Release) -> Command:
    return commands.Release(it.path, it.claim)


def _transaction(it: plain.Transaction | plain.Multi) -> Command:
    return commands.Transaction(_steps(it.conditions), _steps(it.then), _steps(it.otherwise))


def _steps(steps: tuple[plain.Operation, ...]) -> list[Step]:
    return [_STEPS[type(step)](step) for step in steps] if steps else []


_MAKERS: Final[dict[type, object]] = {
    plain.Create: _create,
    plain.Put: _put,
    plain.Set: _set,
    plain.Delete: _delete,
    plain.Acquire: _acquire,
    plain.Release: _release,
    plain.Transaction: _transaction,
    plain.Multi: _transaction,
}
_Maker: TypeAlias = Callable[[plain.Operation], Command]
_BY_KIND: Final = cast(  # each takes its own kind
    "dict[type, _Maker]",
    {
        **_MAKERS,
        **{plain.REQUESTS[kind]: make for kind, make in _MAKERS.items()},
        **dict.fromkeys(CHECKS, check_of),
    },
)
_STEPS: Final = cast("dict[type, Callable[[plain.Operation], Step]]", _BY_KIND)
