"""When a read may be served: confirmed by the leader, and with the state far enough.

What is read is the conversation's business. Reads that arrive in one turn share one confirmation
(thesis 6.4: "amortize the cost"); while a round is on its way the next turn's reads get another.
Patient ones wait for whoever asks next, or for `tick`: thousands of idle sessions that prove their
leases cost a few rounds a second, not one each.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from coordsvc.base.ids import Index, Millis, SessionId
from coordsvc.base.vocabulary import ops
from coordsvc.replica.ports import Client
from coordsvc.replica.reads.behind import ReadsBehind, Waiting
from coordsvc.replica.sessions.liveness import STOOD_STILL_MS

ASK_AGAIN_MS: Final = 1_000  # a confirmation not answered for so long is asked for again
SLOW_ASK_AGAIN_MS: Final = 10_000  # the same once an answer that seemed lost was only late
READ_PATIENCE_MS: Final = 5_000  # a read waits so long for this replica to catch up
ANSWER_MS: Final = 200  # within which a leader that is well is heard and has answered a round


def is_served_at_once(consistency: int, min_revision: Index, applied: Index) -> bool:
    """Tell whether the state at `applied` will do for such a read, unless it is in doubt."""
    is_new = consistency == ops.SEQUENTIAL and min_revision <= applied
    return is_new or consistency == ops.STALE


class ReadQueue:
    """Reads that wait for the leader's confirmation, or for the state to catch up."""

    __slots__ = (
        "_asked", "_behind", "_gone", "_in_vain", "_is_slow", "_looked_at", "_new", "_overdue",
        "_patient", "_token", "_told", "_trust_until", "behind", "doubt_from", "is_urgent", "owed",
        "owed_from", "told_from",
    )  # fmt: skip

    def __init__(self, token: int = 0) -> None:
        """Start behind `token`, which must differ from that of every earlier life of this replica.

        The leader may still answer what was asked then, and that answer is too old for us.
        """
        self._token = token
        self._gone: dict[Client, None] = {}
        """Whose reads are to be dropped: all at once, for thousands may go in one turn."""
        self._new: list[Waiting] = []
        self._patient: list[Waiting] = []
        self._asked: dict[int, tuple[Millis, list[Waiting], list[SessionId]]] = {}
        """By token: since when its answer speaks, for which reads, and of whom it was told."""
        self._behind = ReadsBehind()
        self.behind = self._behind.by_revision
        """Empty if no read waits for the state."""
        self.doubt_from: Millis = -1
        """When the first round was asked for that no answer speaks of yet; -1: there is none."""
        self.told_from: Millis = -1
        """When it was first told of sessions without being asked, since the last round: the answer
        to the next one speaks of that too. -1: it was not."""
        self.owed: Index = 0
        """A confirmed read index that the state is not known to have reached; 0: there is none."""
        self.owed_from: Millis = 0
        self._told: list[SessionId] = []
        """Of whom the leader was told since the last round."""
        self._in_vain: dict[SessionId, None] = {}
        """Of whom it was told in what may be lost: the next round tells of them again."""
        self.is_urgent = False
        """Whether sessions cannot wait for the next round: one that told of them will not be
        answered, or they are about to lapse."""
        self._overdue = -1
        """The token of the last round that was given up because its answer took too long."""
        self._is_slow = False
        """Whether such an answer came after all, and no quick one since. Without more patience
        each round would be given up before its answer, and no read ever be served."""
        self._looked_at: Millis = 0
        self._trust_until: Millis = 0

    def add(self, client: Client, serial: int, read: object, *, patient: bool = False) -> None:
        """Queue a linearizable read; nobody waits for the answer to a `patient` one."""
        (self._patient if patient else self._new).append((client, serial, read))

    def add_behind(
        self, client: Client, serial: int, read: object, index: Index, give_up: Millis
    ) -> None:
        """Queue a read until the state reaches `index`, which it has not yet."""
        self._behind.add_one(index, give_up, (client, serial, read))

    @property
    def unasked(self) -> bool:
        """Whether reads wait for a round, or sessions that the leader is to hear of at once."""
        return bool(self._new) or self.is_urgent

    def are_ripe(self, applied: Index) -> bool:
        """Tell whether `serve` has anything to do."""
        return bool(self.behind) and self.behind[0][0] <= applied

    def ask(self, now: Millis, touched: Sequence[SessionId] = ()) -> tuple[int, list[SessionId]]:
        """Return the token of a new round for all reads that wait, and whom to tell the leader of.

        If none waits, the answer tells all the same that the leader has heard from here.
        """
        self._drop_gone()
        self.is_urgent = False
        self._token += 1
        since = now if self.told_from < 0 else self.told_from
        self.told_from = -1
        if self.doubt_from < 0:
            self.doubt_from = since
        reads = self._new + self._patient if self._patient else self._new
        telling = [*self._in_vain, *touched]
        self._asked[self._token] = (since, reads, self._told + telling)
        self._new, self._patient, self._told, self._in_vain = [], [], [], {}
        return self._token, [read[0].session for read in reads if read[0].session] + telling

    def told(self, now: Millis, touched: list[SessionId]) -> None:
        """Note that the leader was told of sessions beside commands, which nobody answers."""
        self._told += touched
        if self.told_from < 0:
            self.told_from = now

    def confirmed(
        self, token: int, index: Index, *, lapsed: list[SessionId], give_up: Millis
    ) -> list[Waiting]:
        """Take the leader's word for a round; return the reads to refuse: their session lapsed."""
        self._drop_gone()
        asked_at, reads, _ = self._asked.pop(token, (-1, [], []))
        if asked_at < 0:
            self._is_slow |= token <= self._overdue
        elif asked_at >= self._looked_at - ASK_AGAIN_MS // 2:
            self._is_slow = False
        if asked_at >= self.doubt_from:
            unanswered = next(iter(self._asked.values()), None)
            self.doubt_from = self.told_from if unanswered is None else unanswered[0]
        refused: list[Waiting] = []
        if lapsed:
            over = frozenset(lapsed)
            refused = [read for read in reads if read[0].session in over]
            reads = [read for read in reads if read[0].session not in over]
        if reads:
            self._behind.add(index, give_up, reads)
        return refused

    def tick(self, now: Millis) -> list[Waiting]:
        """Have a round for the patient, and another for those whose answer seems to be lost.

        Returns, and forgets, the reads whose revision did not come in time.
        """
        self._drop_gone()
        self._new += self._patient
        self._patient = []
        self.ask_again(asked_before=now - (SLOW_ASK_AGAIN_MS if self._is_slow else ASK_AGAIN_MS))
        return self._behind.give_up(now)

    def ask_again(self, *, asked_before: Millis | None = None) -> None:
        """The leader changed or is out of reach: rounds without an answer are void.

        With `asked_before`, only those that are older: an answer can be lost without a sign.
        """
        if asked_before is None:
            self.is_urgent |= self.doubt_from >= 0
            self._is_slow, self._overdue = False, -1
            self._in_vain.update(dict.fromkeys(self._told))
            self._told = []
        for token, (asked_at, reads, told) in list(self._asked.items()):
            if asked_before is None or asked_at < asked_before:
                self._new += reads
                self._in_vain.update(dict.fromkeys(told))
                del self._asked[token]
                if asked_before is not None:
                    self._overdue = token

    def unheard_ms(self, now: Millis, touched: dict[SessionId, None], applied: Index) -> Millis:
        """Return for how long the leader may not have heard from here; `touched` are to be told.

        Or for how long what it has decided has not arrived, if that is longer: a follower whose
        disk hangs gets heartbeats and answers, and no more entries.

        Who has just stood still asks first. Silence counts half until that can be answered: it was
        not listened to, but sessions of which the leader heard nothing for so long may be over.
        """
        if now > self._looked_at + STOOD_STILL_MS:
            self._trust_until = now + ANSWER_MS
        self._looked_at = now
        if self.doubt_from < 0:
            self.doubt_from = now if touched and self.told_from < 0 else self.told_from
        unheard_ms = now - self.doubt_from if self.doubt_from >= 0 else 0
        if applied >= self.owed:
            self.owed = 0
        else:
            unheard_ms = max(unheard_ms, now - self.owed_from)
        return unheard_ms if self._trust_until <= now else unheard_ms // 2

    def serve(self, applied: Index) -> None:
        """Serve what the state is new enough for; what is beyond a turn's share stays ripe."""
        if self.behind and self.behind[0][0] <= applied:
            if self._gone:
                self._drop_gone()
            self._behind.serve(applied)

    def forget(self, client: Client) -> None:
        """The client is gone; nobody wants its answers. While many wait it may get some."""
        self._gone[client] = None

    def _drop_gone(self) -> None:
        if not self._gone:
            return
        gone, self._gone = self._gone, {}
        self._new = [read for read in self._new if read[0] not in gone]
        self._patient = [read for read in self._patient if read[0] not in gone]
        for token, (asked_at, reads, told) in self._asked.items():
            self._asked[token] = (asked_at, [read for read in reads if read[0] not in gone], told)
        self._behind.forget(gone)
