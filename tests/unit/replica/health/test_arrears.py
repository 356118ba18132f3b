"""A member that has much of its log still to apply, beside others that have applied it."""

from unittest.mock import Mock

import pytest

from coordsvc.base import limits
from coordsvc.base.vocabulary import codes
from coordsvc.replica import applying
from coordsvc.replica.health.arrears import Arrears
from coordsvc.replica.health.health import IN_ARREARS
from tests.unit.replica.conftest import PASSWORD
from tests.unit.replica.divergence import fill, watch_for

LAG = 100
ENTRIES = 3_000


@pytest.fixture
def cluster(make_cluster, monkeypatch):
    """One with a long log. In `watch_for` a member applies three entries a millisecond."""
    monkeypatch.setattr(limits, "APPLIED_LAG_MAX", LAG)
    cluster = make_cluster(known=True)
    fill(cluster, cluster.client(cluster.leader), ENTRIES)
    monkeypatch.setattr(applying, "APPLIED_PER_TURN_MAX", 3)
    return cluster


def restart(cluster, *names):
    for name in names:
        cluster.stop(name)
    for name in names:
        cluster.start(name)


def in_arrears(cluster):
    return [each.name for each in cluster.up() if each.replica.health.refusal == IN_ARREARS]


@pytest.fixture
def late(cluster):
    """The name of a follower that has started again, and knows how far behind it is."""
    name = cluster.followers[0]
    restart(cluster, name)
    watch_for(cluster, lambda: in_arrears(cluster) == [name], patience_ms=100)
    return name


def for_ms(cluster, ms, always=lambda: True):
    end = cluster.now + ms
    watch_for(cluster, lambda: not always() or cluster.now >= end)
    assert always()


def test_its_clients_are_sent_to_others_until_it_is_nearly_through(cluster, make_client):
    name = cluster.followers[0]
    restart(cluster, name)
    early = make_client(cluster[name]).open()
    watch_for(cluster, lambda: early.closed, patience_ms=100)
    assert early.of("rejected") == [("rejected", codes.BEHIND)]
    watch_for(cluster, lambda: not in_arrears(cluster))
    assert cluster[name].applied >= ENTRIES - LAG


def test_a_few_entries_are_waited_for(cluster, monkeypatch):
    monkeypatch.setattr(limits, "APPLIED_LAG_MAX", ENTRIES + LAG)
    restart(cluster, cluster.followers[0])
    for_ms(cluster, 300, lambda: not in_arrears(cluster))


def test_where_all_start_from_the_same_snapshot_none_is_better_than_another(cluster):
    restart(cluster, *cluster.members)
    watch_for(cluster, lambda: all(cluster[name].applied for name in cluster.members))
    for_ms(cluster, 300, lambda: not in_arrears(cluster))


def test_nobody_is_sent_to_members_that_are_gone(cluster, late):
    cluster.isolate(late)
    watch_for(cluster, lambda: not in_arrears(cluster), patience_ms=100)


def test_nor_to_those_whose_state_is_of_no_use(cluster):
    replica = cluster[cluster.followers[0]]
    assert replica.members.gate.greeting().applied > ENTRIES
    replica.health.halt()
    assert replica.members.gate.greeting().applied == 0


def test_a_session_is_not_kept_alive_by_one_that_gets_no_further(make_cluster, monkeypatch):
    for limit in ("APPLIED_LAG_MAX", "APPEND_CATCH_UP_ENTRIES", "APPEND_ENTRIES_MAX"):
        monkeypatch.setattr(limits, limit, 4)
    cluster = make_cluster(known=True)
    name = cluster.followers[0]
    session = cluster.client(name, 4_000).session
    cluster.stop(name)
    fill(cluster, cluster.client(cluster.leader), 1_500)
    cluster.start(name)
    cluster.members[name].slow_disk = True
    for _ in range(14):
        cluster.advance(500)
        cluster[name].touch_turned_away(session, PASSWORD, cluster.now)
    assert in_arrears(cluster) == [name]
    assert session in cluster[name].machine.sessions.by_id
    assert session not in cluster[cluster.leader].machine.sessions.by_id


def test_who_gets_further_is_not_stalled():
    arrears = Arrears("a", Mock(leader=None, commit=0))
    for applied, now, is_stalled in ((0, 5_000, False), (0, 6_001, True), (1, 9_000, False)):
        arrears.look(applied, now)
        assert arrears.is_stalled is is_stalled


@pytest.mark.parametrize(("leader", "is_in_arrears"), [("b", True), (None, False)])
def test_entries_that_are_still_to_come_count_only_while_somebody_leads(leader, is_in_arrears):
    arrears = Arrears("a", Mock(leader=leader, commit=5, commit_known=1_000_000))
    arrears.greeted("c", 1_000_000)
    assert arrears.look(5, 0) is is_in_arrears


def test_it_hands_leadership_on_but_not_back(cluster, late):
    former, (third,) = cluster.leader, set(cluster.followers) - {late}
    term = cluster[former].raft.term
    assert cluster[former].hand_over(cluster.now, late)
    watch_for(cluster, lambda: cluster[third].leading, patience_ms=200)
    assert cluster[third].raft.term == term + 2
    assert in_arrears(cluster) == [late]


def test_the_furthest_is_asked_first_for_another_may_be_in_arrears_too():
    arrears = Arrears("a", Mock(term=1, peers=lambda: dict.fromkeys("bcd", Mock())))
    for peer, applied in (("b", 50_000), ("c", 90_000), ("d", 70_000)):
        arrears.greeted(peer, applied)
    assert arrears.heirs() == ["c", "d", "b"]


def test_it_goes_on_leading_if_only_its_forerunner_could(cluster, late):
    former, (third,) = cluster.leader, set(cluster.followers) - {late}
    cluster.stop(third)
    assert cluster[former].hand_over(cluster.now, late)
    watch_for(cluster, lambda: cluster[late].leading, patience_ms=100)
    for_ms(cluster, 300, lambda: cluster[late].leading)


def test_writes_do_not_wait_for_an_heir_that_has_been_silent(cluster, late):
    former, (third,) = cluster.leader, set(cluster.followers) - {late}
    cluster.hold(late, third)
    cluster.hold(third, late)
    assert cluster[former].hand_over(cluster.now, late)
    watch_for(cluster, lambda: cluster[late].leading, patience_ms=100)
    for_ms(cluster, 300, lambda: not cluster[late].raft.handing_over)
    assert in_arrears(cluster) == [late]


def test_an_heir_that_does_not_take_over_is_asked_only_once(cluster, late, monkeypatch):
    monkeypatch.setattr(applying, "APPLIED_PER_TURN_MAX", 1)
    former, (third,) = cluster.leader, set(cluster.followers) - {late}
    raft = cluster[late].raft
    assert cluster[former].hand_over(cluster.now, late)
    watch_for(cluster, lambda: raft.peers() and raft.peers()[third].has_answered, patience_ms=200)
    cluster.hold(late, third)
    cluster.hold(third, late)
    watch_for(cluster, lambda: raft.handing_over, patience_ms=100)
    watch_for(cluster, lambda: not raft.handing_over)
    assert cluster[late].health.arrears.heirs() == []
    assert in_arrears(cluster) == [late]
