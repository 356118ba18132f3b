import pytest

from coordsvc.protocols.zookeeper import numbers, records
from coordsvc.protocols.zookeeper.jute import Reader, pack_string
from coordsvc.protocols.zookeeper.readonly import LOCAL
from tests.unit.protocols.zookeeper.conftest import Guest, House


@pytest.fixture
def cut_off(monkeypatch):
    """A replica that has data and no leader, and serves reads."""
    house = House()
    writer = house.guest()
    writer.create("/a", b"1")
    house.hall.read_only = True
    leader = [None]
    monkeypatch.setattr(type(house.replica.raft), "leader", property(lambda _raft: leader[0]))
    house.writer, house.leader = writer, leader
    return house


def welcomed(guest, **options):
    guest.greet(**options)
    frames = guest.frames()
    return records.read_connect_response(Reader(frames[0])) if frames else None


def test_a_client_that_asks_for_it_reads_and_changes_nothing(cut_off):
    guest = Guest(cut_off)
    response = welcomed(guest, read_only=True)
    assert response.read_only is True
    assert response.session >= LOCAL
    assert len(response.password) == 16
    answer = guest.get("/a", watch=True)
    assert answer.reader.read_buffer() == b"1"
    assert guest.create("/b").error == numbers.NOT_READ_ONLY
    assert guest.set("/a").error == numbers.NOT_READ_ONLY
    assert guest.ask(numbers.SYNC, pack_string("/")).error == numbers.NOT_READ_ONLY
    assert guest.ask(numbers.RECONFIG, b"").error == numbers.NOT_READ_ONLY
    assert guest.ask(numbers.PING, xid=-2).error == 0
    assert guest.ask(numbers.CLOSE_SESSION).error == 0
    assert guest.talk.closed


def test_who_has_seen_what_is_decided_but_not_applied_reads_nothing_older(cut_off):
    cut_off.leader[0] = "a"
    cut_off.writer.send(numbers.SET_DATA, records.pack_set_data("/a", b"2", -1))
    seen = cut_off.decide()
    cut_off.leader[0] = None
    assert welcomed(Guest(cut_off), read_only=True, zxid=seen) is None
    assert welcomed(Guest(cut_off), read_only=True, zxid=seen).read_only, "applied meanwhile"


def test_a_session_of_before_is_not_gone_on_with_for_its_locks_may_be_another_s(cut_off):
    guest = Guest(cut_off)
    old = cut_off.writer
    assert welcomed(guest, read_only=True, session=old.session, password=old.password) is None
    assert guest.talk.closed


def test_a_session_known_to_one_server_goes_on_over_another_connection(cut_off):
    first = Guest(cut_off)
    had = welcomed(first, read_only=True)
    first.talk.lost()
    again = Guest(cut_off)
    response = welcomed(again, read_only=True, session=had.session, password=had.password)
    assert (response.session, response.password) == (had.session, had.password)
    assert again.get("/a").error == numbers.OK


def test_a_refusal_waits_for_the_answers_before_it(cut_off):
    guest = Guest(cut_off)
    welcomed(guest, read_only=True)
    sent = [
        guest.send(numbers.GET_ALL_CHILDREN_NUMBER, pack_string("/")),
        guest.send(numbers.SYNC, pack_string("/")),
        guest.send(numbers.CLOSE_SESSION),
    ]
    answers = guest.hear()
    assert [each.xid for each in answers] == sent
    assert [each.error for each in answers] == [numbers.OK, numbers.NOT_READ_ONLY, numbers.OK]
    assert guest.talk.closed


@pytest.mark.parametrize("session", [99, None])
def test_whether_an_unknown_session_is_over_nobody_can_tell(cut_off, session):
    guest = Guest(cut_off)
    wanted = session or cut_off.writer.session
    assert welcomed(guest, read_only=True, session=wanted, password=b"wrong" * 3 + b"!") is None
    assert guest.talk.closed


def test_who_does_not_ask_for_it_is_not_served_so(cut_off):
    ordinary = welcomed(Guest(cut_off), read_only=False)
    assert (ordinary.read_only, ordinary.session < LOCAL) == (False, True)
    cut_off.hall.read_only = False
    assert welcomed(Guest(cut_off), read_only=True).read_only is False


def test_what_was_there_at_the_start_must_be_applied_before_anybody_reads(cut_off):
    cut_off.hall.logged = cut_off.replica.applied + 1
    ordinary = welcomed(Guest(cut_off), read_only=True)
    assert (ordinary.read_only, ordinary.session < LOCAL) == (False, True)


def test_a_node_that_never_had_anything_shows_no_empty_tree(cut_off, monkeypatch):
    assert cut_off.hall.is_read_only
    monkeypatch.setattr(type(cut_off.replica), "applied", 0)
    assert cut_off.hall.logged == 0
    assert not cut_off.hall.is_read_only


def test_it_stays_while_there_is_no_leader_and_is_sent_away_when_there_is_one(cut_off):
    guest = Guest(cut_off)
    welcomed(guest, read_only=True)
    guest.talk.rejected(33, "no leader is known here")  # NO_QUORUM
    guest.talk.leader_changed(None, 5)
    assert not guest.talk.closed
    guest.talk.leader_changed("b", 6)
    assert guest.talk.closed
    ordinary = cut_off.writer
    ordinary.talk.leader_changed("b", 6)
    assert not ordinary.talk.closed


def test_with_a_leader_the_same_client_is_an_ordinary_one(house):
    house.hall.read_only = True
    guest = Guest(house)
    response = welcomed(guest, read_only=True)
    assert response.read_only is False
    assert guest.create("/a").error == 0
