"""A cluster for tests: real processes on free ports of this machine, to be broken at will."""

from __future__ import annotations

import http.client
import tempfile
from collections.abc import Sequence
from pathlib import Path
from types import TracebackType
from typing import Final, Self

from coordsvc.cli.localcluster import TIMING, DevError, LocalCluster
from coordsvc.cli.localnode import LocalNode, NodePlan
from coordsvc.cli.localready import leader_of, wait_until_listens, wait_until_ready
from coordsvc.testing.ports import free_ports

LEADER: Final = "leader"
"""Means whichever node leads, where a node is named."""
HTTP_S: Final = 10.0


class Cluster:
    """`with Cluster() as cluster:`; nodes n1, n2, ..., which end with the body, as does their data.

    Its methods block, for some milliseconds or, where they wait for the cluster, for seconds: in a
    coroutine, `await asyncio.to_thread(cluster.restart, "n1")` lets the clients go on meanwhile.
    Where a method takes the name of a node, "leader" is whichever leads.

    Raises:
        DevError: a node does not start; says why, with what it logged last.

    """

    def __init__(self, *, nodes: int = 3, options: Sequence[str] = ()) -> None:
        """Plan `nodes` nodes; `options` are more of those that `coordsvc serve` takes."""
        self._scratch = tempfile.TemporaryDirectory(prefix="coordsvc-", ignore_cleanup_errors=True)
        folder = Path(self._scratch.name)
        ports = iter(free_ports(3 * nodes))
        plans = tuple(
            NodePlan(f"n{i + 1}", folder / f"n{i + 1}", next(ports), next(ports), next(ports))
            for i in range(nodes)
        )
        self._local = LocalCluster(folder, plans, [*TIMING, *options])

    @property
    def addresses(self) -> str:
        """Where clients reach the nodes, as ZooKeeper's take it: `host:port,host:port`."""
        return ",".join(node.plan.client_address for node in self._local.nodes)

    @property
    def url(self) -> str:
        """Where clients reach the nodes, as `coordsvc_client.connect` takes it."""
        return f"coord://{self.addresses}"

    def start(self) -> None:
        """Start every node; return when the cluster takes writes."""
        try:
            self._local.start(fresh=False)
            wait_until_ready(self._local)
        except BaseException as error:
            error.add_note(f"The logs go with the folder. They ended so:\n{self.logs()}")
            self.close()
            raise

    def close(self) -> None:
        """End every node and forget what they wrote."""
        self._local.kill()
        self._scratch.cleanup()

    def __enter__(self) -> Self:
        """Start the cluster."""
        self.start()
        return self

    def __exit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        """End it."""
        self.close()

    def logs(self, lines: int = 20) -> str:
        """Return the last `lines` that each node has logged."""
        told = []
        for node in self._local.nodes:
            path = node.plan.log_path
            text = path.read_text(errors="replace") if path.exists() else ""
            told += [f"--- {node.plan.name}", *text.splitlines()[-lines:]]
        return "\n".join(told)

    def leader(self) -> str:
        """Return the name of the node that leads; wait for one if there is none."""
        return leader_of(self._local.folder)

    def kill(self, node: str = LEADER) -> str:
        """Kill a node, as if its machine had lost power; return its name."""
        return self._act("kill", node)

    def stop(self, node: str = LEADER) -> str:
        """Stop a node in order; return its name."""
        return self._act("stop", node)

    def pause(self, node: str = LEADER) -> str:
        """Freeze a node, as if its machine hung: its connections stay open. Return its name."""
        return self._act("pause", node)

    def resume(self, node: str) -> str:
        """Let a frozen node go on; return its name."""
        if node == LEADER:  # that is another one by now, or none
            raise DevError("a frozen node does not lead: resume the name that `pause` returned")
        return self._act("resume", node)

    def restart(self, node: str) -> str:
        """Start a node, after stopping it if it runs; return its name when it takes connections."""
        name = self._act("restart", node)
        wait_until_listens(self._local, self._node(name).plan.client_address)
        return name

    def expire(self, session: int) -> None:
        """End a client's session, as if nothing had been heard from it for too long.

        With that go its locks and ephemeral nodes; the client is told.
        """
        address = self._node(self.leader()).plan.http_address
        wait_until_listens(self._local, address)  # that comes after the rest
        asking = http.client.HTTPConnection(address, timeout=HTTP_S)
        try:
            asking.request("DELETE", f"/v1/sessions/{session}")
            answer = asking.getresponse()
            said = answer.read().decode(errors="replace")
        finally:
            asking.close()
        if answer.status == http.client.NOT_FOUND:
            raise DevError(f"there is no session {session}")
        if answer.status != http.client.NO_CONTENT:
            raise DevError(f"the order to end session {session} was answered so: {said}")

    def _act(self, action: str, name: str) -> str:
        node = self._node(self.leader() if name == LEADER else name)
        self._local.act(action, node)
        return node.plan.name

    def _node(self, name: str) -> LocalNode:
        for node in self._local.nodes:
            if node.plan.name == name:
                return node
        raise DevError(f"no node {name} here")
