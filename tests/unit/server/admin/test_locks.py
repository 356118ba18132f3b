"""Locks over HTTP."""

from __future__ import annotations

import asyncio
import socket
from unittest import mock

import pytest

from coordsvc.base import limits
from coordsvc.base.vocabulary import ops
from coordsvc.server.admin import locks
from coordsvc.server.local import Local
from coordsvc.state import versions


async def test_a_lock_is_shown_with_holder_and_queue_in_order(node):
    sessions = [await node.open_session(name) for name in ("a", "b", "c")]
    tokens = [await node.acquire("/l", session, f"n{session}") for session in sessions]
    status, seen = await node.get("/v1/locks/l")
    assert status == 200
    [holder] = seen["holders"]
    assert (holder["client"], holder["token"], holder["note"]) == (
        "a", tokens[0], f"n{sessions[0]}",
    )  # fmt: skip
    assert holder["since"] > 0
    assert [each["client"] for each in seen["waiters"]] == ["b", "c"]
    assert seen["waiters"][0]["token"] is None


async def test_locks_are_listed_by_prefix_a_page_at_a_time(node):
    session = await node.open_session()
    for path in ("/p/a", "/p/b", "/p/c", "/q"):
        await node.acquire(path, session)
    _, first = await node.get("/v1/locks?prefix=/p&limit=2")
    assert [lock["path"] for lock in first["locks"]] == ["/p/a", "/p/b"]
    _, second = await node.get(f"/v1/locks?prefix=/p&limit=2&after={first['next']}")
    assert [lock["path"] for lock in second["locks"]] == ["/p/c"]
    assert second["next"] is None


async def test_a_page_ends_where_very_many_wait(node, monkeypatch):
    """Ten thousand may wait for each of a thousand locks: that would take minutes to write."""
    monkeypatch.setattr(locks, "CLAIMS_MAX", 4)
    sessions = [await node.open_session() for _ in range(3)]
    for path in ("/a", "/b", "/c"):
        for session in sessions:
            await node.acquire(path, session)
    _, first = await node.get("/v1/locks")
    assert [lock["path"] for lock in first["locks"]] == ["/a", "/b"]
    _, second = await node.get(f"/v1/locks?after={first['next']}")
    assert [lock["path"] for lock in second["locks"]] == ["/c"]
    assert second["next"] is None


async def test_a_list_of_locks_has_only_the_first_claims_of_each(node, monkeypatch):
    monkeypatch.setattr(locks, "LISTED_MAX", 2)
    session = await node.open_session()
    for shared in (True, True, True, False, False, False, False):
        await node.do(ops.ACQUIRE, "/l", shared, True, 0, "", session=session)
    [listed], own = (await node.get("/v1/locks"))[1]["locks"], (await node.get("/v1/locks/l"))[1]
    assert (listed["holders_total"], listed["waiters_total"]) == (3, 4)
    assert (len(own["holders"]), len(own["waiters"])) == (3, 4)
    assert (listed["holders"], listed["waiters"]) == (own["holders"][:2], own["waiters"][:2])


async def test_a_node_that_nobody_locked_has_an_idle_lock(node):
    await node.create("/idle")
    _, seen = await node.get("/v1/locks/idle")
    assert seen == {
        "path": "/idle", "holders": [], "waiters": [], "free_at": None,
        "holders_total": 0, "waiters_total": 0,
    }  # fmt: skip
    status, _ = await node.get("/v1/locks/none")
    assert status == 404


async def test_breaking_a_lock_gives_it_to_the_next(node):
    one, two = await node.open_session("one"), await node.open_session("two")
    await node.acquire("/l", one)
    await node.acquire("/l", two)
    response = await node.http.post("/v1/locks/l/break", json={"note": "stuck"})
    assert (response.status, await response.json()) == (200, {"path": "/l", "broken": 1})
    _, seen = await node.get("/v1/locks/l")
    assert [each["client"] for each in seen["holders"]] == ["two"]
    assert seen["waiters"] == []


async def test_a_break_that_names_a_token_is_safe_to_repeat(node):
    token = await node.acquire("/l", await node.open_session("one"))
    await node.acquire("/l", await node.open_session("two"))
    with mock.patch.object(type(node.server.log), "warning") as warning:
        first, second = [
            await node.http.post("/v1/locks/l/break", json={"token": token}) for _ in range(2)
        ]
    said = [call.args[0] for call in warning.call_args_list]
    assert said == ["lock broken by an operator", "lock not broken"]
    assert (first.status, await first.json()) == (200, {"path": "/l", "broken": 1})
    assert (second.status, (await second.json())["code"]) == (409, "stale_token")
    for none in (None, "", True):
        assert (await node.http.post("/v1/locks/l/break", json={"token": none})).status == 400
    _, seen = await node.get("/v1/locks/l")
    assert [each["client"] for each in seen["holders"]] == ["two"]


async def test_it_is_refused_until_all_members_know_it(node, monkeypatch):
    token = await node.acquire("/l", await node.open_session())
    monkeypatch.setitem(versions.SINCE, ops.BREAK_TOKEN, versions.NEWEST + 1)
    revision = node.machine.revision
    response = await node.http.post("/v1/locks/l/break", json={"token": token})
    assert (response.status, (await response.json())["code"]) == (409, "unsupported")
    assert node.machine.revision == revision


@pytest.mark.parametrize("order", ["break", "end"])
async def test_an_order_that_was_given_up_while_the_leader_was_awaited_is_not_sent(
    node, monkeypatch, order
):
    async def slowly(local, *arguments):
        await asyncio.sleep(0.3)
        return await caught_up(local, *arguments)

    session = await node.open_session()
    await node.acquire("/l", session)
    caught_up = Local.caught_up
    monkeypatch.setattr(Local, "caught_up", slowly)
    what = "POST /v1/locks/l/break" if order == "break" else f"DELETE /v1/sessions/{session}"
    with socket.create_connection((node.http.host, node.http.port)) as gone:
        gone.sendall(f"{what} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
        await asyncio.sleep(0.1)
    await asyncio.sleep(0.3)
    _, seen = await node.get("/v1/locks/l")
    assert len(seen["holders"]) == 1


async def test_breaking_what_is_not_there_is_not_found(node):
    response = await node.http.post("/v1/locks/none/break")
    assert response.status == 404


async def test_a_token_is_valid_until_the_lock_is_lost(node):
    token = await node.acquire("/l", await node.open_session())
    asked = {"lock": "/l", "token": str(token)}
    seen = await (await node.http.post("/v1/fence/check", json=asked)).json()
    assert (seen["valid"], seen["token"]) == (True, token)
    await node.http.post("/v1/locks/l/break")
    seen = await (await node.http.post("/v1/fence/check", json=asked)).json()
    assert seen["valid"] is False
    assert seen["revision"] > token


async def test_a_page_ends_where_paths_are_very_long(node, monkeypatch):
    session = await node.open_session()
    for name in "abc":
        await node.acquire("/" + name + "é" * 300, session)
    monkeypatch.setattr(limits, "PAGE_BYTES_MAX", 1_000)
    _, seen = await node.get("/v1/locks")
    assert (len(seen["locks"]), seen["next"][:2]) == (2, "/b")


async def test_a_page_ends_where_notes_are_very_long(node, monkeypatch):
    sessions = [await node.open_session() for _ in range(2)]
    for name in "abc":
        for session in sessions:
            await node.acquire("/" + name, session, "é" * 150)
    monkeypatch.setattr(limits, "PAGE_BYTES_MAX", 1_000)
    _, seen = await node.get("/v1/locks")
    assert (len(seen["locks"]), seen["next"]) == (2, "/b")
