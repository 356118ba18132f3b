"""A member's health: the room left on its disk, and whether its state is that of the others.

Nothing here is replicated. A member that runs out of room says so to all others, and while one
has an alarm nobody takes what makes the state grow: a log that cannot be written stops more than
one member's clients. And each member tells the digest of its state to the leader, which compares
(comparing.py). A member that differs from a majority stops serving and applying, and asks for a
snapshot; its log, term and vote are sound and stay. Members also say which versions of the state
machine they have (upgrade.py), and how far they have applied (arrears.py).
"""

from __future__ import annotations

from typing import Final, Protocol

from coordsvc.base.ids import Index, Millis, NodeId, Term
from coordsvc.base.ports import Logger
from coordsvc.base.vocabulary import codes
from coordsvc.raft.node import RaftNode
from coordsvc.replica import messages
from coordsvc.replica.effects import Effects
from coordsvc.replica.health.arrears import Arrears
from coordsvc.replica.health.checkpoints import Checkpoints
from coordsvc.replica.health.comparing import Comparing
from coordsvc.replica.health.disk_room import DiskRoom
from coordsvc.replica.health.slow_log import (
    STUCK_MS,
    WAITS_MS,
    SlowLog,
    keeps_quorum_waiting,
    others_could_elect,
)
from coordsvc.replica.health.upgrade import Upgrade
from coordsvc.replica.ports import Stateful
from coordsvc.replica.sessions.desk import Desk
from coordsvc.replica.snapshots.traffic import SnapshotTraffic
from coordsvc.replica.snapshots.transfer import PATIENCE_MS
from coordsvc.replica.writes.writing import LogWrites
from coordsvc.state import versions

MEND_MS: Final = 2_000
"""How often to ask for what is to rebuild this state."""
DIFFERS: Final = "the state of this replica differs from the others': it is being rebuilt"
FAR_BEHIND: Final = "this replica has fallen too far behind: it is being sent a snapshot"
IN_ARREARS: Final = "this replica has much of the log still to apply: others have applied it"


class Host(Stateful, Protocol):
    """What the replica does when its own state turns out to be wrong."""

    @property
    def applied(self) -> Index:
        """The revision that the state has reached."""

    @property
    def leading(self) -> bool:
        """Whether this replica leads."""

    @property
    def writes(self) -> LogWrites:
        """What is on its way to the log."""

    def hand_over(self, now: Millis, to: NodeId | None = None) -> bool:
        """Hand leadership to another, or `to` that one; False if nobody can take it."""


class Health:
    """The health of one member, and what it knows of the others'."""

    def __init__(
        self,
        node: NodeId,
        host: Host,
        raft: RaftNode,
        desk: Desk,
        snapshots: SnapshotTraffic,
        *,
        reserve_bytes: int,
        log: Logger,
    ) -> None:
        self.room = DiskRoom(node, reserve_bytes)
        self.checkpoints = Checkpoints()
        ours = messages.Versions(versions.OLDEST, versions.NEWEST)
        self.upgrade = Upgrade(node, raft, ours, log=log)
        self.arrears = Arrears(node, raft)
        self.differs = False
        """Whether this state is known to be wrong."""
        self.divergences = 0
        """How often a majority has found it so. That it is, lasts only until it is rebuilt."""
        self.halted = False
        """Whether nothing may be applied: the state is wrong, or has made way for a snapshot's."""
        self.heirs_tried: dict[NodeId, int] = {}
        """How often leadership was handed to whom, since this member was halted."""
        self.refusal = ""
        """Why the state is not read and no client is taken in; always something while halted."""
        self.linked: set[NodeId] = set()
        """To whom a connection stands."""
        self.comparing = Comparing(
            host,
            raft,
            self.checkpoints,
            snapshots,
            linked=self.linked,
            outvoted=self._found_out,
            log=log,
        )
        self._host = host
        self._raft = raft
        self._desk = desk
        self._snapshots = snapshots
        self._log = log
        self._asked: tuple[NodeId, Index] | None = None
        self._mend_at: Millis = 0
        self._awaited: Index = 0
        self._awaited_until: Millis = 0
        self._slow_log = SlowLog(0)
        self._came_empty: dict[NodeId, Term] = {}
        """Who greeted without any entry, and in which term of ours."""

    def receive(
        self, peer: NodeId, message: messages.HealthMessage, now: Millis, effects: Effects
    ) -> None:
        """Take a message of another member."""
        match message:
            case messages.DiskAlarm():
                self.room.told(peer, full=message.full)
            case messages.DigestQuery():
                self._asked = peer, message.index
                self.checkpoints.want(message.index, self._host.machine)
                self._answer(peer, message.index, effects)
            case messages.DigestReply():
                self.comparing.on_reply(peer, message)
                self.compare(now, effects)
            case messages.Rebuild():
                self._on_rebuild(peer, message, now)
            case messages.RebuildRequest():
                self._on_rebuild_request(peer, message, now, effects)
            case messages.Versions():
                self.upgrade.told(peer, message)

    def applied_to_tell(self) -> Index:
        """Return how far this member has applied, for its greeting; 0 if that serves nobody."""
        return 0 if self.halted else self._host.applied

    # Room.

    def measured(self, free_bytes: int, effects: Effects) -> None:
        """So many bytes are left on this member's disk: tell the others if that is news."""
        if self.room.measured(free_bytes):
            full = self.room.alarm
            tell = self._log.warning if full else self._log.info
            tell("disk alarm" if full else "disk alarm over", free_bytes=free_bytes)
            # Not to the membership: a newcomer has none before it has room for a snapshot.
            effects.send += [(peer, messages.DiskAlarm(full)) for peer in sorted(self.linked)]

    def link_made(self, peer: NodeId, effects: Effects, *, is_empty: bool = False) -> None:
        """A connection stands: what the peer said on an older one is said again if it holds."""
        self.link_lost(peer)
        self.linked.add(peer)
        if is_empty:
            self._came_empty[peer] = self._raft.term
        effects.send.append((peer, self.upgrade.ours))
        self.comparing.link_made(peer, effects)
        if self.room.alarm:
            effects.send.append((peer, messages.DiskAlarm(True)))

    def link_lost(self, peer: NodeId) -> None:
        """Nobody is held up by a member that cannot say that it has room again."""
        self.room.told(peer, full=False)
        self.upgrade.link_lost(peer)
        self.arrears.link_lost(peer)
        self._snapshots.link_lost(peer)
        self.linked.discard(peer)
        self._came_empty.pop(peer, None)

    # Comparing.

    def tick(self, now: Millis, effects: Effects) -> None:
        """Look at the log; compare, or press for a rebuild."""
        if self._host.leading:
            self._look_at_log(now)
            if now >= self.comparing.look_at:
                self.compare(now, effects)
        if self._asked is not None:
            self._answer(*self._asked, effects)
        if self.halted and now >= self._mend_at:
            self._mend_at = now + MEND_MS
            self._mend(now, effects)
        if not self.halted and (now >= self._awaited_until or self._host.applied >= self._awaited):
            self.refusal = ""
            if self.arrears.ahead and self.arrears.look(self._host.applied, now):
                self._stand_aside(now)

    def _stand_aside(self, now: Millis) -> None:
        self._turn_away(IN_ARREARS)
        for heir in self.arrears.heirs() if self._host.leading else []:
            if self._host.hand_over(now, heir):
                self.arrears.handed_over_in = self._raft.term
                self._log.info("much is still to be applied: leadership is handed over", to=heir)
                return

    def compare(self, now: Millis, effects: Effects) -> None:
        """Go on comparing, if that is this member's business."""
        if self._host.leading and not self.differs:
            self.comparing.go_on(now, effects)

    def _look_at_log(self, now: Millis) -> None:
        raft, waits_ms = self._raft, self._host.writes.waits_ms(now)
        if waits_ms >= WAITS_MS and not others_could_elect(raft, self.linked):
            waits_ms = 0  # they may have been ahead; but as it is, reads at least are answered
        if self._slow_log.look(
            now,
            waits_ms=waits_ms,
            durable=raft.durable_index,
            commit=raft.commit,
            last=raft.last_index,
            is_in_the_way=waits_ms >= STUCK_MS and self._is_in_the_way(now),
        ):
            handed = self._host.hand_over(now)
            self._log.warning("the log is slow: leadership is handed over", handed=handed)

    def _is_in_the_way(self, now: Millis) -> bool:
        if self.room.refusal:  # a disk that is full can be read, but can note no vote
            return False
        waiting = self._snapshots.waiting_for_our_disk() - self._without_a_vote()
        return keeps_quorum_waiting(self._raft, self.linked, waiting, now)

    def _without_a_vote(self) -> set[NodeId]:
        """Return who is known to be empty, if such a one elects nobody (`raft/follower.py`).

        One that greeted in an earlier term may have been filled by another leader since.
        """
        raft = self._raft
        if len(raft.membership.voters) % 2 == 0:
            return set()
        return {
            peer
            for peer, view in raft.peers().items()
            if not view.match and self._came_empty.get(peer) == raft.term
        }

    def _answer(self, peer: NodeId, index: Index, effects: Effects) -> None:
        """Tell the digest that was asked for, once the state is so far. A wrong one has no say."""
        if self.differs or self._host.applied >= index:
            self._asked = None
            digest = 0 if self.differs else self.checkpoints.digest_at(index)
            effects.send.append((peer, messages.DigestReply(index, digest)))

    # Being the one that differs.

    def _on_rebuild(self, peer: NodeId, message: messages.Rebuild, now: Millis) -> None:
        digest = self.checkpoints.digest_at(message.index)
        if peer == self._raft.leader and digest not in {0, message.digest}:
            self._found_out(message.index, digest, message.digest, now)

    def _found_out(self, index: Index, digest: int, majority: int, now: Millis) -> None:
        if self.differs:
            return
        self._log.error(
            "the state of this replica differs: it stops serving until it is rebuilt",
            index=index, digest=digest, majority=majority,
        )  # fmt: skip
        self.divergences += 1
        self.condemn(now)

    def condemn(self, now: Millis) -> None:
        """Take the state for wrong, and ask for another until one has come."""
        self.differs = self.halted = True
        self._mend_at = now
        self.comparing.forget()
        self._snapshots.stop_all(now)
        self._turn_away()

    def _mend(self, now: Millis, effects: Effects) -> None:
        leader = self._raft.leader
        if self._host.leading:
            self._host.hand_over(now)  # without a state it could end no session
        # A snapshot of our own that is still being written must not come behind the right one.
        elif self.differs and leader is not None and not self._snapshots.compaction.running:
            effects.send.append((leader, messages.RebuildRequest(self._host.applied)))

    def _on_rebuild_request(
        self, peer: NodeId, message: messages.RebuildRequest, now: Millis, effects: Effects
    ) -> None:
        """Send the latest snapshot; if it is too old have one taken, for the next request.

        It need not reach the entries in memory, which under load none does: the peer has its log.
        """
        if self.differs or not self._host.leading:
            return
        compaction = self._snapshots.compaction
        if compaction.last >= message.applied and not compaction.lost:
            self._snapshots.send(peer, message.applied, now, effects)
        else:
            compaction.ask()

    # Being sent a snapshot.

    def await_snapshot(self, index: Index, now: Millis) -> None:
        """A piece of one has come: until all have, clients would wait here in vain."""
        if index > self._raft.commit:
            self._awaited, self._awaited_until = index, now + PATIENCE_MS
            self._turn_away()

    def halt(self) -> None:
        """Have nobody use the state any more: it is about to make way for a snapshot's."""
        self.halted = True
        self._turn_away()

    def _turn_away(self, why: str = FAR_BEHIND) -> None:
        self.refusal = DIFFERS if self.differs else why
        self._desk.send_away(codes.BEHIND, self.refusal)

    def rebuilt(self, index: Index) -> None:
        """The state was replaced by the leader's at `index`."""
        if self.differs:
            self._log.warning("the state of this replica is rebuilt", index=index)
        self.differs = self.halted = False
        self.refusal = ""
        self.heirs_tried.clear()
        self.checkpoints.clear()
        self.comparing.forget()
