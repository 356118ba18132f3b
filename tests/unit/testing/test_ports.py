"""Ports that are free, and stay so for whoever asked."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from coordsvc.cli.localcluster import take_ports
from coordsvc.cli.localnode import NodePlan
from coordsvc.testing.ports import BEYOND, FIRST, HOST, free_block, free_ports


def test_ports_are_different_and_free_and_below_those_that_connections_take():
    ports = free_ports(20)
    assert len(set(ports)) == 20
    assert all(FIRST <= port < BEYOND for port in ports)
    for port in ports:
        with socket.create_server((HOST, port)):
            pass


def test_a_block_has_no_taken_port(monkeypatch):
    first = free_block(3)
    monkeypatch.setattr("coordsvc.testing.ports.FIRST", first)
    with socket.create_server((HOST, first + 1)):
        assert free_block(2) not in (first, first + 1)


def test_the_port_of_a_node_that_is_to_run_again_is_not_free(monkeypatch):
    plan = NodePlan("n1", Path("n1"), *free_ports(3))
    monkeypatch.setattr("coordsvc.testing.ports.FIRST", plan.client_port)
    monkeypatch.setattr("coordsvc.testing.ports.BEYOND", plan.client_port + 2)
    assert free_block(1) == plan.client_port
    with take_ports((plan,)), pytest.raises(OSError, match="no 1 free ports"):
        free_block(1)


def test_a_worker_that_replaces_one_that_has_crashed_has_ports_too():
    worker = {"PYTEST_XDIST_WORKER_COUNT": "2", "PYTEST_XDIST_WORKER": "gw2"}
    program = "from coordsvc.testing.ports import free_ports; free_ports(1)"
    subprocess.run([sys.executable, "-c", program], env=os.environ | worker, check=True)
