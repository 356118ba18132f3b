"""Says in the log where a soft quota is exceeded, and where it no longer is."""

from __future__ import annotations

import asyncio
from typing import Final

from coordsvc.base.ports import Logger
from coordsvc.replica.replica import Replica
from coordsvc.state import quota

LOOK_S: Final = 5.0
AT_ONCE: Final = 500
"""Of the nodes that quotas are made of, three for each: about a millisecond."""
BETWEEN_S: Final = 0.01


class QuotaWatch:
    """Looks at the quotas now and then, some at a time: nothing waits for it."""

    def __init__(self, replica: Replica, log: Logger) -> None:
        self._replica = replica
        self._log = log
        self._exceeded: dict[str, str] = {}
        self._to_visit: list[str] = []
        self._found: dict[str, str] = {}
        """Of the round that is under way."""
        self._timer: asyncio.TimerHandle | None = None

    def start(self) -> None:
        """Begin to look."""
        self.look()
        pause_s = BETWEEN_S if self._to_visit else LOOK_S
        self._timer = asyncio.get_running_loop().call_later(pause_s, self.start)

    def close(self) -> None:
        """Look no more."""
        if self._timer is not None:
            self._timer.cancel()

    def look(self) -> None:
        """Look at some; behind the last, tell what has changed since the round before."""
        if self._replica.health.halted:
            self._to_visit = []
            return
        if not self._to_visit:
            self._to_visit, self._found = [quota.QUOTA], {}
        nodes = self._replica.machine.tree.nodes
        self._found.update(quota.soft_excess(nodes, self._to_visit, AT_ONCE))
        if not self._to_visit:
            self._tell(self._found)

    def _tell(self, exceeded: dict[str, str]) -> None:
        for path, how in exceeded.items():
            if path not in self._exceeded:
                self._log.warning("quota exceeded", path=path, used=how)
        for path in self._exceeded:
            if path not in exceeded:
                self._log.info("quota kept again", path=path)
        self._exceeded = exceeded
