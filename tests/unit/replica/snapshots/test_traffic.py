"""A replica's snapshots: its own, those it sends, those it takes in."""

from types import SimpleNamespace

import pytest

from coordsvc.base import limits
from coordsvc.raft.messages import Membership, SnapshotMeta
from coordsvc.replica.effects import Effects, ReadSnapshot, StoreChunk
from coordsvc.replica.messages import SnapshotAck, SnapshotChunk
from coordsvc.replica.snapshots.compaction import Compaction, CompactionSettings
from coordsvc.replica.snapshots.traffic import RELIEF_MS, TRIM_EVERY, SnapshotTraffic
from coordsvc.replica.snapshots.transfer import PATIENCE_MS

MEMBERS = Membership(("a", "b"))
META = SnapshotMeta(50, 1, MEMBERS)


class FakeRaft:
    term = 4
    first_index = 1

    def __init__(self):
        self.bytes_of_log = 0
        self.snapshot = SnapshotMeta(0, 0, MEMBERS)
        self.calls = []
        self.followers = {}  # where each is, and when it was heard
        self.taking = set()

    def is_taking(self, peer, now):
        return peer in self.taking

    def followers_at(self, *, heard_since):
        places = zip("bc", self.followers.items(), strict=False)
        return {peer: at for peer, (at, heard) in places if heard >= heard_since}

    def snapshot_meta(self, index):
        return SnapshotMeta(index, 1, MEMBERS)

    def bytes_behind(self, index):
        return self.bytes_of_log

    def trim(self, through, *, entries, size):
        self.calls.append(("trim", through, entries, size))

    def compact(self, meta, through):
        self.snapshot = meta
        self.calls.append(("compact", meta.index, through))

    def snapshot_sent(self, peer, index, ok, now):
        self.calls.append(("sent", peer, index, ok))


@pytest.fixture
def raft():
    return FakeRaft()


@pytest.fixture
def traffic(raft):
    return SnapshotTraffic(raft, Compaction(CompactionSettings(10, 10, 20), 0))


@pytest.fixture
def effects():
    return Effects()


def test_a_durable_snapshot_lets_the_log_go_but_for_what_late_followers_need(
    traffic, raft, effects
):
    traffic.taken(META, 0, effects)
    assert raft.calls == [("compact", 50, 30)]
    assert effects.drop_log_before == 31


def test_the_last_entry_of_a_snapshot_stays_on_disk_to_tell_whether_the_rest_counts(raft, effects):
    SnapshotTraffic(raft, Compaction(CompactionSettings(entries_kept=0), 0)).taken(META, 0, effects)
    assert (raft.calls, effects.drop_log_before) == ([("compact", 50, 50)], 50)


@pytest.mark.parametrize(
    ("size", "kept_from"), [(limits.LOG_BYTES_HELD_MAX, 51), (limits.LOG_BYTES_HELD_MAX + 1, 181)]
)
def test_what_follows_a_snapshot_that_is_on_its_way_is_kept_unless_it_is_very_much(
    traffic, raft, size, kept_from
):
    traffic.taken(META, 0, Effects())
    traffic.send_to("b", 0, Effects())
    read = ReadSnapshot("b", 0, 0)
    traffic.piece(read, META, total=100, data=b"x", now=0, effects=Effects())
    raft.bytes_of_log = size
    later = Effects()
    traffic.taken(SnapshotMeta(200, 1, MEMBERS), 0, later)
    assert later.drop_log_before == kept_from
    traffic.on_ack("b", SnapshotAck(50, 100), 0, Effects())
    after = Effects()
    traffic.taken(SnapshotMeta(300, 1, MEMBERS), 0, after)
    assert after.drop_log_before == 281


@pytest.mark.parametrize(
    ("at", "heard", "size", "kept_from"),
    [
        (42, 0, limits.LOG_BYTES_HELD_MAX, 43),
        (42, 0, limits.LOG_BYTES_HELD_MAX + 1, 51),
        (42, -1, 0, 51),
        (39, 0, 0, 51),
        (55, 0, 0, 51),
    ],
)
def test_long_entries_are_kept_for_a_follower_that_catches_up(raft, at, heard, size, kept_from):
    compaction = Compaction(CompactionSettings(entries_kept=20), 50)
    compaction.logged(limits.LOG_BYTES_KEPT_BEHIND)
    compaction.started()
    raft.followers, raft.bytes_of_log, effects = {at: heard}, size, Effects()
    SnapshotTraffic(raft, compaction).taken(SnapshotMeta(60, 1, MEMBERS), PATIENCE_MS, effects)
    assert effects.drop_log_before == kept_from


@pytest.mark.parametrize(
    "end",
    [
        lambda _traffic, kept_from: kept_from(500, at=499),
        lambda _traffic, kept_from: kept_from(500, at=100),
        lambda traffic, _kept_from: traffic.follow(),
    ],
    ids=["it has caught up", "it needs another", "another leads"],
)
def test_who_was_sent_a_snapshot_is_kept_the_log_behind_it_until(traffic, raft, end):
    def kept_from(snapshot, at):
        raft.followers, effects = {at: 0, at - 1: 0}, Effects()  # the other was sent none
        traffic.taken(SnapshotMeta(snapshot, 1, MEMBERS), 0, effects)
        raft.first_index = effects.drop_log_before
        return effects.drop_log_before

    traffic.send_to("b", 0, Effects())
    traffic.piece(ReadSnapshot("b", 0, 0), META, total=1, data=b"x", now=0, effects=Effects())
    traffic.on_ack("b", SnapshotAck(50, 1), 0, Effects())
    assert [kept_from(200, at=50), kept_from(300, at=150)] == [51, 151]
    end(traffic, kept_from)
    assert kept_from(600, at=499) == 581


def test_a_transfer_keeps_no_entries_before_it_begins_and_lets_none_go_that_stay_anyway(traffic):
    traffic.send_to("b", 0, Effects())
    before = Effects()
    traffic.taken(META, 0, before)
    assert before.drop_log_before == 31
    traffic.piece(ReadSnapshot("b", 0, 0), META, total=9, data=b"x", now=0, effects=Effects())
    after = Effects()
    traffic.taken(SnapshotMeta(60, 1, MEMBERS), 0, after)
    assert after.drop_log_before == 41


def test_one_that_a_newer_installed_one_overtook_drops_nothing(traffic, raft, effects):
    raft.snapshot = SnapshotMeta(60, 1, MEMBERS)
    traffic.taken(META, 0, effects)
    assert raft.calls == []
    assert effects.drop_log_before == 0


def test_a_whole_transfer(traffic, raft, effects):
    traffic.send_to("b", 0, effects)
    traffic.send_to("b", 0, effects)
    assert effects.read_snapshot == [ReadSnapshot("b", 0, 0)]
    traffic.piece(effects.read_snapshot[0], META, total=6, data=b"abc", now=0, effects=effects)
    assert (effects.send, traffic.unvouched_index) == ([], 50)
    assert traffic.release(0, 0, effects) == ["b"]
    assert effects.send == [("b", SnapshotChunk(4, META, 0, 6, b"abc"))]
    traffic.on_ack("b", SnapshotAck(50, 3), 1, effects)
    assert effects.read_snapshot[1:] == [ReadSnapshot("b", 50, 3)]
    traffic.on_ack("b", SnapshotAck(50, 6), 2, effects)
    assert raft.calls == [("sent", "b", 50, True)]
    traffic.on_ack("b", SnapshotAck(50, 6), 2, effects)
    assert len(raft.calls) == 1


def test_where_the_newest_snapshot_ends_before_the_entries_begin_another_is_taken_first(
    traffic, raft, effects
):
    raft.first_index = 40
    traffic.send_to("b", 0, effects)
    assert effects.read_snapshot == []
    assert traffic.compaction.is_due(5, 0, 1)
    traffic.compaction.started()
    traffic.compaction.failed(0)
    assert not traffic.compaction.is_due(5, 10_000, 1)
    traffic.stop_stalled(10_000)
    assert traffic.compaction.is_due(5, 10_000, 1), "who waits must not be forgotten"
    traffic.taken(META, 10_000, effects)
    assert effects.read_snapshot == [ReadSnapshot("b", 0, 0)]


@pytest.mark.parametrize(("first_index", "will_do"), [(51, True), (52, False)])
def test_a_snapshot_will_do_if_the_entries_in_memory_go_on_behind_it(
    traffic, raft, effects, first_index, will_do
):
    traffic.taken(META, 0, effects)
    raft.first_index = first_index
    traffic.send_to("b", 0, effects)
    assert bool(effects.read_snapshot) is will_do, "or it is sent the same for ever"


def test_nothing_is_sent_while_nobody_knows_whose_state_is_right(traffic, effects):
    traffic.send_to("b", 0, Effects())
    traffic.held = True
    traffic.piece(ReadSnapshot("b", 50, 0), META, total=6, data=b"abc", now=0, effects=effects)
    assert effects.send == [], "it was being read when they turned out to differ"
    traffic.on_ack("b", SnapshotAck(50, 3), 1, effects)
    assert effects.read_snapshot == []
    traffic.held = False
    traffic.on_ack("b", SnapshotAck(50, 3), 1, effects)
    assert effects.read_snapshot == [ReadSnapshot("b", 50, 3)]


@pytest.mark.parametrize("sent", [0, 3])
def test_a_damaged_snapshot_is_replaced_before_anybody_is_sent_one(traffic, raft, effects, sent):
    traffic.taken(META, 0, effects)
    traffic.send_to("b", 0, effects)
    if sent:
        traffic.piece(effects.read_snapshot[0], META, total=6, data=b"abc", now=0, effects=effects)
    traffic.damaged("b", 1)
    assert raft.calls[-1] == ("sent", "b", 50 if sent else 0, False)
    later = Effects()
    traffic.send_to("b", 2, later)
    assert later.read_snapshot == []
    assert traffic.compaction.is_due(50, 2, 1), "although nothing is new"
    traffic.compaction.started()
    traffic.taken(META, 3, later)
    assert later.read_snapshot == [ReadSnapshot("b", 0, 0)]
    assert not traffic.compaction.is_due(50, 4, 1)


def test_a_damaged_snapshot_that_is_not_the_latest_any_more_needs_no_other(traffic, effects):
    traffic.taken(META, 0, effects)
    traffic.send_to("b", 0, effects)
    traffic.piece(ReadSnapshot("b", 0, 0), META, total=6, data=b"abc", now=0, effects=effects)
    traffic.taken(SnapshotMeta(60, 1, MEMBERS), 1, effects)
    traffic.damaged("b", 2)
    assert not traffic.compaction.is_due(61, 3, 1)


@pytest.mark.parametrize("end", ["leader", "link"])
def test_who_is_gone_is_not_waited_for(traffic, raft, effects, end):
    raft.first_index = 40
    traffic.send_to("b", 0, effects)
    if end == "leader":
        traffic.follow()
    else:
        traffic.stop_sending("b", 0)
    traffic.taken(META, 0, effects)
    assert effects.read_snapshot == []


def test_entries_that_all_have_leave_the_memory(traffic, raft):
    traffic.trim(77)
    assert raft.calls == [("trim", 77, 20, limits.LOG_BYTES_KEPT_BEHIND)]


def shorten(traffic, revision, effects, now=0, nodes=0, short_of_room=False):
    machine = SimpleNamespace(revision=revision, tree=range(nodes), capture=list)
    return traffic.shorten(machine, now, short_of_room, effects)


def test_under_load_it_is_looked_at_again_a_few_entries_later(raft, effects):
    traffic = SnapshotTraffic(raft, Compaction(CompactionSettings(10_000, 10, 20), 0))
    assert traffic.look_at == 0
    assert not shorten(traffic, 77, effects)
    assert raft.calls == [("trim", 77, 20, limits.LOG_BYTES_KEPT_BEHIND)]
    assert traffic.look_at == 77 + TRIM_EVERY


def test_where_a_snapshot_will_be_due_it_is_looked_at(raft, effects):
    traffic = SnapshotTraffic(raft, Compaction(CompactionSettings(100, 1_000, 20), 0))
    assert not shorten(traffic, 77, effects)
    assert traffic.look_at == 100
    assert shorten(traffic, 100, effects)
    assert effects.take_snapshot.meta.index == 100
    assert traffic.look_at == 100 + TRIM_EVERY  # while it is being written no other can begin
    traffic.taken(META, 0, effects)
    assert traffic.look_at == 0


def test_where_room_is_short_one_is_taken_when_nodes_were_deleted(raft, effects):
    traffic = SnapshotTraffic(raft, Compaction(CompactionSettings(10_000, 10, 20), 0))
    assert not shorten(traffic, 77, effects, nodes=9)
    assert not shorten(traffic, 78, effects, nodes=9, short_of_room=True)
    assert not shorten(traffic, 79, effects, nodes=8), "there is no hurry"
    assert shorten(traffic, 79, effects, 5, nodes=8, short_of_room=True)
    traffic.taken(SnapshotMeta(79, 1, MEMBERS), 0, effects)
    later = 5 + RELIEF_MS
    assert not shorten(traffic, 80, effects, later - 1, nodes=7, short_of_room=True), "so soon"
    assert not shorten(traffic, 80, effects, later, nodes=8, short_of_room=True)
    assert shorten(traffic, 81, effects, later, nodes=7, short_of_room=True)
    traffic.compaction.failed(later)
    assert not shorten(traffic, 81, effects, later + RELIEF_MS - 1, nodes=7, short_of_room=True)
    assert shorten(traffic, 81, effects, later + RELIEF_MS, nodes=7, short_of_room=True)


@pytest.mark.parametrize(("nodes", "last_bytes"), [(1_000, 0), (1, limits.MIB)])
def test_where_room_is_short_the_log_does_not_grow_with_the_state(raft, effects, nodes, last_bytes):
    traffic = SnapshotTraffic(raft, Compaction(CompactionSettings(100, 1_000, 20), 0))
    traffic.compaction.last_bytes = last_bytes
    assert not shorten(traffic, 100, effects, nodes=nodes)
    assert shorten(traffic, 100, effects, nodes=nodes, short_of_room=True)


def test_where_room_is_short_also_the_deletion_of_new_nodes_counts(raft, effects):
    traffic = SnapshotTraffic(raft, Compaction(CompactionSettings(10_000, 10, 20), 0))
    assert not shorten(traffic, 1, effects, nodes=1)
    assert not shorten(traffic, 9, effects, nodes=9, short_of_room=True)
    assert shorten(traffic, 10, effects, nodes=8, short_of_room=True)


def test_where_room_is_short_what_was_kept_for_a_follower_goes(raft, effects):
    """No write is taken that would make a snapshot due: the alarm would outlast its cause."""
    compaction = Compaction(CompactionSettings(entries_kept=20), 50)
    compaction.logged(limits.LOG_BYTES_KEPT_BEHIND)
    compaction.started()
    raft.followers, traffic = {42: 0}, SnapshotTraffic(raft, compaction)
    traffic.taken(SnapshotMeta(60, 1, MEMBERS), 0, effects)
    assert effects.drop_log_before == 43
    assert not shorten(traffic, 61, effects)
    assert shorten(traffic, 61, effects, short_of_room=True)
    traffic.taken(SnapshotMeta(61, 1, MEMBERS), 0, effects)
    assert effects.drop_log_before == 51
    assert not shorten(traffic, 62, effects, RELIEF_MS, short_of_room=True), "there is no more"


def test_a_transfer_goes_on_while_a_piece_is_arriving(traffic, raft, effects):
    traffic.send_to("b", 0, effects)
    raft.taking.add("b")
    traffic.stop_stalled(2 * PATIENCE_MS)
    raft.taking.clear()  # it is there, and being stored
    traffic.stop_stalled(3 * PATIENCE_MS)
    assert raft.calls == []
    traffic.stop_stalled(3 * PATIENCE_MS + 1)
    assert raft.calls == [("sent", "b", 0, False)]


def test_a_transfer_is_given_up_and_told(traffic, raft, effects):
    traffic.stop_sending("b", 0)
    assert raft.calls == []
    traffic.send_to("b", 0, effects)
    traffic.stop_stalled(PATIENCE_MS)
    assert raft.calls == []
    traffic.stop_stalled(PATIENCE_MS + 1)
    assert raft.calls == [("sent", "b", 0, False)]
    assert not traffic.compaction.asked, "nobody waits for another"
    traffic.piece(effects.read_snapshot[0], META, total=6, data=b"abc", now=0, effects=effects)
    assert effects.send == []


def test_who_does_not_lead_sends_none(traffic, raft, effects):
    traffic.send_to("b", 0, effects)
    (read,) = effects.read_snapshot
    traffic.piece(read, META, total=6, data=b"abc", now=0, effects=effects)
    traffic.follow()
    for offset in (3, 6):
        traffic.on_ack("b", SnapshotAck(50, offset), 2, effects)
    assert (raft.calls, effects.read_snapshot, traffic.sent_to()) == ([], [read], [])


def interrupt(traffic, *, answered=True):
    """Lose the link at time 0, with a part of META sent; then take a newer snapshot."""
    effects = Effects()
    traffic.taken(META, 0, effects)
    traffic.send_to("b", 0, effects)
    traffic.piece(effects.read_snapshot[0], META, total=9, data=b"abc", now=0, effects=effects)
    if answered:
        traffic.release(0, 0, effects)
        traffic.on_ack("b", SnapshotAck(50, 3), 0, effects)
    traffic.interrupt("b", 0)
    traffic.taken(SnapshotMeta(200, 1, MEMBERS), 0, effects)
    return effects.drop_log_before


def offered(traffic, now):
    """Return which snapshot is read when Raft asks again; 0: the latest."""
    effects = Effects()
    traffic.stop_stalled(now)
    traffic.send_to("b", now, effects)
    (read,) = effects.read_snapshot
    assert read.offset == 0
    return read.index


def test_after_a_lost_link_the_same_snapshot_is_kept_and_sent(traffic, raft):
    assert interrupt(traffic) == 51
    assert ("sent", "b", 50, False) in raft.calls
    traffic.interrupt("b", 5)  # the new link
    assert traffic.sent_to() == ["b"]
    raft.first_index = 51
    assert offered(traffic, PATIENCE_MS) == 50
    traffic.stop_stalled(2 * PATIENCE_MS)
    traffic.on_ack("b", SnapshotAck(50, 9), 2 * PATIENCE_MS, Effects())
    assert (raft.calls[-1], traffic.sent_to()) == (("sent", "b", 50, True), [])


def test_a_snapshot_of_which_nothing_has_arrived_is_not_kept(traffic):
    """It may not have been vouched for, either."""
    assert interrupt(traffic, answered=False) == 181
    assert offered(traffic, 0) == 0


@pytest.mark.parametrize(
    "end",
    [
        lambda traffic: traffic.stop_stalled(PATIENCE_MS + 1),
        lambda traffic: traffic.follow(),
        lambda traffic: traffic.stop_all(0),
        lambda traffic: shorten(traffic, 200, Effects(), short_of_room=True),
        lambda traffic: (offered(traffic, 0), traffic.stop_sending("b", 0)),
        lambda traffic: (offered(traffic, 0), traffic.damaged("b", 0)),
    ],
    ids=["it stays away", "another leads", "wrong state", "no room", "file gone", "damaged"],
)
def test_an_interrupted_transfer_holds_file_and_log_until(traffic, effects, end):
    interrupt(traffic)
    end(traffic)
    assert traffic.sent_to() == []
    traffic.taken(SnapshotMeta(300, 1, MEMBERS), 0, effects)
    assert (effects.drop_log_before, offered(traffic, 0)) == (281, 0)


@pytest.mark.parametrize("answers", [False, True])
def test_only_an_answer_makes_an_interrupted_transfer_be_kept_longer(traffic, answers):
    interrupt(traffic)
    assert offered(traffic, 5) == 50
    if answers:
        traffic.on_ack("b", SnapshotAck(50, 6), 5, Effects())
    traffic.interrupt("b", 5)
    assert offered(traffic, PATIENCE_MS + 1) == (50 if answers else 0)


def test_a_snapshot_that_the_log_no_longer_joins_is_not_resumed(traffic, raft):
    interrupt(traffic)
    raft.first_index = 52
    assert offered(traffic, 0) == 0


def test_a_snapshot_that_may_be_the_damaged_one_is_not_resumed(traffic, effects):
    interrupt(traffic)
    traffic.compaction.lost = True
    traffic.send_to("b", 0, effects)
    traffic.compaction.started()
    traffic.taken(SnapshotMeta(300, 1, MEMBERS), 0, effects)
    assert effects.read_snapshot == [ReadSnapshot("b", 0, 0)]


def test_pieces_are_stored_and_acknowledged(traffic, effects):
    chunk = SnapshotChunk(4, META, 0, 6, b"abc")
    traffic.on_chunk("a", chunk, effects)
    traffic.on_chunk("a", chunk, effects)
    assert effects.store_chunk == [StoreChunk("a", META, 0, 6, b"abc")]
    traffic.stored(effects.store_chunk[0], effects)
    assert effects.send == [("a", SnapshotAck(50, 3))]
    traffic.on_chunk("a", chunk, effects)
    assert effects.send[1:] == [("a", SnapshotAck(50, 3))], "go on from here"


@pytest.mark.parametrize("fails", [False, True])
def test_the_latest_first_piece_of_another_snapshot_waits_for_the_disk(traffic, effects, fails):
    newer, newest = SnapshotMeta(60, 1, MEMBERS), SnapshotMeta(70, 1, MEMBERS)
    traffic.on_chunk("a", SnapshotChunk(4, META, 0, 6, b"abc"), effects)
    traffic.on_chunk("a", SnapshotChunk(4, newer, 0, 6, b"def"), effects)
    traffic.on_chunk("a", SnapshotChunk(4, newest, 0, 6, b"ghi"), effects)
    (first,) = effects.store_chunk
    if fails:
        traffic.not_stored(effects)
    else:
        traffic.stored(first, effects)
    assert effects.store_chunk == [first, StoreChunk("a", newest, 0, 6, b"ghi")]
    effects.send.clear()
    traffic.stored(effects.store_chunk[1], effects)
    assert effects.send == [("a", SnapshotAck(70, 3))]
    assert len(effects.store_chunk) == 2


@pytest.mark.parametrize(("term", "offset"), [(3, 0), (4, 3)], ids=["deposed", "not the first"])
def test_a_stray_piece_does_not_take_the_place_of_one_that_waits(traffic, effects, term, offset):
    newer = SnapshotMeta(60, 1, MEMBERS)
    traffic.on_chunk("a", SnapshotChunk(4, META, 0, 6, b"abc"), effects)
    traffic.on_chunk("a", SnapshotChunk(4, newer, 0, 6, b"def"), effects)
    traffic.on_chunk("c", SnapshotChunk(term, META, offset, 6, b"xyz"), effects)
    traffic.stored(effects.store_chunk[0], effects)
    assert effects.store_chunk[1:] == [StoreChunk("a", newer, 0, 6, b"def")]
