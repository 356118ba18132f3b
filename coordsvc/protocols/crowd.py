"""Long answers that many clients ask for at once are made a share in each turn.

When a fleet starts, or what it watches has changed, thousands ask for the same listing or the same
large value, each in a few bytes. To answer them all in one go would keep a leader from its
heartbeats for seconds.
"""

from __future__ import annotations

from collections import OrderedDict, deque
from collections.abc import Callable, Collection
from typing import Final, Protocol

from coordsvc.base import limits
from coordsvc.base.ids import Millis

FEW: Final = 32
"""An answer that looks at no more nodes, claims or sessions does not wait for long ones."""
LOOK_BYTES: Final = 16
"""To look at one of them takes as long as to pack so many bytes."""
_ANSWER_BYTES: Final = 256
"""What it weighs to take up an answer at all, also one that nobody waits for any more."""
VOUCH_MS: Final = 50
"""A session's timeout may be a second, and what has gone of it is not there for a stall."""
VOUCH_MS_MAX: Final = 250
VOUCHED_PER_MS: Final = 40
"""A longer queue is looked at less often: each in it takes up to 2 µs."""


class Asker(Protocol):
    """A conversation that may have to wait."""

    @property
    def clogged(self) -> bool:
        """Whether so much has come behind what waits that no more is read."""

    def vouch(self) -> None:
        """Count the client as heard from."""


class Vouching:
    """Keeps the sessions of those alive who wait in one queue and are not read meanwhile."""

    __slots__ = ("_due_at",)

    def __init__(self) -> None:
        self._due_at: Millis = 0

    def see_to(self, waiting: Collection[Asker], now: Millis) -> None:
        """Look at all of them now and then: in each turn, that would cost more than the answers."""
        if now >= self._due_at:
            self._due_at = now + min(max(VOUCH_MS, len(waiting) // VOUCHED_PER_MS), VOUCH_MS_MAX)
            for talk in waiting:
                _vouch_if_unread(talk)


def _vouch_if_unread(talk: Asker) -> None:
    if talk.clogged:
        talk.vouch()


class Crowd:
    """What is left of this turn's share, and who waits for the next. Connections take turns."""

    __slots__ = ("_ahead", "_share", "_vouching", "lent", "room", "waiting")

    def __init__(self, share: int = limits.LONG_ANSWER_BYTES_PER_TURN_MAX) -> None:
        self._share = share
        self.room = share
        """Bytes; who answers takes from it. While any wait there is none, so nobody passes them."""
        self.lent = 0
        """How much of that is not of the share; only within `let_pass`."""
        self.waiting: OrderedDict[Asker, deque[Callable[[], None]]] = OrderedDict()
        self._ahead: OrderedDict[Asker, None] = OrderedDict()
        """Those of them who need not wait for a whole round of the others."""
        self._vouching = Vouching()

    def wait(self, talk: Asker, answer: Callable[[], None]) -> None:
        """Have `answer` called when there is room, behind what waits of the same connection."""
        self.waiting.setdefault(talk, deque()).append(answer)

    def put_ahead(self, talk: Asker) -> None:
        """Have one who waits go on before the others, with its like: they have a share more."""
        self._ahead[talk] = None

    def leave(self, talk: Asker) -> None:
        """Forget what waits of a connection that is gone."""
        self.waiting.pop(talk, None)
        self._ahead.pop(talk, None)

    def let_pass(self, room: int, go_on: Callable[[], None]) -> None:
        """Call `go_on` with `room` at least; what it takes is taken from the share.

        For who has had its wait in another queue: it could be sent to and fro for ever.
        """
        self.lent = max(room - self.room, 0)
        self.room += self.lent
        go_on()
        self.room -= self.lent
        self.lent = 0

    def go_on(self, now: Millis) -> None:
        """Begin the next share; for the runtime to call once in a turn, if there is no room."""
        self._vouching.see_to(self.waiting, now)
        if self._ahead:
            self._let_ahead()
        self.room, waiting = self._share, self.waiting
        while waiting and self.room > 0:
            _vouch_if_unread(next(iter(waiting)))  # it may go from queue to queue between two looks
            talk, answers = waiting.popitem(last=False)
            answer = answers.popleft()
            if answers:
                waiting[talk] = answers
            else:
                self._ahead.pop(talk, None)
            answer()
            self.room -= _ANSWER_BYTES

    def _let_ahead(self) -> None:
        self.room = self._share
        while self._ahead and self.room > 0:
            talk = self._ahead.popitem(last=False)[0]
            _vouch_if_unread(talk)
            for answer in self.waiting.pop(talk):
                answer()
                self.room -= _ANSWER_BYTES
