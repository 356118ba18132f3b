"""Sessions that take several entries to end, in a cluster of three."""

import pytest

from coordsvc.base import limits
from coordsvc.base.vocabulary import codes, ops
from coordsvc.protocols.zookeeper import numbers
from tests.unit.replica.callers import Door


@pytest.fixture(autouse=True)
def _few(monkeypatch):
    monkeypatch.setattr(limits, "EPHEMERALS_AT_ONCE_MAX", 2)


def owned(cluster, at):
    return [node.owner for _, node in cluster[at].machine.tree.nodes.items() if node.owner]


def owner(cluster, at, count=9):
    client = cluster.client(at, timeout_ms=1_000)
    client.put("/lock")
    client.do(ops.ACQUIRE, "/lock", False, True, 0, "")
    for number in range(count):
        client.do(ops.CREATE, f"/{number}", b"", ops.EPHEMERAL, False, False, 0, [])
    cluster.settle()
    return client


def test_who_closes_is_answered_when_all_is_gone_also_by_another_leader(cluster):
    at = cluster.followers[0]
    client = owner(cluster, at)
    waiting = cluster.client(cluster.followers[1], timeout_ms=60_000)
    waiting.do(ops.ACQUIRE, "/lock", False, True, 0, "")
    cluster.settle()
    serial = client.do(ops.CLOSE)
    cluster.advance(120)
    assert 0 < len(owned(cluster, at)) < 9
    old = cluster.leader
    assert cluster[old].hand_over(cluster.now)
    while serial not in client.answers:
        assert not waiting.of("lock"), "it has the lock when the nodes have gone"
        assert owned(cluster, at)
        cluster.advance(10)
    assert cluster.leader != old
    assert client.answers[serial].code == codes.OK
    assert client.told[-1] == ("rejected", codes.SESSION_EXPIRED)
    assert not owned(cluster, at)
    cluster.advance(50)
    assert waiting.of("lock")


def test_whose_session_expired_cannot_go_on_with_it_while_it_ends(
    cluster, make_client, monkeypatch
):
    at = cluster.followers[0]
    client = owner(cluster, at)
    with monkeypatch.context() as patch:
        patch.setattr(type(cluster[at].machine), "next_due_ms", lambda *_: None)
        cluster.advance(1_500)
        assert client.told[-1] == ("rejected", codes.SESSION_EXPIRED)
        assert len(owned(cluster, at)) == 9
        again = make_client(cluster[at])
        cluster[at].attach(again, client.session, b"password")
        assert again.told == [("rejected", codes.SESSION_EXPIRED)]
    cluster.advance(400)
    assert [owned(cluster, name) for name in cluster.members] == [[], [], []]
    assert not cluster[at].machine.sessions.by_id


def test_zookeepers_clients_find_nothing_left_when_their_close_is_answered(cluster):
    at = cluster.followers[0]
    talk = Door(cluster, at).dial()
    talk.greet()
    cluster.settle()
    session, password = talk.welcome()
    for number in range(9):
        talk.create(f"/{number}", numbers.EPHEMERAL)
    cluster.settle()
    assert talk.errors() == [0] * 9
    talk.send(numbers.CLOSE_SESSION, b"")
    cluster.advance(100)
    assert owned(cluster, at)
    assert talk.errors() == []
    other = Door(cluster, cluster.leader).dial()
    other.greet(session, password)
    cluster.settle()
    assert other.welcome()[0] == 0
    cluster.advance(400)
    assert not owned(cluster, at)
    assert talk.errors() == [0]
    assert talk.talk.closed
