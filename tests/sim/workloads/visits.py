"""Visits: parties of clients come, make ephemeral nodes, and close their sessions together."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from coordsvc.base.vocabulary import codes, ops
from tests.sim.client import SimClient
from tests.sim.history import History
from tests.sim.verdicts import WrongResult
from tests.sim.workloads.client import Answer, Client, Workload, create_args
from tests.sim.world import MS, SECOND, Micros

STAY: Final[Micros] = 300 * MS
PATIENCES: Final[tuple[Micros, ...]] = (20 * MS, 200 * MS, 3 * SECOND)
"""For how long a visitor waits for the answer to its close."""


class VisitsWorkload(Workload):
    """Who is told that its session is closed has left nothing; and nobody's nodes stay for good.

    What it asks behind its close is not done, and does not keep the close from being done.
    """

    def __init__(self, history: History, new_client: Callable[[str], SimClient]) -> None:
        super().__init__(history)
        self._asker.pause_max = SECOND
        self._new_client = new_client
        self._visitors = 0
        self._made: list[str] = []
        self.closed = 0
        """How many were told so."""

    def start(self, clients: Sequence[Client]) -> None:
        """See Workload."""
        self._invite(clients[0])

    def conclude(self, reader: Client) -> None:
        """See Workload."""
        for path in self._made:
            self._await_the_end_of(path, reader)

    def check(self) -> None:
        """Everything was judged while it happened."""

    def _invite(self, host: Client) -> None:
        for _ in range(host.chance.randint(2, 6)):
            self._visitors += 1
            visitor = self._new_client(f"visitor{self._visitors}")
            made: dict[str, int] = {}
            for number in range(visitor.chance.randint(0, 4)):
                path = f"/{visitor.name}-{number}"
                args = create_args(path, b"", kind=ops.EPHEMERAL)
                visitor.submit(ops.CREATE, args, partial(self._note, visitor, made, path))
            self._asker.begin()
            visitor.after(STAY, partial(self._close, visitor, made, host))
        self._asker.later(host, partial(self._invite, host))

    def _note(self, visitor: SimClient, made: dict[str, int], path: str, answer: Answer) -> None:
        if answer.code == codes.OK:
            made[path] = visitor.conversation.session
            self._made.append(path)

    def _close(self, visitor: SimClient, made: dict[str, int], host: Client) -> None:
        def closed(answer: Answer) -> None:
            if answer.code == codes.SUPERSEDED:
                raise WrongResult(f"the close of {visitor.name} was overtaken")
            if answer.code == codes.OK:
                self.closed += 1
                owned = [path for path in made if made[path] == visitor.conversation.session]
                for path in [*owned, late]:
                    self._asker.ask(host, ops.STAT, (path,), partial(_demand_none, path))

        def write() -> None:
            if visitor.conversation.session == session:  # else it would be done in a new one
                visitor.submit(ops.CREATE, create_args(late, b""), lambda _: None)

        def go() -> None:
            visitor.vanish()
            self._asker.end()

        late, session = f"/{visitor.name}-late", visitor.conversation.session
        visitor.submit(ops.CLOSE, (), closed)
        if visitor.chance.randrange(4) == 0:
            visitor.after(visitor.chance.randint(0, 20 * MS), write)
        visitor.after(visitor.chance.choice(PATIENCES), go)

    def _await_the_end_of(self, path: str, reader: Client) -> None:
        def again() -> None:
            self._asker.end()
            self._await_the_end_of(path, reader)

        def answered(answer: Answer) -> None:
            if answer.code == codes.OK:
                self._asker.begin()
                reader.after(SECOND, again)

        self._asker.ask_until_answered(reader, ops.STAT, (path,), answered)


def _demand_none(path: str, answer: Answer, _operation: object) -> None:
    if answer.code == codes.OK:
        raise WrongResult(f"{path} is there, although its session was closed")
