"""HTTP over TLS: members ask one another so, and so does who comes from another machine."""

from __future__ import annotations

import http.client
import os
import shutil
import socket
import ssl
import subprocess
import sys
import time

import pytest

from coordsvc import healthcheck
from coordsvc.cli.localnode import HOST
from tests.certificates import authority, signed
from tests.integration.cluster import Cluster

pytestmark = pytest.mark.integration

TOKEN = "let-me-in-if-you-please"


@pytest.fixture(scope="module")
def ca(tmp_path_factory):
    return authority(tmp_path_factory.mktemp("ca"))


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, ca):
    folder = tmp_path_factory.mktemp("http-tls")
    pair = signed(folder, ca, "node", "/CN=node")
    token = folder / "token"
    token.write_text(TOKEN)
    options = (
        *("--http-tls", "--http-tls-ca-file", str(ca.certificate)),
        *("--tls-certificate-file", str(pair.certificate), "--tls-key-file", str(pair.key)),
        *("--admin-token-file", str(token)),
    )
    with Cluster(folder / "nodes", options=options) as cluster:
        yield cluster


@pytest.fixture
def elsewhere():
    """Return an address of this machine in its network: who comes from there to loopback passes for
    another machine."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as asking:
        try:
            asking.connect(("192.0.2.1", 9))  # which sends nothing
        except OSError:
            pytest.skip("this machine is in no network")
        return asking.getsockname()[0]


def ctl(cluster, ca, *arguments):
    places = ",".join(plan.http_address for plan in cluster.plans)
    where = f"https://{places}?ca={ca.certificate}"
    return subprocess.run(
        [sys.executable, "-c", "from coordsvc.cli.ctl import main; main()", *arguments],
        env=os.environ | {"COORDSVC_HTTP_ENDPOINTS": where, "COORDSVC_TOKEN": TOKEN},
        capture_output=True,
        check=False,
        text=True,
        timeout=30,
    )


def test_other_machines_are_answered_over_tls_only(cluster, ca, elsewhere):
    port, here = cluster.plans[0].http_port, (elsewhere, 0)
    tls = ssl.create_default_context(cafile=ca.certificate)
    for connection, answer in (
        (http.client.HTTPSConnection(HOST, port, source_address=here, context=tls), (200, b"ok\n")),
        (http.client.HTTPConnection(HOST, port, source_address=here), (400, b'{"type": "urn')),
    ):
        connection.request("GET", "/livez")
        response = connection.getresponse()
        assert (response.status, response.read(13)) == answer
        connection.close()


def test_a_health_check_on_the_machine_needs_no_certificate(cluster):
    assert healthcheck.main([cluster.plans[0].http_address]) == 0


def test_a_follower_passes_an_order_and_its_token_on_to_the_leader(cluster, ca):
    """Whichever is asked first: two of three have to ask another."""
    for heir in ("n2", "n3", "n1"):
        done = ctl(cluster, ca, "leader", "transfer", heir)
        assert (done.returncode, cluster.leader()) == (0, heir), done.stderr
    assert cluster.http("n2", "/v1/cluster")["http_tls"] is True
    logs = "".join(plan.log_path.read_text() for plan in cluster.plans)
    lines = [line for line in logs.splitlines() if "an operator" in line]
    assert all('"by"' in line for line in lines)
    assert any("asks for a hand-over" in line for line in lines)


def test_a_backup_needs_the_token(cluster, ca, tmp_path):
    assert cluster.http("n1", "/v1/snapshot")["status"] == 401
    done = ctl(cluster, ca, "snapshot", "save", str(tmp_path / "backup"))
    assert done.returncode == 0, done.stderr


def test_the_doctor_reaches_all_and_sees_that_a_certificate_expires(cluster, ca):
    done = ctl(cluster, ca, "doctor")
    assert "not asked" not in done.stdout, done.stdout
    (line,) = (line for line in done.stdout.splitlines() if "certificate" in line)
    assert line.startswith("warning")
    assert all("certificate expires soon" in p.log_path.read_text() for p in cluster.plans)


def test_a_certificate_that_is_replaced_is_shown_without_a_restart(cluster, ca, tmp_path):
    folder, plan = cluster.folder.parent, cluster.plans[0]
    new = signed(tmp_path, ca, "node", "/CN=new")
    for file in new:
        shutil.copy(file, folder / file.name)
    until = time.monotonic() + 20
    while "certificates renewed" not in plan.log_path.read_text():
        assert time.monotonic() < until
        time.sleep(0.05)
    shown = ssl.get_server_certificate((HOST, plan.http_port))
    assert shown.strip() in new.certificate.read_text()
