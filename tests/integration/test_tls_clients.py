"""Native clients over TLS: asyncio, blocking, and the command line."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from coordsvc.testing.ports import free_ports
from coordsvc_client import Unavailable, connect, sync
from tests.certificates import authority, signed
from tests.integration.cluster import Cluster

pytestmark = pytest.mark.integration

HOST = "127.0.0.1"


@pytest.fixture(scope="module")
def place(tmp_path_factory):
    """Return the URL of a node that asks its clients for certificates, and a stranger's."""
    folder = tmp_path_factory.mktemp("tls")
    ca, stranger = authority(folder), authority(folder, "stranger")
    server, own = (signed(folder, ca, name, f"/CN={name}") for name in ("server", "own"))
    (port,) = free_ports(1)
    options = (
        *("--tls-client-address", f"{HOST}:{port}"),
        *("--tls-certificate-file", str(server.certificate), "--tls-key-file", str(server.key)),
        *("--tls-client-ca-file", str(ca.certificate), "--tls-client-certificates", "required"),
    )
    with Cluster(folder / "cluster", nodes=1, options=options):
        shown = f"certificate={own.certificate}&key={own.key}"
        where = f"coord://{HOST}:{port}"
        yield (
            f"{where}?ca={ca.certificate}&{shown}",
            f"{where}?ca={stranger.certificate}&{shown}",
            f"{where}?ca={ca.certificate}",
        )


async def test_locks_watches_and_large_values_over_tls(place):
    async with connect(place[0]) as client, client.watch("/seen") as changes:
        async with client.lock("/locks/a") as held:
            await client.put("/seen", b"x" * 900_000, guard=held)
        assert len((await anext(changes)).data) == 900_000
        assert len((await client.get("/seen")).data) == 900_000


@pytest.mark.parametrize(("which", "why"), [(1, "verify failed"), (2, "certificate required")])
async def test_who_is_not_trusted_is_not_served(place, which, why):
    with pytest.raises(Unavailable, match=why):
        async with connect(place[which], timeout=1):
            pass


def test_blocking_clients_and_the_command_line(place):
    with sync.connect(place[0]) as client:
        client.put("/told", b"by sync")
    program = "from coordsvc.cli.ctl import main; main()"
    done = subprocess.run(
        [sys.executable, "-c", program, "get", "/told"],
        env=os.environ | {"COORDSVC_ENDPOINTS": place[0]},
        capture_output=True,
        check=True,
        timeout=30,
    )
    assert done.stdout == b"by sync"
