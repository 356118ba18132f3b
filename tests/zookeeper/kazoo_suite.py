"""kazoo's own tests, run against our nodes, for whoever loads this plugin.

They ask kazoo's harness for a cluster, which starts ZooKeeper. This puts one of ours there::

    pytest -p tests.zookeeper.kazoo_suite --pyargs kazoo.tests
"""

from __future__ import annotations

import atexit
import gc
import os
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType
from typing import Final

from coordsvc.cli.localnode import HOST, RUNNING, LocalNode, NodePlan
from coordsvc.protocols.zookeeper.operators.facts import VERSION
from tests import certificates
from tests.integration.cluster import Cluster

os.environ["ZOOKEEPER_VERSION"] = VERSION.partition("-")[0]  # kazoo reads it when it is imported
for _name in ("OpenSSL", "jks", "objgraph"):  # the first two make ZooKeeper's certificates
    sys.modules[_name] = ModuleType(_name)
vars(sys.modules["objgraph"])["count"] = lambda name: sum(
    type(each).__name__ == name for each in gc.get_objects()
)

from kazoo.testing import harness  # noqa: E402

SASL_USERS: Final = """
Server {
    org.apache.zookeeper.server.auth.DigestLoginModule required
    user_super="super_secret"
    user_jaasuser="jaas_password";
};
"""
SUPER: Final = "super:D/InIHSb7yEEbrWz8b9l71RjZJU="  # whose password is "test"


class Nodes(Cluster):
    """They listen for TLS too, each at a port of its own."""

    def _node(self, plan: NodePlan, *options: str) -> LocalNode:
        address = f"{HOST}:{plan.client_port + 1}"
        return super()._node(plan, *options, "--tls-client-address", address)


class Server:
    """One node, as the harness knows a ZooKeeper."""

    def __init__(self, cluster: Cluster, node: LocalNode) -> None:
        self._cluster = cluster
        self._node = node
        self.address = node.plan.client_address
        self.client_port = node.plan.client_port
        self.secure_address = f"{HOST}:{node.plan.client_port + 1}"

    @property
    def running(self) -> bool:
        return self._node.state == RUNNING

    def run(self) -> None:
        if not self.running:
            self._node.start()
            self._cluster.leader()

    def stop(self) -> None:
        if self.running:
            self._cluster.terminate(self._node.plan.name)


class Ensemble:
    """Three of them."""

    def __init__(self, folder: Path) -> None:
        ca = certificates.authority(folder)
        self._ca = ca
        self._client = certificates.signed(folder, ca, "client", "/CN=client")
        server = certificates.signed(folder, ca, "server", "/CN=server")
        users = folder / "jaas.conf"
        users.write_text(SASL_USERS)
        self._cluster = Nodes(
            folder / "nodes",
            options=(
                *("--zookeeper-timeout-min-ms", "1000", "--zookeeper-super-digest", SUPER),
                *("--zookeeper-words", "*", "--zookeeper-read-only"),
                *("--sasl-users-file", str(users)),
                *("--tls-certificate-file", str(server.certificate)),
                *("--tls-key-file", str(server.key), "--tls-client-ca-file", str(ca.certificate)),
            ),
        )
        self._servers = [Server(self._cluster, node) for node in self._cluster.nodes.values()]

    def __iter__(self) -> Iterator[Server]:
        return iter(self._servers)

    def __getitem__(self, number: int) -> Server:
        return self._servers[number]

    def start(self) -> None:
        self._cluster.start()

    def terminate(self) -> None:
        """Go on: the harness wants it after each class of tests."""

    def end(self) -> None:
        self._cluster.stop()

    def get_logs(self) -> list[str]:
        return []

    def get_ssl_client_configuration(self) -> dict[str, bytes]:
        return {
            "client_key": self._client.key.read_bytes(),
            "client_cert": self._client.certificate.read_bytes(),
            "ca_cert": self._ca.certificate.read_bytes(),
        }


_folder = tempfile.TemporaryDirectory()
_ensemble = Ensemble(Path(_folder.name))
atexit.register(_ensemble.end)
harness.get_global_cluster = lambda: _ensemble
