"""Everything a replica does about snapshots: when to take one, sending, taking one in."""

from __future__ import annotations

from typing import Final

from coordsvc.base import limits
from coordsvc.base.ids import Index, Millis, NodeId
from coordsvc.raft.messages import SnapshotMeta
from coordsvc.raft.node import RaftNode
from coordsvc.replica.effects import Effects, ReadSnapshot, StoreChunk, TakeSnapshot
from coordsvc.replica.messages import SnapshotAck, SnapshotChunk
from coordsvc.replica.snapshots.compaction import Compaction
from coordsvc.replica.snapshots.transfer import PATIENCE_MS, Receiver, Sender
from coordsvc.state.machine import StateMachine

TRIM_EVERY: Final = 512
"""Entries. Forgotten a few at a time, they leave free what the next ones take while it is in the
processor's cache; but each time what stays is moved in memory."""
RELIEF_MS: Final[Millis] = 10_000
"""Where room is short, so often at most a snapshot is taken to make some."""


class SnapshotTraffic:
    """One replica's snapshots, its own and others'. What is to be done goes into `effects`."""

    __slots__ = (
        "_early", "_fed", "_keeps_more", "_nodes_held", "_nodes_taken", "_raft", "_receiver",
        "_relief_at", "_sender", "_short_of_room", "_unvouched", "_waiting", "compaction", "held",
        "look_at",
    )  # fmt: skip

    def __init__(self, raft: RaftNode, compaction: Compaction) -> None:
        self._raft = raft
        self._sender = Sender()
        self._waiting: dict[NodeId, None] = {}
        """Followers that need a newer snapshot than there is."""
        self._unvouched: dict[NodeId, tuple[SnapshotChunk, Millis]] = {}
        """First pieces that wait for a comparison (comparing.py), and since when."""
        self._nodes_held = 0
        """The most nodes that the latest snapshot and the log behind it were seen to hold."""
        self._nodes_taken = 0
        """The same of the one that is being written."""
        self._relief_at: Millis = 0
        self._short_of_room = False
        self._keeps_more = False
        """Whether log was kept for a follower that the latest snapshot would have let go."""
        self._fed: dict[NodeId, None] = {}
        """Followers that were sent a snapshot, and have not yet been found to have caught up."""
        self._receiver = Receiver()
        self._early: tuple[NodeId, SnapshotChunk] | None = None
        """A first piece that came while another snapshot's was being stored."""
        self.compaction = compaction
        self.look_at: Index = 0
        """The revision at which the log may be too long, if much is written."""
        self.held = False
        """Members differ and nobody knows who is right: send nothing that could spread a wrong
        state. Transfers stall, and are begun again some time later."""

    # Its own.

    def resume(self, effects: Effects) -> None:
        """Drop the log behind the snapshot of a start: the last process may not have got to it."""
        through = self.compaction.last - self.compaction.entries_kept
        if through > 0:
            effects.drop_log_before = through + 1

    def shorten(
        self, machine: StateMachine, now: Millis, short_of_room: bool, effects: Effects
    ) -> bool:
        """Forget entries that nobody needs, and start a snapshot if one is due; tell whether."""
        applied, full_at = machine.revision, self.compaction.full_at
        self.trim(applied)
        self.look_at = applied + TRIM_EVERY
        if applied < full_at < self.look_at:
            self.look_at = full_at
        nodes = len(machine.tree)
        self._nodes_held = max(self._nodes_held, nodes)
        self._short_of_room = short_of_room
        if short_of_room:
            self._sender.forget_all()  # their files would stay open past the snapshot for relief
            if (nodes < self._nodes_held or self._keeps_more) and now >= self._relief_at:
                self._relief_at = now + RELIEF_MS
                self.compaction.ask()  # what was deleted, or kept, takes room until then
            nodes = self.compaction.last_bytes = 0  # the log does not grow with the tree
        if not self.compaction.is_due(applied, now, nodes):
            return False
        self.take(machine, effects)
        return True

    def take(self, machine: StateMachine, effects: Effects) -> None:
        """Start a snapshot of the state as it is now."""
        self.compaction.started()
        self._nodes_taken = len(machine.tree)
        meta = self._raft.snapshot_meta(machine.revision)
        effects.take_snapshot = TakeSnapshot(meta, machine.capture())

    def taken(self, meta: SnapshotMeta, now: Millis, effects: Effects) -> None:
        """The snapshot is durable: forget the log behind it, but for followers a little late."""
        void = self.compaction.taken(meta.index)
        # Where room is short nothing grows, so that a follower catches up by a snapshot.
        through = void if self._short_of_room else self._needed(void, meta.index, now)
        self._keeps_more = through < void
        self._nodes_held = self._nodes_taken
        self.look_at = 0
        if meta.index > self._raft.snapshot.index:  # else a newer one was installed meanwhile
            self._raft.compact(meta, through)
            # By the term of its last entry a start tells whether what follows on disk counts.
            effects.drop_log_before = max(effects.drop_log_before, min(through + 1, meta.index))
        waiting, self._waiting = self._waiting, {}
        for peer in waiting:
            self.send_to(peer, now, effects)

    def _needed(self, through: Index, snapshot: Index, now: Millis) -> Index:
        """Return up to where the log may go: not past a snapshot that is on its way.

        Or under load whoever is sent one would need a newer one when it has arrived, and so on
        for ever. Nor past a follower that catches up among the entries kept, however long they are;
        or from a snapshot, however many were written while that was on its way.
        """
        places = list(self._sender.in_use().values())
        kept_from = snapshot - self.compaction.entries_kept
        followers = self._raft.followers_at(heard_since=now - PATIENCE_MS)
        reached = range(self._raft.first_index - 1, kept_from)
        self._fed = {peer: None for peer in self._fed if followers.get(peer, -1) in reached}
        places += [at for peer, at in followers.items() if at >= kept_from or peer in self._fed]
        for at in places:
            if 0 < at < through and self._raft.bytes_behind(at) <= limits.LOG_BYTES_HELD_MAX:
                through = at
        return through

    def trim(self, applied: Index) -> None:
        """Forget entries in memory that are applied here and known everywhere."""
        kept = self.compaction.entries_kept
        self._raft.trim(applied, entries=kept, size=limits.LOG_BYTES_KEPT_BEHIND)

    # Sending.

    def sent_to(self) -> list[NodeId]:
        """Return the followers that are being sent a snapshot, or may come back for the rest."""
        return list(self._sender.in_use())

    def waiting_for_our_disk(self) -> set[NodeId]:
        """Return who is owed a snapshot, and has stored all that could be read of it, if any."""
        return {*self._waiting, *self._sender.active()} - self._sender.owing

    def link_lost(self, peer: NodeId) -> None:
        """Expect no acknowledgement of what was on its way."""
        self._sender.owing.discard(peer)

    def is_owed_one(self, peer: NodeId) -> bool:
        """Tell whether a follower is being sent a snapshot, or waits for one to be taken."""
        return peer in self._waiting or peer in self._sender.active()

    def send_to(self, peer: NodeId, now: Millis, effects: Effects) -> None:
        """A follower needs a snapshot; begin, unless one is on its way.

        If the newest is damaged, or ends before the entries in memory begin, another is taken
        first.
        """
        at_least = self._raft.first_index - 1
        if self.compaction.lost or self._raft.snapshot.index < at_least:
            self._sender.forget(peer)  # it is no newer, and may be the damaged one
            self._waiting[peer] = None
            self.compaction.ask()
        else:
            self.send(peer, at_least, now, effects)

    def send(self, peer: NodeId, at_least: Index, now: Millis, effects: Effects) -> None:
        """Begin to send the newest snapshot, wherever it ends, unless one is on its way.

        One that a lost link has interrupted comes first, if it reaches `at_least`.
        """
        if self._sender.resume(peer, at_least, now):
            # From the start: the follower says how much it has, which after a restart is nothing.
            effects.read_snapshot.append(ReadSnapshot(peer, self._sender.index_of(peer), 0))
        elif self._sender.start(peer, now):
            effects.read_snapshot.append(ReadSnapshot(peer, 0, 0))

    def piece(
        self,
        read: ReadSnapshot,
        meta: SnapshotMeta,
        *,
        total: int,
        data: bytes,
        now: Millis,
        effects: Effects,
    ) -> None:
        """A piece was read; send it, if it is still wanted. The first one waits for `release`."""
        if not self._sender.piece(read.peer, meta.index, total, now):
            return
        chunk = SnapshotChunk(self._raft.term, meta, read.offset, total, data)
        if read.index == 0:
            self._unvouched[read.peer] = chunk, now
        elif not self.held:
            effects.send.append((read.peer, chunk))

    @property
    def unvouched_index(self) -> Index:
        """The index of the newest snapshot that waits for `release`; 0: none does."""
        return max((chunk.meta.index for chunk, _ in self._unvouched.values()), default=0)

    def release(self, read_by: Millis, now: Millis, effects: Effects) -> list[NodeId]:
        """Send the first pieces that were read by that time; return to whom."""
        peers = [peer for peer, (_, since) in self._unvouched.items() if since <= read_by]
        for peer in peers:
            chunk, _ = self._unvouched.pop(peer)
            self._sender.piece(peer, chunk.meta.index, chunk.total, now)  # its patience begins now
            effects.send.append((peer, chunk))
        return peers

    def on_ack(self, peer: NodeId, message: SnapshotAck, now: Millis, effects: Effects) -> None:
        """The follower has so much of it: go on, or be done."""
        if self._sender.finished(peer, message.index, message.offset):
            self._fed[peer] = None
            self._raft.snapshot_sent(peer, message.index, ok=True, now=now)
            return
        if self.held:
            return
        offset = self._sender.acknowledged(peer, message.index, message.offset, now)
        if offset is not None:
            effects.read_snapshot.append(ReadSnapshot(peer, message.index, offset))

    def stop_sending(self, peer: NodeId, now: Millis) -> None:
        """Give a transfer up; Raft asks again if it is still needed."""
        self.interrupt(peer, now)
        self._sender.forget(peer)

    def interrupt(self, peer: NodeId, now: Millis) -> None:
        """What was on its way is lost; if Raft asks again soon, the same snapshot is sent.

        Under load the latest would be another each time, and none would ever arrive.
        """
        self._waiting.pop(peer, None)
        self._unvouched.pop(peer, None)
        index = self._sender.interrupt(peer, now)
        if index is not None:
            self._raft.snapshot_sent(peer, index, ok=False, now=now)

    def stop_all(self, now: Millis) -> None:
        """Give up every transfer: this state is wrong."""
        for peer in (*self._waiting, *self._sender.in_use()):
            self.stop_sending(peer, now)

    def damaged(self, peer: NodeId, now: Millis) -> None:
        """What was to be sent turned out to be damaged: have another taken if it is the latest.

        The follower would refuse it, ask again, and be sent the same, for as long as it is that.
        """
        if self._sender.index_of(peer) in {0, self.compaction.last}:
            self.compaction.lost = True
        self.stop_sending(peer, now)

    def stop_stalled(self, now: Millis) -> None:
        """Give up transfers whose follower has been silent for too long.

        A snapshot that others wait for is asked for again, should it have failed.
        """
        if self._waiting:
            self.compaction.ask()
        if self._sender.is_idle():  # nearly always, twenty times a second
            return
        self._sender.expire(now)
        for peer in self._sender.stalled(now):
            if self._raft.is_taking(peer, now):  # over a slow link one piece takes longer
                self._sender.bear_with(peer, now)
            else:
                self.stop_sending(peer, now)

    def follow(self) -> None:
        """Another replica leads: sending is its business."""
        self._waiting.clear()
        self._fed.clear()
        self._unvouched.clear()
        self._sender.forget_all()
        for peer in self._sender.active():
            self._sender.stop(peer)

    # Taking one in.

    def on_chunk(self, peer: NodeId, message: SnapshotChunk, effects: Effects) -> None:
        """A piece has come: store it if it is the next one, else say how far we are.

        One that begins another snapshot waits for the disk: its sender does not repeat it.
        """
        if self._receiver.is_storing_another(peer, message.meta):
            if message.offset == 0 and message.term >= self._raft.term:  # not a deposed leader's
                self._early = peer, message
        elif self._receiver.wants(peer, message.meta, message.offset):
            effects.store_chunk.append(
                StoreChunk(peer, message.meta, message.offset, message.total, message.data)
            )
        elif held := self._receiver.held(peer, message.meta):
            effects.send.append((peer, SnapshotAck(message.meta.index, held)))

    def stored(self, store: StoreChunk, effects: Effects) -> None:
        """A piece is written; ask for the next one."""
        offset = self._receiver.stored(len(store.data))
        effects.send.append((store.peer, SnapshotAck(store.meta.index, offset)))
        self._take_early(effects)

    def not_stored(self, effects: Effects) -> None:
        """Writing, verifying or loading failed: nothing of that snapshot is here any more."""
        self._receiver.failed()
        self._take_early(effects)

    def _take_early(self, effects: Effects) -> None:
        if self._early is not None:
            (peer, message), self._early = self._early, None
            self.on_chunk(peer, message, effects)
