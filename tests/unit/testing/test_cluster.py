"""A cluster of real nodes, as other people's tests have it."""

from __future__ import annotations

from pathlib import Path

import pytest

from coordsvc.cli.localcluster import DevError
from coordsvc.testing.cluster import Cluster


def test_a_cluster_is_broken_and_comes_back():
    with Cluster() as cluster:
        first = cluster.kill()
        second = cluster.leader()
        assert second != first
        assert cluster.restart(first) == first
        assert cluster.pause() == second
        assert cluster.leader() != second
        with pytest.raises(DevError, match="that `pause` returned"):
            cluster.resume("leader")
        cluster.resume(second)
        assert cluster.stop("n1") == "n1"
        assert cluster.leader() in ("n2", "n3")
        folder = cluster._local.folder
        assert folder.is_dir()
    assert not folder.exists()


def test_a_session_ends_on_request_and_a_wrong_name_is_told():
    with Cluster(nodes=1) as cluster:
        with pytest.raises(DevError, match="no session 5"):
            cluster.expire(5)
        with pytest.raises(DevError, match="no node n2"):
            cluster.restart("n2")


def test_a_refusal_to_end_a_session_is_not_told_as_none(tmp_path):
    (token := tmp_path / "token").write_text("a token that the test does not show")
    cluster = Cluster(nodes=1, options=["--admin-token-file", str(token)])
    with cluster, pytest.raises(DevError, match=r"answered so: .*token"):
        cluster.expire(5)


def test_a_node_that_does_not_start_is_told_and_leaves_nothing():
    cluster = Cluster(nodes=1, options=["--heartbeat-ms", "none"])
    with pytest.raises(DevError, match="ended with exit code 2") as raised:
        cluster.start()
    assert "heartbeat-ms" in raised.value.__notes__[0].partition("--- n1")[2]
    assert not Path(cluster._local.folder).exists()
