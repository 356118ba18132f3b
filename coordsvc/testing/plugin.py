"""Fixtures for pytest, which finds them by itself where coordsvc is installed.

Every run of pytest there imports this module, whether it wants a cluster or not: what takes time is
imported when the first fixture is asked for.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING, Final

import pytest

if TYPE_CHECKING:
    from coordsvc.testing.cluster import Cluster

MARK: Final = "coordsvc"
_NO_NAME: Final = re.compile(r"[^\w.-]+")


def pytest_configure(config: pytest.Config) -> None:
    """Make the mark known."""
    config.addinivalue_line("markers", f"{MARK}(nodes=3): how many nodes `coord_cluster` has")


@pytest.fixture(scope="session")
def coord_server() -> Iterator[Cluster]:
    """One node for all tests that break nothing: started for the first, ended after the last."""
    from coordsvc.testing.cluster import Cluster  # noqa: PLC0415

    with Cluster(nodes=1) as server:
        yield server


@pytest.fixture
def coord_path(coord_server: Cluster, request: pytest.FixtureRequest) -> str:
    """Make a node that this test has for itself; its clients see what is below it as the whole."""
    from coordsvc_client import sync  # noqa: PLC0415

    name = _NO_NAME.sub("-", request.node.name)[:100]
    with sync.connect(coord_server.url, name="pytest") as client:
        return client.create(f"/{name}-", sequence=True).path


@pytest.fixture
def coord_url(coord_server: Cluster, coord_path: str) -> str:
    """Where `coordsvc_client.connect` finds a tree that is empty and this test's own."""
    return coord_server.url + coord_path


@pytest.fixture
def zk_hosts(coord_server: Cluster, coord_path: str) -> str:
    """The same for clients of ZooKeeper: `host:port/chroot`."""
    return coord_server.addresses + coord_path


@pytest.fixture
def coord_cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """Three nodes that this test may kill, freeze and restart; `@pytest.mark.coordsvc(nodes=5)`."""
    from coordsvc.testing.cluster import Cluster  # noqa: PLC0415

    mark = request.node.get_closest_marker(MARK)
    if mark and mark.args:
        pytest.fail(f"this mark takes names: @pytest.mark.{MARK}(nodes=5)", pytrace=False)
    with Cluster(**(mark.kwargs if mark else {})) as cluster:
        yield cluster
