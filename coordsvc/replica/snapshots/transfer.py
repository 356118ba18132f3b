"""Sending a snapshot to a follower, piece by piece, and taking one in.

One piece is under way at a time and each is acknowledged when written, so a slow follower costs
the leader one piece of memory; an interrupted transfer goes on where the follower stands.
"""

from __future__ import annotations

from dataclasses import dataclass

from coordsvc.base.ids import Index, Millis, NodeId
from coordsvc.raft.messages import SnapshotMeta

PATIENCE_MS = 10_000  # without a sign from the follower the transfer is given up


@dataclass(slots=True)
class _Sending:
    index: Index
    total: int
    last_sign: Millis
    answered: bool = False
    """Whether a piece was acknowledged over the present link."""
    offset: int = 0
    """How much the last acknowledgement said to be there."""
    kept_until: Millis = -1
    """So long it may be resumed after a lost link."""


class Sender:
    """The leader's side: which follower is being sent what."""

    __slots__ = ("_kept", "_to", "owing")

    def __init__(self) -> None:
        self._to: dict[NodeId, _Sending] = {}
        self._kept: dict[NodeId, _Sending] = {}
        """Transfers whose link was lost. A follower's part is of no use with another snapshot."""
        self.owing: set[NodeId] = set()
        """Who has not acknowledged the last piece it was sent, also of a transfer given up."""

    def start(self, peer: NodeId, now: Millis) -> bool:
        """Begin a transfer; False if one to this follower is under way."""
        if peer in self._to:
            return False
        self._to[peer] = _Sending(0, -1, now)
        return True

    def resume(self, peer: NodeId, at_least: Index, now: Millis) -> bool:
        """Take up an interrupted transfer; False if none is kept, or its snapshot is too old."""
        sending = self._kept.pop(peer, None)
        if sending is None or sending.index < at_least:
            return False
        sending.last_sign = now
        self._to[peer] = sending
        return True

    def piece(self, peer: NodeId, index: Index, total: int, now: Millis) -> bool:
        """A piece of the snapshot at `index` was read; tell whether it should still be sent."""
        sending = self._to.get(peer)
        if sending is None or sending.index not in {0, index}:
            return False
        sending.index, sending.total, sending.last_sign = index, total, now
        self.owing.add(peer)
        return True

    def acknowledged(self, peer: NodeId, index: Index, offset: int, now: Millis) -> int | None:
        """Return from where to read the next piece; None if there is none.

        Call `finished` first: it tells a completed transfer from a stray acknowledgement.
        """
        sending = self._to.get(peer)
        if sending is None or sending.index != index:
            return None
        if sending.answered and offset == sending.offset:
            return None  # a piece sent twice is acknowledged twice, and so would all that follow be
        sending.last_sign, sending.answered, sending.offset = now, True, offset
        return offset

    def finished(self, peer: NodeId, index: Index, offset: int) -> bool:
        """Tell whether this acknowledgement completes the transfer; if so it is over."""
        self.owing.discard(peer)
        sending = self._to.get(peer)
        if sending is None or sending.index != index or offset < sending.total:
            return False
        del self._to[peer]
        return True

    def index_of(self, peer: NodeId) -> Index:
        """Return the index of the snapshot that is on its way to `peer`; 0: none is."""
        sending = self._to.get(peer)
        return 0 if sending is None else sending.index

    def stop(self, peer: NodeId) -> Index | None:
        """End a transfer early; return the index of its snapshot if there was one."""
        sending = self._to.pop(peer, None)
        return None if sending is None else sending.index

    def interrupt(self, peer: NodeId, now: Millis) -> Index | None:
        """As `stop`, but keep it for a while if the follower has a part."""
        sending = self._to.pop(peer, None)
        if sending is None:
            return None
        if sending.answered:  # a link that comes and goes without a word buys no time
            sending.answered, sending.kept_until = False, now + PATIENCE_MS
        if now <= sending.kept_until:
            self._kept[peer] = sending
        return sending.index

    def forget(self, peer: NodeId) -> None:
        """Keep no interrupted transfer for this follower."""
        self._kept.pop(peer, None)

    def forget_all(self) -> None:
        """Keep no interrupted transfer."""
        self._kept.clear()

    def expire(self, now: Millis) -> None:
        """Forget interrupted transfers that were not resumed in time."""
        self._kept = {peer: each for peer, each in self._kept.items() if now <= each.kept_until}

    def is_idle(self) -> bool:
        """Tell whether no transfer is under way or kept."""
        return not (self._to or self._kept)

    def in_use(self) -> dict[NodeId, Index]:
        """Return the snapshot of each transfer that is under way or may be resumed."""
        return {peer: each.index for peer, each in (*self._to.items(), *self._kept.items())}

    def stalled(self, now: Millis) -> list[NodeId]:
        """Return the followers from which no sign came for too long."""
        return [peer for peer, sending in self._to.items() if now - sending.last_sign > PATIENCE_MS]

    def bear_with(self, peer: NodeId, now: Millis) -> None:
        """Give a follower that is being sent a snapshot its time anew."""
        self._to[peer].last_sign = now

    def active(self) -> list[NodeId]:
        """Return the followers that are being sent a snapshot."""
        return list(self._to)


class Receiver:
    """The follower's side: how much of which snapshot is here."""

    __slots__ = ("_busy", "_index", "_offset", "_sender")

    def __init__(self) -> None:
        self._index: Index = 0
        self._offset = 0
        self._busy = False
        self._sender: NodeId | None = None

    def wants(self, sender: NodeId, meta: SnapshotMeta, offset: int) -> bool:
        """Tell whether this is the piece that comes next; it counts as being stored from now on."""
        if self._busy:
            return False
        if offset == 0 and not self.held(sender, meta):
            self._index, self._offset, self._sender = meta.index, 0, sender
        if (sender, meta.index, offset) != (self._sender, self._index, self._offset):
            return False
        self._busy = True
        return True

    def is_storing_another(self, sender: NodeId, meta: SnapshotMeta) -> bool:
        """Tell whether a piece of another file is being written, or that file loaded."""
        return self._busy and (sender, meta.index) != (self._sender, self._index)

    def held(self, sender: NodeId, meta: SnapshotMeta) -> int:
        """Return how much of this sender's snapshot is already here: it may go on from there."""
        if self._busy or (sender, meta.index) != (self._sender, self._index):
            return 0
        return self._offset

    def stored(self, size: int) -> int:
        """The piece is written; return how much of the file is here."""
        self._busy = False
        self._offset += size
        return self._offset

    def failed(self) -> None:
        """Writing or verifying failed; start from nothing."""
        self._busy = False
        self._index = self._offset = 0
