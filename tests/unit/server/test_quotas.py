"""Telling of soft quotas."""

import asyncio

from coordsvc.base.vocabulary import ops
from coordsvc.server.quotas import QuotaWatch


class Notes:
    def __init__(self):
        self.said = []

    def warning(self, event, **fields):
        self.said.append((event, fields["path"], fields["used"]))

    def info(self, event, **fields):
        self.said.append((event, fields["path"]))


async def test_an_excess_is_told_once_and_so_is_its_end(node):
    place = "/zookeeper/quota/a"
    await node.create("/a", b"12345")
    await node.create(f"{place}/zookeeper_limits", b"count=-1,bytes=4")
    await node.create(f"{place}/zookeeper_stats", b"count=0,bytes=0")
    notes = Notes()
    watch = QuotaWatch(node.server.replica, notes)
    watch.look()
    watch.look()
    assert notes.said == [("quota exceeded", "/a", "bytes 5 of 4")]
    await node.do(ops.SET, "/a", b"1", -1, [])
    watch.look()
    watch.look()
    assert notes.said[1:] == [("quota kept again", "/a")]
    await node.do(ops.SET, "/a", b"12345", -1, [])
    watch.look()
    assert node.server.replica.make_way(1_000)
    watch.look()
    assert notes.said[2:] == notes.said[:1], "a tree that has made way tells nothing"


async def test_many_are_looked_at_some_at_a_time_and_may_go_meanwhile(node, monkeypatch):
    monkeypatch.setattr("coordsvc.server.quotas.AT_ONCE", 2)
    monkeypatch.setattr("coordsvc.server.quotas.LOOK_S", 3_600)
    for name in "abc":
        await node.create(f"/{name}", b"12345")
        await node.create(f"/zookeeper/quota/{name}/zookeeper_limits", b"count=-1,bytes=4")
        await node.create(f"/zookeeper/quota/{name}/zookeeper_stats", b"count=0,bytes=0")
    notes = Notes()
    watch = QuotaWatch(node.server.replica, notes)
    watch.start()
    assert not notes.said
    watch.close()
    await node.do(ops.DELETE, "/zookeeper/quota/a", -1, True, [])
    watch.start()
    async with asyncio.timeout(30):
        while not notes.said:
            await asyncio.sleep(0.001)
    watch.close()
    assert sorted(path for _, path, _ in notes.said) == ["/b", "/c"]
