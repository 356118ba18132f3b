"""Snapshots between a replica and its store, on a simulated disk."""

import random

import msgpack
import pytest

from coordsvc.base import limits
from coordsvc.base.errors import CorruptData, DiskFull
from coordsvc.base.vocabulary import codes, ops
from coordsvc.raft.messages import Membership, SnapshotMeta
from coordsvc.replica.codec import (
    command_prefix,
    internal_command,
    meta_fields,
    meta_from,
    names_in,
)
from coordsvc.replica.effects import ReadSnapshot, StoreChunk
from coordsvc.replica.snapshots.vault import SnapshotGoneError, Vault
from coordsvc.state.machine import StateMachine
from coordsvc.storage.snapshots import SnapshotReader, SnapshotStore
from tests.sim.disk import SimFiles


@pytest.fixture(autouse=True)
def small_pieces(monkeypatch):
    monkeypatch.setattr(limits, "SNAPSHOT_CHUNK_BYTES", 50)


@pytest.fixture
def files():
    return SimFiles(random.Random(1))


def vault_on(files, cluster=""):
    return Vault(SnapshotStore.open(files), cluster)


def state(revision):
    machine = StateMachine()
    for index in range(1, revision + 1):
        command = internal_command(ops.OPEN_SESSION, index, b"secret12", 1_000, "n" * 40, "")
        machine.apply(index, 5, command)
    return machine


def meta_of(machine):
    return SnapshotMeta(machine.revision, 3, Membership(("a", "b")), 5, members_index=1)


def take(vault, machine):
    writer = vault.begin(meta_of(machine))
    capture = machine.capture()
    while (chunk := capture.next_chunk()) is not None:
        writer.write(chunk)
    writer.commit()


def send(vault, receiver, wanted=0):
    offset, found = 0, None
    while found is None:
        meta, total, data = vault.read(ReadSnapshot("b", wanted, offset))
        found = receiver.store(StoreChunk("a", meta_from(meta_fields(meta)), offset, total, data))
        offset += len(data)
    in_file, machine = receiver.load(found)
    assert in_file == meta, "the file says more than the sender"
    return machine


def test_a_new_folder_holds_none(files):
    vault = vault_on(files)
    assert vault.latest() is None
    for ask in (vault.open_latest, lambda: vault.read(ReadSnapshot("b", 0, 0))):
        with pytest.raises(SnapshotGoneError):
            ask()


def test_what_was_written_is_restored(files):
    machine = state(6)
    take(vault_on(files), machine)
    files.crash()
    vault = vault_on(files)
    meta, restored = vault.latest()
    assert meta == meta_of(machine)
    assert (restored.revision, restored.digest) == (6, machine.digest)
    file, reader = vault.open_latest()
    assert (file.index, reader.size) == (6, file.size)
    reader.close()


def test_a_snapshot_arrives_in_pieces(files):
    vault, machine = vault_on(files), state(6)
    take(vault, machine)
    theirs = SimFiles(random.Random(2))
    restored = send(vault, vault_on(theirs))
    assert restored.digest == machine.digest
    theirs.crash()
    assert vault_on(theirs).latest()[0] == meta_of(machine), "it was durable"


@pytest.mark.slow
def test_a_session_with_more_remembered_answers_than_a_chunk_holds_is_kept_and_sent(
    files, monkeypatch
):
    """Its answers are one row of the image, and how long they are is the client's choice."""
    monkeypatch.setattr(limits, "SNAPSHOT_CHUNK_BYTES", limits.MIB)
    machine = state(1)
    prefix, path = command_prefix(1), "/" + "x" * 4_000
    create, delete = (
        [ops.CREATE, path, b"", 0, False, False, 0, []],
        [ops.DELETE, path, -1, False, []],
    )
    for serial in range(1, 11):
        request = [ops.TXN, serial, 1, [], [create, delete] * 500, []]
        assert machine.apply(serial + 1, 5, prefix + msgpack.packb(request)).code == codes.OK
    vault = vault_on(files)
    take(vault, machine)
    for restored in (
        vault_on(files).latest()[1],
        send(vault, vault_on(SimFiles(random.Random(2)))),
    ):
        replies = restored.sessions.by_id[1].replies
        assert replies.kept[-1][:3] == (10, codes.OK, 11)
        assert len(replies.kept) == 10


def test_a_piece_of_another_snapshot_is_not_to_be_had(files):
    vault = vault_on(files)
    take(vault, state(4))
    for _ in range(2):
        with pytest.raises(SnapshotGoneError):
            vault.read(ReadSnapshot("b", 3, 0))
        vault.read(ReadSnapshot("b", 0, 0))


def test_pieces_that_do_not_join_are_refused(files):
    vault = vault_on(files)
    meta = meta_of(state(1))
    for _ in range(2):
        with pytest.raises(CorruptData, match="a piece at 10 does not join"):
            vault.store(StoreChunk("a", meta, 10, 100, b"x"))
        vault.store(StoreChunk("a", meta, 0, 100, b"x"))


def test_a_damaged_snapshot_is_refused_and_leaves_nothing(files):
    vault = vault_on(files)
    take(vault, state(4))
    meta, total, data = vault.read(ReadSnapshot("b", 0, 0))
    theirs = SimFiles(random.Random(2))
    receiver = vault_on(theirs)
    bad = bytes([data[0] ^ 1]) + data[1:]
    with pytest.raises(CorruptData):
        receiver.store(StoreChunk("a", meta, 0, total, bad))
        for offset in range(len(data), total, 50):
            piece = vault.read(ReadSnapshot("b", 0, offset))[2]
            receiver.store(StoreChunk("a", meta, offset, total, piece))
    assert send(vault, receiver).revision == 4, "starting over works"


def read_all(vault, file):
    offset = 0
    for _ in range(0, file.size + limits.SNAPSHOT_CHUNK_BYTES, limits.SNAPSHOT_CHUNK_BYTES):
        wanted = ReadSnapshot("b", file.index if offset else 0, offset)
        offset += len(vault.read(wanted)[2])


def test_what_was_damaged_on_the_disk_is_found_before_it_is_sent(files):
    vault = vault_on(files)
    take(vault, state(2))
    file, reader = vault.open_latest()
    reader.close()
    for offset in range(file.size):
        files.flip_bit(file.name, offset)
        with pytest.raises(CorruptData, match=f"{file.name}: damaged"):
            read_all(vault, file)
        with pytest.raises(SnapshotGoneError):
            vault.read(ReadSnapshot("b", file.index, 0))
        files.flip_bit(file.name, offset)


def test_what_was_cut_short_on_the_disk_is_found_before_the_end(files):
    vault = vault_on(files)
    take(vault, state(2))
    file, reader = vault.open_latest()
    reader.close()
    files.open(file.name).truncate(file.size // 2)
    with pytest.raises(CorruptData, match="ends too early"):
        read_all(vault, file)


def test_a_transfer_that_goes_on_where_another_ended_is_read_too(files):
    vault = vault_on(files)
    take(vault, state(4))
    meta, total, data = vault.read(ReadSnapshot("b", 0, 0))
    for offset in range(2 * len(data), total, len(data)):
        assert vault.read(ReadSnapshot("b", meta.index, offset))[2]


def test_a_transfer_that_is_resumed_begins_with_a_small_piece_and_stays_open(files):
    vault = vault_on(files)
    take(vault, state(4))
    meta, total, data = vault.read(ReadSnapshot("b", 0, 0))
    assert vault.read(ReadSnapshot("b", meta.index, 0), total) == (meta, total, data)
    assert vault.read(ReadSnapshot("b", meta.index, len(data)))[2]


def test_a_new_transfer_takes_the_place_of_an_unfinished_one(files):
    vault = vault_on(files)
    take(vault, state(4))
    theirs = SimFiles(random.Random(2))
    receiver = vault_on(theirs)
    meta, total, data = vault.read(ReadSnapshot("b", 0, 0))
    assert receiver.store(StoreChunk("a", meta, 0, total, data)) is None
    assert send(vault, receiver).revision == 4
    receiver.store(StoreChunk("a", meta, 0, total, data))
    receiver.abandon()
    receiver.abandon()
    assert [name for name in theirs.names() if name.endswith(".tmp")] == []


def test_newer_snapshots_do_not_take_away_what_a_slow_peer_is_being_sent(files):
    vault = vault_on(files)
    take(vault, state(3))
    meta, total, data = vault.read(ReadSnapshot("b", 0, 0))
    for revision in (4, 5, 6):
        take(vault, state(revision))
    while len(data) < total:
        again, _, piece = vault.read(ReadSnapshot("b", meta.index, len(data)))
        assert again == meta
        data += piece
    other = vault_on(SimFiles(random.Random(2)))
    found = other.store(StoreChunk("a", meta, 0, total, data))
    assert found is not None
    assert other.load(found)[1].revision == 3
    with pytest.raises(SnapshotGoneError):
        vault.read(ReadSnapshot("b", meta.index, 0))
    assert vault.read(ReadSnapshot("b", 0, 0))[0].index == 6


def test_a_transfer_that_was_given_up_does_not_hold_the_room_of_its_snapshot(files, monkeypatch):
    closed = []
    monkeypatch.setattr(SnapshotReader, "close", lambda reader: closed.append(reader.size))
    vault = vault_on(files)
    take(vault, state(3))
    for peer in "bc":
        meta, _, data = vault.read(ReadSnapshot(peer, 0, 0))
    for revision in (4, 5, 6):
        take(vault, state(revision))
    assert closed == [], "they may be slow"
    vault.keep_sending(["b"])
    assert len(closed) == 1
    assert vault.read(ReadSnapshot("b", meta.index, len(data)))[0] == meta
    with pytest.raises(SnapshotGoneError):
        vault.read(ReadSnapshot("c", meta.index, len(data)))


def test_the_names_of_the_cluster_go_with_its_snapshots(files):
    vault = vault_on(files, "now")
    vault.formerly = ("before",)
    take(vault, state(3))
    again = vault_on(files, "now")
    assert again.formerly == ("before",), "also after a restart"
    joining = vault_on(SimFiles(random.Random(2)), "now")
    send(again, joining)
    assert joining.formerly == ("before",), "a member that joins learns of them"
    assert vault_on(files, "another").formerly == (), "they are no other cluster's"


def test_a_snapshot_of_the_first_version_has_no_names(files):
    vault = vault_on(files, "now")
    machine = state(1)
    vault.begin(meta_of(machine), version=1).commit()
    assert names_in(SnapshotStore.open(files).latest().extra) == ()
    vault.begin(meta_of(state(2)), version=2).commit()
    assert names_in(SnapshotStore.open(files).latest().extra) == ("now",)


def test_a_snapshot_received_for_which_room_runs_out_takes_none(files):
    """It is begun anew later; until then the room is the log's."""
    sender = vault_on(SimFiles(random.Random(2)))
    take(sender, state(10))
    receiver = vault_on(files)
    files.capacity = 120
    with pytest.raises(DiskFull):
        send(sender, receiver)
    assert files.names() == []
    files.capacity = 10**6
    assert send(sender, receiver).revision == 10


@pytest.mark.parametrize("is_next_received", [False, True])
def test_a_draft_that_cannot_even_be_removed_is_closed_once_and_goes_later(files, is_next_received):
    sender, vault = vault_on(SimFiles(random.Random(2))), vault_on(files)
    take(sender, state(4))
    files.copies_left = 2
    with pytest.raises(DiskFull):
        send(sender, vault)
    assert len(files.names()) == 1
    files.copies_left = None
    if is_next_received:
        take(sender, state(5))
        send(sender, vault)
    else:
        take(vault, state(5))
    assert [name.endswith(".snap") for name in files.names()] == [True]


def test_pieces_may_differ_in_length_but_the_first_is_short(files):
    vault, receiver = vault_on(files), vault_on(SimFiles(random.Random(2)))
    take(vault, state(6))
    for offset, chunks in ((0, 999), (50, 2), (150, 1), (200, 999)):
        meta, total, data = vault.read(ReadSnapshot("b", 6 if offset else 0, offset), chunks)
        found = receiver.store(StoreChunk("a", meta, offset, total, data))
    assert receiver.load(found)[1].revision == 6


@pytest.mark.parametrize(("own", "drafts"), [(3, 1), (4, 1), (5, 0)])
def test_half_a_snapshot_goes_once_the_replica_is_beyond_it(files, own, drafts):
    sender, vault = vault_on(SimFiles(random.Random(2))), vault_on(files)
    take(sender, state(4))
    meta, total, data = sender.read(ReadSnapshot("b", 0, 0))
    vault.store(StoreChunk("a", meta, 0, total, data))
    take(vault, state(own))
    assert sum(name.endswith(".tmp") for name in files.names()) == drafts
