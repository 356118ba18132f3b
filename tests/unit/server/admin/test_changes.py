"""The latest changes over HTTP."""

from coordsvc.base import limits
from coordsvc.base.vocabulary import ops


def told(seen):
    return [(each["change"], each["path"], each["version"]) for each in seen["changes"]]


async def test_changes_are_told_newest_first_with_when_and_at_which_revision(node):
    created = await node.create("/a")
    await node.do(ops.SET, "/a", b"x", -1, [])
    deleted = await node.do(ops.DELETE, "/a", -1, False, [])
    status, seen = await node.get("/v1/changes")
    assert status == 200
    assert told(seen) == [("deleted", "/a", None), ("changed", "/a", 1), ("created", "/a", 0)]
    assert (seen["changes"][0]["revision"], seen["changes"][2]["revision"]) == (deleted, created)
    assert seen["changes"][0]["at"] is None
    assert seen["changes"][1]["at"] >= seen["changes"][2]["at"] > 0
    assert seen["complete_after"] == 0


async def test_a_list_that_is_cut_says_behind_which_revision_nothing_is_missing(node):
    revisions = [await node.create(path) for path in ("/p", "/p/a", "/q", "/p/b")]
    _, seen = await node.get("/v1/changes?limit=2")
    assert [each["path"] for each in seen["changes"]] == ["/p/b", "/q"]
    assert seen["complete_after"] == revisions[1]
    _, seen = await node.get(f"/v1/changes?prefix=/p&after={revisions[0]}")
    assert [each["path"] for each in seen["changes"]] == ["/p/b", "/p/a"]
    assert seen["complete_after"] == revisions[0]


async def test_what_the_history_has_forgotten_is_not_said_to_be_here(node):
    revision = await node.create("/a")
    node.machine.history.forget(revision)
    _, seen = await node.get("/v1/changes")
    assert seen == {"changes": [], "complete_after": revision}


async def test_the_list_is_cut_where_paths_are_very_long(node, monkeypatch):
    revisions = [await node.create("/" + name + "é" * 300) for name in "abc"]
    monkeypatch.setattr(limits, "PAGE_BYTES_MAX", 1_000)
    _, seen = await node.get("/v1/changes")
    assert (len(seen["changes"]), seen["complete_after"]) == (2, revisions[0])
