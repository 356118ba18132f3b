"""Access rules hold for clients of both languages, however they show who they are."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from coordsvc_client import Denied, LockNotAcquired, connect, sync

pytestmark = pytest.mark.integration


@pytest.fixture
def hosts(shared_cluster):
    return ",".join(plan.client_address for plan in shared_cluster.plans)


async def test_a_user_has_nodes_and_locks_of_his_own(hosts):
    async with (
        connect(f"coord://bob:secret@{hosts}/") as bob,
        connect(f"coord://bob:guess@{hosts}/") as eve,
    ):
        await bob.create("/bobs", b"1", acl={"me": "all", "anyone": "r"})
        async with bob.lock("/bobs") as held:
            await bob.set("/bobs", b"2", guard=held)
        await bob.txn().check("/bobs", version=1).set("/bobs", b"3").commit()
        assert (await eve.get("/bobs")).data == b"3"
        assert list(await eve.get_acl("/bobs")) == ["digest:bob:x", "anyone"]
        with pytest.raises(Denied):
            await eve.set("/bobs", b"mine")
        with pytest.raises((Denied, LockNotAcquired)):
            async with eve.lock("/bobs", wait=5):
                pass
        await bob.set_acl("/bobs", {"me": "all"})
        with pytest.raises(Denied):
            await eve.get("/bobs")
        await bob.delete("/bobs")


async def test_a_member_leaves_although_it_may_not_read_its_node(hosts):
    async with connect(f"coord://{hosts}/") as client:
        async with client.join("/unread", name="me"):
            node = await client.get("/unread/me")
            await client.set_acl(node.path, {"anyone": "w"})
            same = await client.txn().when_created_at(node.path, node.czxid).commit()
            other = await client.txn().when_created_at(node.path, node.czxid - 1).commit()
            assert (same.succeeded, other.succeeded) == (True, False)
        assert await client.children("/unread") == []


def test_a_zookeeper_client_with_the_same_password_is_the_same_user(hosts):
    kazoo = pytest.importorskip("kazoo.client")
    with sync.connect(f"coord://ann:secret@{hosts}") as ann:
        ann.create("/anns", b"1", acl={"me": "all"})
        client = kazoo.KazooClient(hosts, auth_data=[("digest", "ann:secret")])
        client.start()
        try:
            assert client.get("/anns")[0] == b"1"
        finally:
            client.stop()
            client.close()
        ann.delete("/anns")


def test_the_command_line_is_somebody_too(hosts):
    def ctl(user, *arguments):
        return subprocess.run(
            [sys.executable, "-c", "from coordsvc.cli.ctl import main; main()", *arguments],
            env=os.environ | {"COORDSVC_ENDPOINTS": f"{user}{hosts}"},
            capture_output=True,
            text=True,
            timeout=30,
            check=False,
        )

    assert ctl("", "put", "/joes", "x").returncode == 0
    assert ctl("joe:secret@", "acl", "/joes", "me=all").returncode == 0
    assert ctl("", "get", "/joes").returncode == 6
    assert ctl("joe:secret@", "get", "/joes").stdout == "x"
    assert ctl("joe:secret@", "rm", "/joes").returncode == 0
