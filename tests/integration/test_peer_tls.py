"""Members that speak TLS to one another: from the beginning, or since they were told to."""

from __future__ import annotations

import asyncio
import shutil

import pytest

from coordsvc_client import connect
from tests.certificates import authority, signed
from tests.integration.cluster import Cluster

pytestmark = pytest.mark.integration

OUTAGE_S_MAX = 1.0


def options(pair, ca):
    return (
        *("--peer-tls-certificate-file", str(pair.certificate)),
        *("--peer-tls-key-file", str(pair.key), "--peer-tls-ca-file", str(ca.certificate)),
    )


def links_of(cluster, name):
    """Return for each link that a node has made, whether it speaks TLS."""
    lines = cluster.nodes[name].plan.log_path.read_text().splitlines()
    return ['"tls": true' in line for line in lines if "link made" in line]


async def until(what):
    async with asyncio.timeout(20):
        while not what():
            await asyncio.sleep(0.05)


class Writer:
    """Writes numbers, one after the other, and knows how long it had to wait."""

    def __init__(self, client):
        self.client = client
        self.count = 0
        self.longest_s = 0.0
        self.stopping = False

    async def write(self):
        clock = asyncio.get_running_loop().time
        while not self.stopping:
            began = clock()
            await self.client.put("/written", b"%d" % (self.count + 1))
            self.count += 1
            self.longest_s = max(self.longest_s, clock() - began)
            await asyncio.sleep(0.01)


@pytest.mark.slow
async def test_a_cluster_elects_writes_outlives_its_leader_and_takes_new_certificates(tmp_path):
    ca, other = authority(tmp_path), authority(tmp_path, "other")
    pair = signed(tmp_path, ca, "member", "/CN=member")
    own = (*options(pair, ca), "--peer-tls", "required")
    with Cluster(tmp_path / "nodes", options=own) as cluster:
        async with connect(cluster.endpoints) as client:
            await client.put("/tls", b"1")
            leader = await cluster.wait_leader()
            cluster.kill(leader)
            await client.put("/tls", b"2")
            # Another authority: who comes back is let in only by who has read its certificate.
            renewed = signed(tmp_path, other, "renewed", "/CN=member")
            for file, by in zip(
                (*pair, ca.certificate), (*renewed, other.certificate), strict=True
            ):
                shutil.copy(by, file)
            for name in cluster.nodes.keys() - {leader}:
                log = cluster.nodes[name].plan.log_path
                await until(lambda log=log: "certificates renewed" in log.read_text())
            cluster.restart(leader)
            await cluster.wait_leader()
            await until(lambda: len(links_of(cluster, leader)) >= 4)
            assert (await client.get("/tls")).data == b"2"
        assert all(all(links_of(cluster, name)) for name in cluster.nodes)


@pytest.mark.slow
async def test_a_running_cluster_comes_to_speak_tls_without_an_outage(tmp_path):
    ca = authority(tmp_path)
    pair = signed(tmp_path, ca, "member", "/CN=member")
    with Cluster(tmp_path / "nodes") as cluster:
        async with connect(cluster.endpoints) as client:
            await until(lambda: len(links_of(cluster, "n1")) >= 2)
            writer = Writer(client)
            writing = asyncio.create_task(writer.write())
            for step in ("optional", "required"):
                for name, node in cluster.nodes.items():
                    await asyncio.to_thread(cluster.terminate, name)
                    node._arguments += [*options(pair, ca), "--peer-tls", step]
                    before = len(links_of(cluster, name))
                    cluster.restart(name)
                    await until(lambda name=name, n=before + 2: len(links_of(cluster, name)) >= n)
                    await cluster.wait_leader()
            writer.stopping = True
            await writing
            assert (await client.get("/written")).data == b"%d" % writer.count
        made = {name: links_of(cluster, name) for name in cluster.nodes}
    assert writer.longest_s < OUTAGE_S_MAX
    assert writer.count > 100
    assert made["n1"][:4] == [False] * 4, "the others did not speak it yet"
    assert all(links[-4:] == [True] * 4 for links in made.values()), made
