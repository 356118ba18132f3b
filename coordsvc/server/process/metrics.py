"""The metrics of the process itself, under the names that all of Prometheus's clients give them.

The library's own collector lists every open file to count them, and the node stands still
meanwhile: for some 20 ms with 10,000 connections.
"""

from __future__ import annotations

import os
import resource
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.metrics_core import Metric
from prometheus_client.process_collector import ProcessCollector
from prometheus_client.registry import Collector

from coordsvc.server.process.descriptors import open_count

PAGES: Final = Path("/proc/self/statm")
"""Begins with how many are mapped, and how many resident: proc_pid_statm(5)."""


class ProcessMetrics(Collector):
    """Memory, CPU and files; nothing on a system without /proc."""

    def __init__(self) -> None:
        once = ProcessCollector(registry=None).collect()
        self._start = [each for each in once if each.name == "process_start_time_seconds"]

    def collect(self) -> Iterable[Metric]:
        """Yield all metrics."""
        yield from self._start
        try:
            mapped, resident, *_ = map(int, PAGES.read_bytes().split())
        except OSError:
            return
        page = os.sysconf("SC_PAGESIZE")
        for name, text, value in (
            ("virtual_memory_bytes", "Memory that is mapped.", mapped * page),
            ("resident_memory_bytes", "Memory that is resident.", resident * page),
            ("open_fds", "Open files and connections.", open_count()),
            ("max_fds", "How many may be open.", resource.getrlimit(resource.RLIMIT_NOFILE)[0]),
        ):
            yield GaugeMetricFamily(f"process_{name}", text, value=value)
        yield CounterMetricFamily(
            "process_cpu_seconds", "CPU used, the kernel's included.", value=time.process_time()
        )
