"""Deleting a subtree of any size: in portions, where it has more nodes than go at once.

No I/O: who sends the requests, and waits for the answers, is the caller's business.
"""

from __future__ import annotations

from collections.abc import Generator, Sequence
from typing import Final, TypeAlias, cast

from coordsvc_client.wire import codes, ops

Request: TypeAlias = tuple[int, tuple[object, ...]]
"""An operation and its arguments; reads are to be linearizable."""
Reply: TypeAlias = tuple[int, object]
"""The code and the value of the answer."""
Steps: TypeAlias = Generator[Request, Reply, int]
_Outcomes: TypeAlias = tuple[bool, list[Reply]]

EXPECTED: Final = frozenset({codes.OK, codes.NO_NODE, codes.TOO_MANY, codes.CURSOR_LOST})
"""Replies with another code are the caller's to raise: that ends the deletion where it is."""
TOGETHER: Final = 500
"""So many children go with one request, if they have few descendants."""


class PortionRefused(Exception):
    """A transaction was answered, but its delete has failed; the caller's to raise as its own."""

    def __init__(self, code: int, value: object) -> None:
        self.code = code
        self.text = value if isinstance(value, str) else ""
        super().__init__(code, self.text)


def in_portions(path: str, version: int, guards: list[object]) -> Steps:
    """Delete a node that has `version` (-1: any) and all below it; return how many nodes went.

    Children go before their parents. What is created below it meanwhile goes too. Each portion is
    done only while `guards` hold, and the node has the version.

    Raises:
        PortionRefused: something may not be deleted; that ends the deletion where it is.

    """
    check = [ops.CHECK_VERSION, path, version]
    count = 0
    while True:
        count += yield from _children(path, check, guards)
        code, value = yield ops.DELETE, (path, version, True, guards)
        if code == codes.OK:
            return count + cast("int", value)
        if code == codes.NO_NODE:
            return count


def has_deleted(op: int, reply: Reply) -> bool:
    """Tell whether a step has deleted something: from then on no error means *nothing was done*."""
    code, value = reply
    if code != codes.OK:
        return False
    return cast("tuple[bool, object]", value)[0] if op == ops.TXN else op == ops.DELETE


def _children(path: str, check: list[object], guards: list[object]) -> Steps:
    """Go once through the children of a node, and delete them."""
    count = 0
    after: str | None = None
    cursor = 0
    while True:
        code, value = yield ops.CHILDREN, (path, TOGETHER, after, cursor, False)
        if code != codes.OK:
            break  # it has gone, or the listing has: the next step begins anew
        names, cursor = cast("tuple[list[str], int]", value)
        above = "" if path == "/" else path
        count += yield from _siblings([f"{above}/{name}" for name in names], check, guards)
        if not cursor or not names:
            break
        after = names[-1]
    return count


def _siblings(doomed: Sequence[str], check: list[object], guards: list[object]) -> Steps:
    """Delete nodes with all below them; together, as far as that goes."""
    count = 0
    todo = [list(doomed)]
    while todo:
        group = todo.pop()
        if len(group) < 2:
            for path in group:
                count += yield from _one(path, check, guards)
            continue
        deletes = [[ops.DELETE, path, -1, True, guards] for path in group]
        code, value = yield ops.TXN, ([], [check, *deletes], [])
        if code != codes.OK:
            todo += [[path] for path in reversed(group)]
            continue
        _, outcomes = cast("_Outcomes", value)
        at = next((at for at, (code, _) in enumerate(outcomes) if code not in _UNDONE), None)
        if at is None:
            count += sum(cast("int", gone) for _, gone in outcomes[1:])
        elif at == 0:
            return count  # deleting the parent will say what is wrong with it
        elif outcomes[at][0] == codes.NO_NODE:  # somebody else was quicker
            rest = group[: at - 1] + group[at:]
            # If again, maybe at the head of a queue, and so each time: the later half goes first.
            half = 0 if len(group) == len(doomed) else len(rest) // 2
            todo += [rest[:half], rest[half:]]
        else:
            size = max(at - 1, 1)  # so many were in order
            parts = [group[start : start + size] for start in range(0, len(group), size)]
            todo += reversed(parts)
    return count


def _one(path: str, check: list[object], guards: list[object]) -> Steps:
    """Delete a node with all below it, as long as the top has its version."""
    count = 0
    while True:
        code, value = yield ops.TXN, ([], [check, [ops.DELETE, path, -1, True, guards]], [])
        if code == codes.OK:
            (checked, _), (code, value) = cast("_Outcomes", value)[1]
            if checked not in _UNDONE:
                return count
        if code not in EXPECTED:
            raise PortionRefused(code, value)
        if code != codes.TOO_MANY:
            return count + (cast("int", value) if code == codes.OK else 0)
        count += yield from _children(path, check, guards)


_UNDONE: Final = frozenset({codes.OK, codes.ROLLED_BACK})
