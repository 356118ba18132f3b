"""The way of a round of reads: from the queue to the leader's quorum, and back to who asked.

`queue.py` has the reads that wait, `confirming.py` what a leader was asked (thesis 6.4).
"""

from __future__ import annotations

from coordsvc.base.ids import Index, Millis, NodeId
from coordsvc.base.vocabulary import codes
from coordsvc.replica.applying import Applying
from coordsvc.replica.effects import Effects
from coordsvc.replica.messages import ReadIndexReply, ReadIndexRequest
from coordsvc.replica.reads.confirming import Confirmations, Confirmed
from coordsvc.replica.reads.queue import READ_PATIENCE_MS, ReadQueue
from coordsvc.replica.sessions.desk import TOUCH_MS, Desk


class Rounds:
    """One replica's rounds, whether it leads or follows. What is to be sent goes into `effects`."""

    __slots__ = ("_applying", "_confirmations", "_desk", "_node", "_reads", "_touch_at")

    def __init__(
        self,
        node: NodeId,
        reads: ReadQueue,
        confirmations: Confirmations,
        desk: Desk,
        applying: Applying,
    ) -> None:
        self._node = node
        self._reads = reads
        self._confirmations = confirmations
        self._desk = desk
        self._applying = applying
        self._touch_at: Millis = 0

    def begin(self, leader: NodeId, now: Millis, effects: Effects) -> None:
        """Have the reads that wait confirmed: here, or by the leader."""
        if leader == self._node:
            token, _ = self._reads.ask(now)
            if confirmed := self._confirmations.ask_for_us(leader, token, now):
                self._answer(confirmed, now, effects)
        else:
            token, told = self._reads.ask(now, self._desk.take_touched())
            effects.send.append((leader, ReadIndexRequest(token, list(dict.fromkeys(told)))))

    def keep_in_touch(self, leader: NodeId, now: Millis, effects: Effects) -> None:
        """As a follower, begin one now and then without a read: it tells of sessions that live."""
        if now >= self._touch_at and (self._desk.touched or self._reads.doubt_from >= 0):
            self._touch_at = now + TOUCH_MS
            self.begin(leader, now, effects)

    def on_request(
        self, peer: NodeId, request: ReadIndexRequest, now: Millis, effects: Effects
    ) -> None:
        """As the leader, take up a follower's round."""
        if confirmed := self._confirmations.ask_for(peer, request, now):
            self._answer(confirmed, now, effects)

    def confirmed(self, token: int, index: Index, now: Millis, effects: Effects) -> None:
        """A quorum has confirmed the round that Raft knows by `token`, at this read index."""
        self._answer(self._confirmations.confirmed(token, index), now, effects)

    def failed(self, token: int) -> None:
        """No quorum will confirm it; whoever asked asks the next leader."""
        self._confirmations.failed(token)

    def _answer(self, confirmed: Confirmed, now: Millis, effects: Effects) -> None:
        asker, reply = confirmed
        if asker == self._node:
            self.on_reply(reply, now)
        else:
            effects.send.append(confirmed)

    def on_reply(self, reply: ReadIndexReply, now: Millis) -> None:
        """A round of ours is confirmed; sessions that lapsed must not take it as a lease."""
        self._applying.due = 0
        if not self._reads.owed:
            self._reads.owed, self._reads.owed_from = reply.index, now
        for client, serial, _read in self._reads.confirmed(
            reply.token, reply.index, lapsed=reply.lapsed, give_up=now + READ_PATIENCE_MS
        ):
            client.read_refused(serial, codes.OVERLOADED, "the session was not heard from in time")
