import signal
import threading

from click.testing import CliRunner

from coordsvc.cli import localcluster, localready
from coordsvc.cli.main import cli
from coordsvc.testing.cluster import Cluster
from coordsvc_client import blocking


def test_without_a_leader_that_is_told(tmp_path, server, monkeypatch):
    monkeypatch.setattr(localready, "LEADER_S", 0.05)
    nodes = [{"name": "n1", "pid": 1, "state": "running", "client": server.endpoint, "http": ""}]
    monkeypatch.setattr(localcluster, "read_state", lambda _folder: {"pid": 1, "nodes": nodes})
    result = CliRunner().invoke(cli, ["dev", "--data-dir", str(tmp_path), "kill", "leader"])
    assert result.exit_code == 1


def test_a_leader_that_was_just_killed_is_none(tmp_path, server, monkeypatch):
    """Followers go on naming it for some milliseconds."""
    server.leader_address = "127.0.0.1:1"
    nodes = [
        {"name": "n1", "pid": 0, "state": "stopped", "client": "127.0.0.1:1", "http": ""},
        {"name": "n2", "pid": 1, "state": "running", "client": server.endpoint, "http": ""},
    ]
    monkeypatch.setattr(localcluster, "read_state", lambda _folder: {"pid": 1, "nodes": nodes})

    def elect(_pause):
        server.leader_address = server.endpoint

    monkeypatch.setattr(localready.time, "sleep", elect)
    assert localready.leader_of(tmp_path) == "n2"


def test_a_cluster_is_ready_when_it_can_do_without_its_leader(monkeypatch):
    """A node that comes late is empty, and would not vote."""
    cluster, listens = Cluster(), localready.wait_until_listens
    late = cluster._node("n3")

    def with_one_late(local, address):
        if address != late.plan.client_address:
            late.send(signal.SIGSTOP)
            listens(local, address)
        else:
            threading.Timer(0.5, late.send, [signal.SIGCONT]).start()

    monkeypatch.setattr(localready, "wait_until_listens", with_one_late)
    monkeypatch.setattr(blocking, "PATIENCE_MS", 20_000)  # it does not even listen yet
    monkeypatch.setattr(localready, "LEADER_S", 20.0)
    with cluster:
        assert cluster.kill() != cluster.leader()
