"""A node makes no system call for which the unit in deploy/systemd would have it killed.

What is done for speed asks the kernel for unusual things, and no other test runs under that filter.
"""

from __future__ import annotations

import asyncio
import re
import shutil
import subprocess
from contextlib import AsyncExitStack
from pathlib import Path

import pytest

from coordsvc.cli.localnode import LocalNode
from coordsvc_client import connect
from tests.chaos.load import equal_nodes
from tests.integration.cluster import Cluster
from tests.integration.programs import ROOT, coordctl

pytestmark = [
    pytest.mark.integration,
    pytest.mark.slow,
    pytest.mark.skipif(
        not (shutil.which("strace") and shutil.which("systemd-analyze")),
        reason="needs strace and systemd-analyze",
    ),
]

UNIT = (ROOT / "deploy/systemd/coordsvc.service").read_text("utf-8")
FEW = ("--snapshot-every-entries", "200", "--log-entries-kept", "100")
CALL = re.compile(r"^\d+ +(\w+)\(", re.MULTILINE)
CLIENTS = 32
VALUE = b"x" * 20_000
"""A thousand of them fill a segment of the log."""


def calls_named(name: str) -> set[str]:
    """Return the calls of one of systemd's groups, or the one call of that name."""
    if not name.startswith("@"):
        return {name}
    listing = subprocess.check_output(["systemd-analyze", "syscall-filter", name], text=True)
    _, *members = re.sub(r"#.*", "", listing).split()
    return {call for member in members for call in calls_named(member)}


def allowed_calls() -> set[str]:
    """Return what the unit allows: see SystemCallFilter= in systemd.exec(5)."""
    allowed: set[str] = set()
    for denies, names in re.findall(r"^SystemCallFilter=(~?)(.+)", UNIT, re.MULTILINE):
        calls = {call for name in names.split() for call in calls_named(name)}
        allowed = allowed - calls if denies else allowed | calls
    return allowed


class TracedNode(LocalNode):
    """A node whose system calls are written to `trace`, from all its threads."""

    @property
    def trace(self) -> Path:
        return self.plan.log_path.with_suffix(".calls")

    def _spawn(self, command: list[str], variables: dict[str, str]) -> None:
        # -D: the node stays our child, and gets our signals.
        strace = ["strace", "-D", "-f", "-e", "raw=all", "-A", "-o", str(self.trace)]
        super()._spawn([*strace, *command], variables)


async def write_from_many(cluster: Cluster) -> None:
    async with AsyncExitStack() as stack:
        clients = [
            await stack.enter_async_context(connect(cluster.endpoints)) for _ in range(CLIENTS)
        ]
        for _ in range(40):
            await asyncio.gather(*(each.put(f"/{n}", VALUE) for n, each in enumerate(clients)))


async def test_a_node_keeps_to_the_calls_that_the_unit_allows(tmp_path):
    cluster = Cluster(tmp_path / "nodes", options=FEW)
    plain = cluster.nodes["n1"]
    node = cluster.nodes["n1"] = TracedNode(plain.plan, plain._arguments)
    with cluster:
        await asyncio.to_thread(cluster.terminate, "n1")
        await write_from_many(cluster)
        cluster.restart("n1")
        await equal_nodes({plan.name: plan.client_address for plan in cluster.plans})
        await asyncio.to_thread(coordctl, cluster, "leader", "transfer", "n1")
        await write_from_many(cluster)
        await asyncio.to_thread(coordctl, cluster, "snapshot", "save", str(tmp_path / "backup"))
        for path in ("/metrics", "/v1/cluster", "/readyz"):
            await asyncio.to_thread(cluster.http, "n1", path)
        assert await asyncio.to_thread(cluster.terminate, "n1") == 0

    log = node.plan.log_path.read_text()
    assert "snapshot installed" in log
    assert "snapshot taken" in log
    made = set(CALL.findall(node.trace.read_text()))
    assert {"io_uring_setup", "fsync"} <= made, "the trace was understood"
    assert made - allowed_calls() == set()
