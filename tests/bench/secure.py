"""Nodes for a benchmark whose clients speak TLS."""

from __future__ import annotations

from pathlib import Path

from coordsvc.cli.localnode import HOST, LocalNode, NodePlan
from tests.bench.nodes import Nodes
from tests.certificates import authority, signed


class SecureNodes(Nodes):
    """The client port of each plan, which members tell of one another, is that for TLS."""

    def __init__(self, folder: Path) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self._authority = authority(folder)
        self._shown = signed(folder, self._authority, "node", "/CN=node")
        super().__init__(folder)

    def _node(self, plan: NodePlan, *options: str) -> LocalNode:
        return super()._node(
            plan,
            *options,
            *("--client-address", f"{HOST}:0"),
            *("--tls-client-address", plan.client_address),
            *("--tls-certificate-file", str(self._shown.certificate)),
            *("--tls-key-file", str(self._shown.key)),
        )

    @property
    def endpoints(self) -> str:
        """Where clients connect, and whom they trust, as a URL."""
        return f"{super().endpoints}?ca={self._authority.certificate}"

    def address_of(self, name: str) -> str:
        """Return the same of one node."""
        return f"{super().address_of(name)}?ca={self._authority.certificate}"
