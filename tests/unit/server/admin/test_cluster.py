"""The cluster over HTTP: one node alone. Several are tested with real processes."""

from __future__ import annotations

import asyncio
import socket
import sys
import time

import pytest

from coordsvc.base.errors import Refused
from coordsvc.base.vocabulary import codes
from coordsvc.raft.node import PeerView
from coordsvc.server.admin import cluster
from coordsvc.server.admin.cluster import Cluster
from coordsvc.server.local import Local


async def test_a_node_alone_is_its_own_cluster(node):
    status, seen = await node.get("/v1/cluster")
    assert status == 200
    assert (seen["leader"], seen["quorum"], seen["fault_tolerance"]) == ("n1", 1, 0)
    [member] = seen["members"]
    assert (member["id"], member["role"], member["up"], member["lag"]) == ("n1", "leader", True, 0)
    assert member["applied"] == seen["revision"] > 0


async def test_its_part_in_consensus_is_told(node):
    _, seen = await node.get("/v1/raft")
    assert (seen["role"], seen["leader"], seen["vote"]) == ("leader", "n1", "n1")
    assert seen["applied_index"] == seen["commit_index"] == seen["last_index"]
    assert seen["peers"] == {}


async def test_handing_over_to_the_leader_itself_is_done_already(node):
    response = await node.http.post("/v1/cluster/leader", json={"to": "n1"})
    assert (response.status, (await response.json())["leader"]) == (200, "n1")


async def test_but_not_by_the_word_of_a_node_that_is_out_of_touch(node, monkeypatch):
    async def in_vain(_local):
        raise Refused(codes.NO_QUORUM, "no leader is known here")

    monkeypatch.setattr(Local, "caught_up", in_vain)
    response = await node.http.post("/v1/cluster/leader", json={"to": "n1"})
    assert response.status == 503


@pytest.mark.parametrize("steps_down", [False, True])
async def test_a_hand_over_that_nobody_has_answered_may_still_happen(node, monkeypatch, steps_down):
    def hand_over(replica, *_):
        replica.raft.passive = steps_down
        return True

    monkeypatch.setattr(cluster, "HAND_OVER_S", 0.05)
    monkeypatch.setattr(type(node.server.replica), "hand_over", hand_over)
    response = await node.http.post("/v1/cluster/leader", json={})
    monkeypatch.undo()
    assert (response.status, (await response.json())["code"]) == (504, "outcome_unknown")


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux tells who has hung up")
async def test_an_order_that_was_given_up_while_the_node_stood_still_is_dropped(node, monkeypatch):
    begun = []
    monkeypatch.setattr(type(node.server.replica), "hand_over", lambda *_: begun.append(True))
    with socket.create_connection((node.http.host, node.http.port)) as gone:  # the loop stands
        gone.sendall(b"POST /v1/cluster/leader HTTP/1.1\r\nHost: localhost\r\n\r\n")
    await asyncio.sleep(0.2)
    await node.http.post("/v1/cluster/leader")
    assert len(begun) == 1


async def test_nobody_else_can_take_over(node):
    for body in ({"to": "n9"}, {}):
        response = await node.http.post("/v1/cluster/leader", json=body)
        assert (response.status, (await response.json())["code"]) == (409, "bad_arguments")


@pytest.mark.parametrize("name", [2, "\ud800"])
async def test_a_heir_is_named_by_a_text(node, name):
    response = await node.http.post("/v1/cluster/leader", json={"to": name})
    assert response.status == 400


async def test_every_answer_says_where_the_node_stands(node):
    response = await node.http.get("/livez")
    assert response.headers["X-Coordsvc-Leader"] == "n1"
    assert response.headers["X-Coordsvc-Revision"] == str(node.machine.revision)
    assert response.headers["X-Coordsvc-Term"] == str(node.server.replica.raft.term)


async def test_every_answer_tells_the_time_that_stamps_are_made_with(node):
    hour_ms = 3_600_000
    node.server.replica.cluster_time._ms += hour_ms  # as after a clock was set back
    response = await node.http.get("/livez")
    ahead_ms = int(response.headers["X-Coordsvc-Time"]) - time.time() * 1000
    assert ahead_ms == pytest.approx(hour_ms, rel=0.1)


async def test_a_follower_is_as_late_as_the_first_entry_that_it_has_not_confirmed(
    node, monkeypatch
):
    await node.create("/a", b"")
    server = node.server
    raft = server.replica.raft
    monkeypatch.setattr(server, "cluster_ms", lambda: raft.last_stamp_ms + 5_000)
    pages = Cluster(server, None, None, None)
    lags = [
        pages._lag_ms(PeerView("replicate", 1, 2, 0, 0, owed_stamp_ms=stamp_ms))
        for stamp_ms in (None, raft.last_stamp_ms)
    ]
    assert lags == [0, 5_000]
    assert (await node.get("/v1/cluster"))[1]["members"][0]["lag_ms"] == 0
