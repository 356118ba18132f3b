"""The requests of one connection that are taken up and not answered, in their order.

A read must not see a write that came behind it. So reads between two writes under way are
answered when the first is decided, room or not; and no write is begun behind reads that wait for
room, or whose answers would be long.
"""

from __future__ import annotations

from collections import deque
from typing import Final, TypeAlias

from coordsvc.base import limits
from coordsvc.protocols.zookeeper import numbers
from coordsvc.protocols.zookeeper.answers import ANSWERED, SET_WATCHES
from coordsvc.protocols.zookeeper.later import Later
from coordsvc.protocols.zookeeper.reads import PLAIN_READS
from coordsvc.protocols.zookeeper.surveys import SURVEYS
from coordsvc.protocols.zookeeper.writes import Write
from coordsvc.state.node_table import NodeTable

AHEAD_BYTES_MAX: Final = 8 * limits.MIB
"""Of requests in line; what comes behind is not looked at before."""
OWED_BYTES_MAX: Final = 1 * limits.MIB
"""Of answers to reads, by estimate, behind which a write is begun."""
CHILDREN_SUMMED_MAX: Final = 2_000
"""A longer listing is taken to be too long for that: to sum it up costs more than to answer it."""

ALONE: Final = SURVEYS | PLAIN_READS | SET_WATCHES | {numbers.AUTH, numbers.SASL}
"""Begun when nothing is in line any more."""
IN_LINE: Final = ANSWERED - ALONE
"""Reads that may wait between writes."""

_CHILDREN: Final = frozenset({numbers.GET_CHILDREN, numbers.GET_CHILDREN2})
_REPLY_BYTES: Final = 100  # a header and a stat

Waiting: TypeAlias = Write | Later | bytes | tuple[int, int]
"""A write or a sync under way; behind them a frame to answer, or (xid, error) to tell."""


class Line:
    """What waits, and how much it is. What is owed is counted since the line was empty."""

    __slots__ = (
        "_longest", "ahead_bytes", "forced_bytes", "laters", "owed_bytes", "waiting", "writes",
    )  # fmt: skip

    def __init__(self) -> None:
        self.waiting: deque[Waiting] = deque()
        self.ahead_bytes = 0
        self.writes = 0
        """How many are under way."""
        self.laters = 0
        """How many answers are decided elsewhere; writes are not begun behind them."""
        self.owed_bytes = 0
        self.forced_bytes = 0
        """Of answers that could not wait for room."""
        self._longest = 0  # of the writes: a read behind it may get as much

    @property
    def is_full(self) -> bool:
        """Whether no more can be taken."""
        return (
            self.ahead_bytes > AHEAD_BYTES_MAX or len(self.waiting) >= limits.REQUESTS_IN_FLIGHT_MAX
        )

    @property
    def takes_writes(self) -> bool:
        """Whether a write may be begun now."""
        if not self.writes:
            return not self.waiting
        return not self.laters and self.owed_bytes <= OWED_BYTES_MAX

    def add_write(self, write: Write) -> None:
        """Take a write that is submitted."""
        if not self.waiting:
            self._begin()
        self.waiting.append(write)
        self.writes += 1
        self.ahead_bytes += write.size
        self._longest = max(self._longest, write.size)

    def add_later(self, later: Later) -> None:
        """Take an answer that is decided elsewhere."""
        if not self.waiting:
            self._begin()
        self.waiting.append(later)
        self.laters += 1

    def add_read(self, op: int, frame: bytes, nodes: NodeTable) -> None:
        """Take a frame that is answered from the local state; something is before it."""
        self.waiting.append(frame)
        self.ahead_bytes += len(frame)
        self.owed_bytes += len(frame) + _REPLY_BYTES
        if op != numbers.GET_DATA and op not in _CHILDREN:
            return
        if self.owed_bytes > OWED_BYTES_MAX:  # no matter by how much
            return
        # Of the writes before it the last one makes the data, and each may add a child.
        self.owed_bytes += self._longest if op == numbers.GET_DATA else self.ahead_bytes
        node = nodes.get(frame[12:-1].decode(errors="replace"))  # between a length and a flag
        if node is None:
            return
        if op == numbers.GET_DATA:
            self.owed_bytes += len(node.data or b"")
        elif node.children:
            is_long = len(node.children) > CHILDREN_SUMMED_MAX
            self.owed_bytes += OWED_BYTES_MAX if is_long else sum(map(len, node.children))

    def abandon(self) -> int:
        """Drop all that waits; return the weight of the writes among it."""
        size = sum(each.weight for each in self.waiting if isinstance(each, Write))
        self.waiting.clear()
        return size

    def _begin(self) -> None:
        self.owed_bytes = self.forced_bytes = self._longest = 0
