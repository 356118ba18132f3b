"""Waiting for a cluster on this machine: until it is ready, a node is back, somebody leads."""

from __future__ import annotations

import socket
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

from coordsvc.cli import localcluster
from coordsvc.cli.localcluster import DevError, LocalCluster
from coordsvc.cli.localnode import RUNNING
from coordsvc_client.blocking import Connection, Unreachable
from coordsvc_client.clock import clock_ms
from coordsvc_client.dialing import host_and_port

READY_S: Final = 20.0
LOOK_S: Final = 0.2
"""How often to look whether a node has died."""
KNOCK_S: Final = 0.01
KNOCK_MS: Final = 20
SESSION_MS: Final = 2_000
LEADER_S: Final = 5.0


def wait_until_ready(cluster: LocalCluster) -> str:
    """Return the leader's address once the cluster has taken a write: a session's opening."""
    until = time.monotonic() + READY_S
    for node in cluster.nodes:
        wait_until_listens(cluster, node.plan.client_address)
    endpoints = [node.plan.client_address for node in cluster.nodes]
    with Connection(
        endpoints, name="coordsvc dev", timeout_ms=SESSION_MS, pause_ms_max=KNOCK_MS
    ) as connection:
        while connection.conversation.session <= 0:
            connection.turn(clock_ms() + round(LOOK_S * 1000))
            _refuse_the_dead(cluster)
            if time.monotonic() > until:
                raise DevError(f"no leader was found; see {cluster.nodes[0].plan.log_path}")
        _wait_until_all_have(endpoints, connection.conversation.revision)
        return connection.conversation.cluster.leader_address


def _wait_until_all_have(endpoints: list[str], revision: int) -> None:
    """Give all nodes a moment to catch up: one that is still empty could not replace the leader."""
    until = time.monotonic() + LEADER_S
    for endpoint in endpoints:
        with (
            suppress(Unreachable),  # the others do without it
            Connection([endpoint], with_session=False, pause_ms_max=KNOCK_MS) as connection,
        ):
            connection.conversation.revision = revision  # a node that is behind lets nobody in
            connection.open(timeout_s=until - time.monotonic())


def wait_until_listens(cluster: LocalCluster, address: str) -> None:
    """Return when a node takes connections at `address`.

    Raises:
        DevError: a node has ended by itself, or there is nobody in time.

    """
    until = time.monotonic() + READY_S
    while not _listens(address):
        _refuse_the_dead(cluster)
        if time.monotonic() > until:
            raise DevError(f"no node listens at {address}; see the logs in {cluster.folder}")
        time.sleep(KNOCK_S)


def _listens(address: str) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(host_and_port(address)) == 0


def wait_until_back(folder: Path, name: str) -> None:
    """Return when a node that another process was asked to start takes connections.

    Raises:
        DevError: it has ended, or does not in time.

    """
    until = time.monotonic() + READY_S
    while True:
        node = localcluster.node_in(localcluster.read_state(folder), name)
        if node["state"] != RUNNING or time.monotonic() > until:
            log = folder / f"{name}.log"
            raise DevError(f"{name} is {node['state']} but takes no connections; see {log}")
        if _listens(node["client"]):
            return
        time.sleep(KNOCK_S)


def _refuse_the_dead(cluster: LocalCluster) -> None:
    for node, code in cluster.deaths():
        raise DevError(
            f"{node.plan.name} ended with exit code {code}: {node.last_words()}\n"
            f"its log is {node.plan.log_path}"
        )


def leader_of(folder: Path) -> str:
    """Return the name of the node that leads the cluster in `folder`; wait for one for a while.

    Followers go on naming one that has just been killed or frozen: that is none.
    """
    nodes = localcluster.read_state(folder)["nodes"]
    running = {n["client"]: n["name"] for n in nodes if n["state"] == RUNNING}
    until = time.monotonic() + LEADER_S
    while running and time.monotonic() < until:
        with Connection(list(running), with_session=False) as connection:
            connection.open(timeout_s=max(0.0, until - time.monotonic()))
            name = running.get(connection.conversation.cluster.leader_address)
        if name is not None:
            return name
        time.sleep(KNOCK_S)
    raise DevError("there is no leader at present")
