"""About how many bytes the tree holds, without stopping the server to count them."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterable
from itertools import islice
from typing import Final

from coordsvc.base.paths import ROOT
from coordsvc.state.machine import StateMachine
from coordsvc.state.node_table import NodeTable
from coordsvc.state.znode import Znode

AT_ONCE: Final = 20_000
"""So many nodes are counted within 5 ms."""
IN_A_TURN: Final = 2_000
"""Of a large tree, which no cache holds."""
FRESH_S: Final = 30.0


def size_of(nodes: Iterable[tuple[str, Znode]]) -> int:
    """Return the bytes of all paths and data."""
    return sum(len(path) + len(node.data or b"") for path, node in nodes)


class DataSize:
    """The size of the present state: exact for small ones, else as it was counted last.

    A count is begun by who asks, at most every FRESH_S. Until one has ended it is estimated.
    """

    def __init__(self) -> None:
        self._known = 0
        self._counted_at = -FRESH_S
        self._task: asyncio.Task[None] | None = None

    def of(self, machine: StateMachine) -> int:
        """Return the size; count anew in the background if it is time to."""
        nodes = machine.tree.nodes
        if len(nodes) <= AT_ONCE:
            self._known = size_of(nodes.items())
            return self._known
        if not self._known:
            self._known = size_of(islice(nodes.items(), AT_ONCE)) * len(nodes) // AT_ONCE
        running = self._task is not None and not self._task.done()
        if not running and time.monotonic() - self._counted_at >= FRESH_S:
            self._task = asyncio.get_running_loop().create_task(self._count(nodes))
        return self._known

    async def _count(self, nodes: NodeTable) -> None:
        """Walk the tree: to copy the keys of its table would be a pause of its own."""
        total, visited, to_visit = 0, 0, [ROOT]
        while to_visit:
            visited += 1
            path = to_visit.pop()
            node = nodes.get(path)
            if node is not None:
                total += len(path) + len(node.data or b"")
                to_visit += node.children or ()
            if visited % IN_A_TURN == 0:
                await asyncio.sleep(0)
        self._known = total
        self._counted_at = time.monotonic()

    async def close(self) -> None:
        """Stop counting."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)
