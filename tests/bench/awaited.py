"""The closed loops of `flows` as an application writes them: a task each, which awaits its calls.

They cost the client several times as much: futures, objects for results, a guard for a lock's body.
"""

from __future__ import annotations

import os
import time
from collections.abc import Awaitable, Callable

from coordsvc_client import Client, CoordError
from tests.bench.flows import ROOT, STRIDE, Run


class Worker:
    """One outstanding operation at a time, again and again."""

    def __init__(self, run: Run, client: Client, number: int) -> None:
        self._run = run
        self._client = client
        self._at = number * STRIDE
        self._lock_path = f"{ROOT}/lock{number}"
        self._own_path = f"{ROOT}/churn-{os.getpid()}-{number}"
        self._exists = False

    async def work(self, workload: str) -> None:
        """Go on until the run is over, and leave no node behind."""
        run, operation = self._run, self._operation(workload)
        while run.going or self._exists:
            began = time.perf_counter()
            try:
                await operation()
            except CoordError as error:
                run.failed(error.code)
                return  # it may have failed at once, and would never let the run end
            run.total += 1
            if run.measuring:
                run.times.append(time.perf_counter() - began)

    def _operation(self, workload: str) -> Callable[[], Awaitable[object]]:
        client = self._client
        operations: dict[str, Callable[[], Awaitable[object]]] = {
            "write": lambda: client.set(self._next_path(), self._run.value),
            "churn": self._create_or_delete,
            "read": lambda: client.get(self._next_path()),
            "local": lambda: client.get(self._next_path(), consistency="stale"),
            "lock": lambda: self._lock(self._lock_path),
            "contended": lambda: self._lock(f"{ROOT}/wanted"),
            "exists": lambda: client.exists(self._next_path()),
        }
        return operations[workload]

    def _next_path(self) -> str:
        self._at += 1
        return self._run.paths[self._at % len(self._run.paths)]

    def _create_or_delete(self) -> Awaitable[object]:
        self._exists = not self._exists
        if self._exists:
            return self._client.create(self._own_path, self._run.value)
        return self._client.delete(self._own_path)

    async def _lock(self, path: str) -> None:
        async with self._client.lock(path):
            pass
