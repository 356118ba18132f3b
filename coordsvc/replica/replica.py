"""Replica: inputs in, effects out. The one place where Raft, state, watches and clients meet.

Here are the inputs: from clients, from peers, from the runtime. What a replica is made of, and the
turn that follows them, are in `turning.py`.
"""

from __future__ import annotations

from coordsvc.base.ids import Index, Millis, NodeId, Serial, SessionId
from coordsvc.base.values import Value
from coordsvc.base.vocabulary import codes, ops
from coordsvc.raft.messages import MOST_OFTEN, AppendRequest, Heartbeat, Message, SnapshotMeta
from coordsvc.replica import messages
from coordsvc.replica.codec import internal_command
from coordsvc.replica.effects import LogReset, ReadSnapshot, Restored, StoreChunk
from coordsvc.replica.health.health import IN_ARREARS
from coordsvc.replica.members.changes import MembersChange
from coordsvc.replica.members.gate import Greeting
from coordsvc.replica.members.members import MembersAnswer
from coordsvc.replica.messages import PeerMessage
from coordsvc.replica.ports import Client
from coordsvc.replica.reads.queue import READ_PATIENCE_MS, is_served_at_once
from coordsvc.replica.sessions.desk import NO_ROOM, Answer
from coordsvc.replica.sessions.liveness import STOOD_STILL_MS
from coordsvc.replica.turning import Turning
from coordsvc.state.sessions import ZOOKEEPER_CLIENT


class Replica(Turning):
    """One member of the cluster: what comes in is noted here, and done in the next turn."""

    # ------------------------------------------------------------------ inputs from clients

    def connect(self, client: Client) -> None:
        """Take in a client; it hears from now on who leads. What was put off is applied next."""
        self.desk.connected[client] = None
        self._applying.due = 0

    def enter(self, client: Client, op: int, *arguments: Value) -> None:
        """Have `client` open or take over a session as `op` says; it is welcomed or rejected."""
        tag = self._chance.randrange(1, 1 << 62)
        self.desk.open(client, tag, internal_command(op, tag, *arguments))

    def attach(self, client: Client, session: SessionId, password: bytes) -> None:
        """Attach a native `client` to its session; call when a linearizable read is confirmed."""
        known = self.machine.sessions.by_id.get(session)
        if known is None or known.ending is not None or known.client_name == ZOOKEEPER_CLIENT:
            client.rejected(codes.SESSION_EXPIRED, "there is no such session any more")
        elif known.password != password:
            client.rejected(codes.BAD_PASSWORD, "that is not the session's password")
        else:
            self.desk.attach(client, session)
            self.touch(session, self.now)
            client.welcomed(session, password, known.timeout_ms)

    def disconnect(self, client: Client) -> None:
        """The client's connection is gone. Its session lives on until it lapses."""
        self.desk.leave(client)
        self.watches.remove_listener(client)
        self.reads.forget(client)

    def touch_at_once(self, session: SessionId, now: Millis) -> None:
        """As `touch`, for a session that would lapse while a follower gathers more to tell of."""
        self.touch(session, now)
        if self.raft.leader != self.node:
            self.reads.is_urgent = True

    def touch_by_greeting(self, session: SessionId, password: bytes | None, now: Millis) -> None:
        """Take a greeting for a sign of life as it comes: it may wait behind thousands."""
        known = self.machine.sessions.by_id.get(session)
        if known is not None and known.password == password:
            self.touch(session, now)

    def touch_turned_away(self, session: SessionId, password: bytes | None, now: Millis) -> None:
        """As `touch_by_greeting`, while arrears are made up: other refusals may last for ever."""
        if self.health.refusal == IN_ARREARS and not self.health.arrears.is_stalled:
            self.touch_by_greeting(session, password, now)

    def submit(self, client: Client, serial: Serial, command: bytes) -> None:
        """Propose a mutation of an attached client, or forward it to the leader.

        The client is answered through `decided` when it is applied here, or `refused` at once.
        """
        if self.closes.waiting:
            self.closes.pass_on(client.session, self.now)
            if self.desk.attached.get(client.session) is not client:  # there was no room for it
                return
            if serial in client.pending:  # of that close: its conversation could not know
                client.refused(serial, codes.MALFORMED, "that serial is in use")
                return
        if not self.desk.submit(client, serial, command):
            # Refusing one and taking the next would change their order; a client that comes
            # back sends all of them again.
            client.rejected(codes.OVERLOADED, NO_ROOM)

    def submit_close(self, client: Client, serial: Serial, command: bytes) -> None:
        """As `submit`, for the close of the client's session: that may wait behind others."""
        if not self.closes.hold_back(
            client, serial, command, self.machine.sessions, now=self.now, is_stopping=self.stopping
        ):
            self.submit(client, serial, command)

    def administer(self, op: int, arguments: list[Value], answer: Answer) -> None:
        """Carry out an operator's command; `answer` is called when it is applied here."""
        tag = self._chance.randrange(1, 1 << 62)
        command = internal_command(op, tag, *arguments)
        self._applying.due = 0
        self.desk.administer(tag, command, answer, once=op == ops.BREAK)

    def change_members(self, change: MembersChange, answer: MembersAnswer) -> None:
        """Have the membership changed, through the leader; `answer` is called within seconds."""
        self.members.change(change, answer, self.now)

    def read(
        self,
        client: Client,
        serial: Serial,
        read: object,
        *,
        consistency: int,
        min_revision: Index,
        now: Millis,
        patient: bool = False,
    ) -> None:
        """Have `client.serve(read)` called when its consistency allows it, soon if `patient`."""
        if self.health.refusal:
            client.read_refused(serial, codes.BEHIND, self.health.refusal)
        elif consistency == ops.LINEARIZABLE:
            self.reads.add(client, serial, read, patient=patient)
        elif is_served_at_once(consistency, min_revision, self.applied):
            client.serve(read)
        else:
            self._applying.due = 0
            self.reads.add_behind(client, serial, read, min_revision, now + READ_PATIENCE_MS)

    # ------------------------------------------------------------------ inputs from peers

    def receive(self, peer: NodeId, message: PeerMessage, now: Millis) -> None:
        """Take a message of another replica."""
        self.now = now
        if isinstance(message, MOST_OFTEN):
            if isinstance(message, AppendRequest) and message.packed:
                self.encoder.remember(message.entries, message.packed)
            self.raft.step(peer, message, now)
            if type(message) is Heartbeat:  # reads wait for the answer
                self._effects.send += self.raft.take_replies()
                if self.members.gate.dismissal is not None:
                    self.members.gate.led_by(peer, message.term)
            return
        match message:
            case messages.Forward():
                self._on_forward(peer, message, now)
            case messages.ReadIndexRequest():
                if self.leading:
                    self._rounds.on_request(peer, message, now, self._effects)
            case messages.ReadIndexReply():
                self._rounds.on_reply(message, now)
            case messages.SnapshotChunk() | messages.SnapshotAck():
                self._on_transfer(peer, message, now)
            case _ if isinstance(message, messages.HealthMessage):
                self.health.receive(peer, message, now, self._effects)
            case _ if isinstance(message, messages.MembersMessage):
                self.members.receive(peer, message, now, self._effects)
            case _:
                self._on_raft(peer, message, now)

    def _on_raft(self, peer: NodeId, message: Message, now: Millis) -> None:
        if now > self._housekeeping_at + STOOD_STILL_MS:  # it comes before the next turn
            self.raft.stood_still(now)
        self.raft.step(peer, message, now)

    def _on_forward(self, peer: NodeId, message: messages.Forward, now: Millis) -> None:
        self._follow_leadership(now)
        if not self.leading or message.term != self.raft.term:
            return  # the sender learns of the new leader and sends everything again, in order
        for session in message.touched:
            self.liveness.heard(session, now)
        if message.commands:
            self._proposals.queue(message.commands)
            self.raft.hasten(peer, now)

    def link_made(self, peer: NodeId, now: Millis, greeting: Greeting | None = None) -> None:
        """A connection to `peer` stands."""
        self.members.link_made(peer, greeting)
        if greeting is not None:
            self.raft.told_sticky(peer, greeting.sticky_ms)
            self.cluster_time.told(now, greeting.time_ms, self.machine.time_ms)
        self.snapshots.interrupt(peer, now)  # what was on its way on an older link is lost
        is_empty = greeting is not None and greeting.is_empty
        self.health.link_made(peer, self._effects, is_empty=is_empty)
        if greeting is not None:
            self.health.arrears.greeted(peer, greeting.applied)
        self.raft.link_made(peer, now)
        if self.leading:
            self._due.tell_time()
        if peer == self.desk.served[0]:  # it may be doubted just now, and go on
            self._submit_again()

    def link_lost(self, peer: NodeId, now: Millis) -> None:
        """The connection to `peer` is gone, with whatever was on its way."""
        if peer == self.raft.leader:
            self.reads.ask_again()
        self.snapshots.interrupt(peer, now)
        self.health.link_lost(peer)
        self.members.link_lost(peer)
        self.raft.link_lost(peer, now)

    def _submit_again(self) -> None:
        self.desk.resubmit()
        self.reads.ask_again()

    # ------------------------------------------------------------------ inputs from the runtime

    def persisted(self, now: Millis) -> bool:
        """The oldest unfinished Write is on disk; tell whether that calls for a turn."""
        if self.writes.persisted(self.raft, self._effects, now):
            return True
        is_due = self.raft.commit > self.decided or bool(self.desk.outgoing)  # `are_ripe` takes it
        return is_due or self._proposals.are_ripe()

    def wake(self, now: Millis) -> None:
        """The deadline came."""
        if now > self._housekeeping_at + STOOD_STILL_MS:  # it comes before the next turn
            self.raft.stood_still(now)
        self.raft.wake(now)

    def measured(self, free_bytes: int) -> None:
        """So much is left on the disk; to be told about once a second."""
        self.health.measured(free_bytes, self._effects)

    # ------------------------------------------------------------------ snapshots

    def _on_transfer(
        self, peer: NodeId, message: messages.SnapshotChunk | messages.SnapshotAck, now: Millis
    ) -> None:
        if isinstance(message, messages.SnapshotAck):
            self.snapshots.on_ack(peer, message, now, self._effects)
        else:
            self.health.await_snapshot(message.meta.index, now)
            self.snapshots.on_chunk(peer, message, self._effects)

    def snapshot_taken(self, meta: SnapshotMeta, size: int) -> None:
        """The snapshot asked for is durable, with `size` bytes: the log before it may go."""
        self.snapshots.compaction.last_bytes = size
        self.snapshots.taken(meta, self.now, self._effects)

    def snapshot_piece(
        self, read: ReadSnapshot, meta: SnapshotMeta, *, total: int, data: bytes, now: Millis
    ) -> None:
        """A piece of the snapshot file at `meta` was read for a follower."""
        self.snapshots.piece(read, meta, total=total, data=data, now=now, effects=self._effects)
        self.health.compare(now, self._effects)

    def chunk_stored(self, store: StoreChunk) -> None:
        """A piece of a snapshot being received is written, and nothing is to be loaded."""
        self.snapshots.stored(store, self._effects)

    def chunk_failed(self, store: StoreChunk) -> None:
        """A piece could not be stored, or the whole not be loaded: the leader starts over."""
        self.snapshots.not_stored(self._effects)
        self._log.warning("snapshot refused", peer=store.peer, index=store.meta.index)
        if self.health.halted:
            self.health.condemn(self.now)

    def make_way(self, index: Index) -> bool:
        """Give the state up for a snapshot that is on disk now; False if that is of no use."""
        if index < self.applied or (index == self.applied and not self.health.differs):
            return False
        self.health.halt()  # clients that come back ask for the answers and events they missed
        self.snapshots.compaction.overtake()
        self.machine = self.machine.stand_in()
        return True

    def snapshot_installed(self, store: StoreChunk, found: Restored, now: Millis) -> None:
        """Go on from the snapshot for which way was made."""
        meta, self.machine = found
        if self.leading:  # it was elected while the snapshot was on its way
            self._due.go_on_with(self.machine, now)
        self.health.rebuilt(meta.index)
        self.decided = max(self.decided, meta.index)
        self.snapshots.compaction.installed(meta.index)
        self.desk.give_up(list(self.desk.administered))  # a copy would deny what is done in there
        self._submit_again()
        if self.raft.restored(meta, now):
            self._effects.writes.append(LogReset(meta.index))
        self.snapshots.stored(store, self._effects)
