"""Where a round of reads goes, and who gets its answer."""

from types import SimpleNamespace

from coordsvc.base.vocabulary import codes
from coordsvc.replica.effects import Effects
from coordsvc.replica.messages import ReadIndexReply, ReadIndexRequest
from coordsvc.replica.reads.confirming import Confirmations
from coordsvc.replica.reads.queue import ReadQueue
from coordsvc.replica.reads.rounds import Rounds
from coordsvc.replica.sessions.desk import TOUCH_MS, Desk
from tests.unit.replica.reads.test_confirming import Raft, watching


class Reader:
    def __init__(self, session):
        self.session = session
        self.got = []

    def serve(self, read):
        self.got.append(read)

    def read_refused(self, serial, code, text):
        self.got.append(code)


class Member:
    """The rounds of `node`, where n1 leads."""

    def __init__(self, node, lease_until=0):
        self.raft, self.reads, self.desk = Raft(lease_until), ReadQueue(), Desk()
        self.applying, self.effects = SimpleNamespace(due=4_096), Effects()
        confirmations = Confirmations(self.raft, watching(5), lease_reads=bool(lease_until))
        self.rounds = Rounds(node, self.reads, confirmations, self.desk, self.applying)

    def reader(self, session):
        reader = Reader(session)
        self.reads.add(reader, 1, "read")
        return reader


def test_a_leader_serves_its_own_when_a_quorum_has_confirmed_and_the_state_is_so_far():
    leader = Member("n1")
    reader = leader.reader(5)
    leader.rounds.begin("n1", 0, leader.effects)
    leader.reads.serve(100)
    leader.rounds.confirmed(leader.raft.asked[0], 101, 0, leader.effects)
    leader.reads.serve(100)
    assert reader.got == []
    leader.reads.serve(101)
    assert (reader.got, leader.effects.send) == (["read"], [])


def test_under_a_lease_a_leader_answers_itself_and_a_follower_at_once():
    leader = Member("n1", lease_until=10)
    reader = leader.reader(5)
    leader.rounds.begin("n1", 0, leader.effects)
    leader.rounds.on_request("n2", ReadIndexRequest(7, []), 0, leader.effects)
    leader.reads.serve(Raft.commit)
    assert reader.got == ["read"]
    assert leader.effects.send == [("n2", ReadIndexReply(7, Raft.commit, []))]


def test_a_follower_s_round_is_answered_when_a_quorum_has_confirmed_it():
    leader = Member("n1")
    leader.rounds.on_request("n2", ReadIndexRequest(7, [5]), 0, leader.effects)
    assert leader.effects.send == []
    leader.rounds.confirmed(leader.raft.asked[0], 8, 0, leader.effects)
    assert leader.effects.send == [("n2", ReadIndexReply(7, 8, []))]


def test_a_follower_names_each_session_once_and_refuses_those_that_lapsed():
    follower = Member("n2")
    living, lapsed = follower.reader(5), follower.reader(6)
    follower.desk.touched[5] = None
    follower.rounds.begin("n1", 0, follower.effects)
    assert follower.effects.send == [("n1", ReadIndexRequest(1, [5, 6]))]
    follower.rounds.on_reply(ReadIndexReply(1, 8, [6]), 0)
    assert follower.applying.due == 0  # what was put off is what the read waits for
    follower.reads.serve(8)
    assert (living.got, lapsed.got) == (["read"], [codes.OVERLOADED])


def test_without_reads_a_follower_tells_of_sessions_now_and_then():
    follower = Member("n2")
    follower.rounds.keep_in_touch("n1", 0, follower.effects)
    for session, now in enumerate((1, TOUCH_MS, TOUCH_MS + 1)):
        follower.desk.touched[session] = None
        follower.rounds.keep_in_touch("n1", now, follower.effects)
    assert [request.touched for _, request in follower.effects.send] == [[0], [1, 2]]


def test_to_be_behind_a_read_index_is_a_doubt_of_which_a_pause_counts_half():
    member = Member("n2")
    member.rounds.on_reply(ReadIndexReply(1, 9, []), 100)
    member.rounds.on_reply(ReadIndexReply(2, 12, []), 200)
    assert member.reads.unheard_ms(500, {}, 8) == 400
    assert member.reads.unheard_ms(4_100, {}, 8) == 2_000
    assert member.reads.unheard_ms(4_150, {}, 9) == 0
