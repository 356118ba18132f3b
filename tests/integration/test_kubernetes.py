"""The settings in deploy/kubernetes are settings of a node, and name its own ports."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from coordsvc.server.settings.config import resolve

MANIFEST = (Path(__file__).parents[2] / "deploy/kubernetes/coordsvc.yaml").read_text("utf-8")
VALUE = re.compile(r'- name: (COORDSVC_\w+)[^\n]*\n +value: ("(?:[^"\\]|\\\n *)*"|[^\n]+)')
SERVED = re.compile(r"\{name: (client|peer|http), (?:containerPort|port): (\d+)\}")


def environment(node):
    found = {
        name: re.sub(r"\\\n *", "", value).strip('"') for name, value in VALUE.findall(MANIFEST)
    }
    members = found["COORDSVC_MEMBERS"].replace("$(NAMESPACE)", "default")
    return found | {"COORDSVC_MEMBERS": members, "COORDSVC_NODE": node}


@pytest.mark.parametrize("node", ["coordsvc-0", "coordsvc-2"])
def test_a_pod_is_told_who_and_where_it_is(node):
    told = environment(node)
    settings = resolve(flags={}, environment=told).settings
    assert settings.node == node
    assert [member.name for member in settings.members] == [
        "coordsvc-0",
        "coordsvc-1",
        "coordsvc-2",
    ]
    ports = {name: int(port) for name, port in SERVED.findall(MANIFEST)}
    assert ports == {
        "client": settings.client_address.port,
        "peer": settings.peer_address.port,
        "http": settings.http_address.port,
    }
    assert str(settings.advertise_client) == f"{node}.coordsvc-members.default.svc:2181"


def test_coordctl_in_a_pod_asks_its_own_node():
    """The service has no HTTP port, and no pod at all when the quorum is lost."""
    assert environment("coordsvc-0")["COORDSVC_ENDPOINTS"] == "127.0.0.1"
