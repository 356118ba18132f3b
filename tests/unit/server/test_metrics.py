"""The numbers under the names that monitoring knows."""

from __future__ import annotations

import pytest

from coordsvc.base.vocabulary import codes, ops
from coordsvc.protocols.zookeeper import numbers
from coordsvc.raft.messages import Membership
from coordsvc.raft.node import PeerView
from coordsvc.server.counters import BOUNDS_S
from coordsvc.server.driver import monotonic_ms
from coordsvc.server.metrics import COUNTERS, GAUGES, HISTOGRAMS, PREFIX, ServerCollector


@pytest.fixture
async def families(node):
    return lambda: {family.name: family for family in ServerCollector(node.server).collect()}


async def test_every_metric_has_a_name_of_its_own_and_says_what_it_is(families):
    seen = list(families().values())
    assert len({family.name for family in seen}) == len(seen)
    assert all(family.name.startswith(PREFIX) for family in seen)
    assert all(family.documentation.endswith(".") for family in seen)
    listed = {PREFIX + name for name, *_ in (*GAUGES, *COUNTERS, *HISTOGRAMS)}
    assert listed <= {family.name for family in seen}


async def test_a_state_that_has_made_way_is_not_shown_as_an_empty_one(node, families):
    before = set(families())
    assert node.server.replica.make_way(1_000)
    missing = {name.removeprefix(PREFIX) for name in before - set(families())}
    assert missing == {"nodes", "sessions", "ephemerals", "locks_held", "lock_waiters"}


async def test_another_members_disk_alarm_shows_as_a_refusal(node, families):
    def shown():
        seen = families()
        return [seen[PREFIX + name].samples[0].value for name in ("disk_alarm", "disk_refusal")]

    assert shown() == [0, 0]
    node.server.replica.health.room.told("n2", full=True)
    assert shown() == [0, 1]


async def test_a_state_that_differed_still_shows_when_it_is_rebuilt(node, families):
    health = node.server.replica.health
    for _ in range(2):  # told twice, it is one divergence
        health._found_out(1, 2, 3, 0)
    health.rebuilt(1)
    seen = families()
    assert seen[PREFIX + "state_diverged"].samples[0].value == 0
    assert seen[PREFIX + "state_divergences"].samples[0].value == 1


async def test_buckets_add_up(node, families):
    histogram = node.server.counters.snapshot_seconds
    for seconds in (BOUNDS_S[0], BOUNDS_S[1], 99.0):
        histogram.observe(seconds)
    samples = families()[PREFIX + "snapshot_duration_seconds"].samples
    buckets = [each.value for each in samples if each.name.endswith("_bucket")]
    assert buckets == [1, *[2] * (len(BOUNDS_S) - 1), 3]
    assert next(each.value for each in samples if each.name.endswith("_count")) == 3


async def test_the_leader_knows_how_far_its_peers_are(node, families, monkeypatch):
    server = node.server
    views = {"n2": PeerView("replicate", server.replica.raft.commit - 1, 1, 0, 0)}
    monkeypatch.setattr(type(server.replica.raft), "peers", lambda _self: views)
    monkeypatch.setattr(server.book, "others", lambda: ["n2", "n3"])
    monkeypatch.setattr(server.links, "round_trip_s", {"n2": 0.5}.get)
    seen = families()
    [lag] = seen[PREFIX + "raft_peer_lag_entries"].samples
    assert (lag.labels, lag.value) == ({"peer": "n2"}, 1)
    assert [(each.labels, each.value) for each in seen[PREFIX + "raft_peer_up"].samples] == [
        ({"peer": "n2"}, 0)
    ]
    [round_trip] = seen[PREFIX + "raft_peer_rtt_seconds"].samples
    assert (round_trip.labels, round_trip.value) == ({"peer": "n2"}, 0.5)


async def test_names_are_not_found_by_computing_everything(node):
    assert list(ServerCollector(node.server).describe()) == []


async def test_requests_are_counted_by_operation_and_failures_by_code(node, families):
    hall = node.server.hall
    hall.requests[ops.SET] += 3
    hall.count_failure(codes.NO_NODE)
    hall.count_failure(codes.NO_NODE)
    node.server.zookeeper.count(numbers.CREATE)
    for error in (numbers.SYSTEM_ERROR, numbers.OK, numbers.NO_AUTH, numbers.NO_AUTH):
        node.server.zookeeper.counted(error)
    seen = families()
    samples = seen[PREFIX + "requests"].samples
    taken = {(each.labels["proto"], each.labels["op"]): each.value for each in samples}
    assert (taken["native", "set"], taken["native", "create"]) == (3, 0)
    assert (taken["zookeeper", "create"], taken["zookeeper", "delete"]) == (1, 0)
    samples = seen[PREFIX + "requests_failed"].samples
    assert {(each.labels["proto"], each.labels["code"]): each.value for each in samples} == {
        ("native", "no_node"): 2,
        ("zookeeper", "no_auth"): 2,
        ("zookeeper", "system_error"): 1,
    }


async def test_a_peer_is_up_only_if_it_has_answered_lately(node, families, monkeypatch):
    now = monotonic_ms()
    views = {
        "n2": PeerView("replicate", 1, 2, 0, now + 60_000),  # however slow this test is
        "n3": PeerView("probe", 0, 2, 0, now + 60_000, has_answered=False),
    }
    monkeypatch.setattr(type(node.server.replica.raft), "peers", lambda _self: views)
    samples = families()[PREFIX + "raft_peer_up"].samples
    assert {each.labels["peer"]: each.value for each in samples} == {"n2": 1, "n3": 0}


@pytest.mark.parametrize("is_member", [True, False])
async def test_who_is_no_member_has_no_vote(node, families, monkeypatch, is_member):
    if not is_member:
        membership = property(lambda _self: Membership(()))
        monkeypatch.setattr(type(node.server.replica.raft), "membership", membership)
    assert families()[PREFIX + "raft_is_voter"].samples[0].value == is_member
