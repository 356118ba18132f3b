"""The loss of a lock goes before whatever waits for its holder: events, the nodes of a listing.

Who works through those gives the loop no turn, and after a pause of this process would be ahead of
the timer by which it is noticed that the lease is over.
"""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from typing import Final

from coordsvc_client.interruption import Interruption
from coordsvc_client.link import Link
from coordsvc_client.standing import State
from coordsvc_client.wire import ops

TURNS_MAX: Final = 10
"""Of the loop, that a cancellation is given to reach a task: one for each task group on its way."""


class Precedence:
    """To be asked before each item that is handed out."""

    def __init__(self, link: Link, stopping: list[Interruption]) -> None:
        self.link = link
        self.stopping = stopping
        """The client's own list of holders that it is cancelling; their tasks hear of it later."""
        self._passed: Interruption | None = None
        """The latest of them that has had its turns: who cleans up for long holds nobody up."""

    def is_cancellation_due(self) -> bool:
        """Tell whether a lock's holder may be about to be cancelled."""
        is_on_its_way = bool(self.stopping) and self.stopping[-1] is not self._passed
        return is_on_its_way or self._are_locks_lost_unnoticed()

    def _are_locks_lost_unnoticed(self) -> bool:
        talk = self.link.conversation
        if talk.claims.is_empty() or talk.lease.holds(self.link.clock()):
            return False
        return talk.state is not State.LOST

    async def let_cancellation_pass(self) -> None:
        """Wait until every cancellation that is due would have reached this task."""
        while self.is_cancellation_due():
            self.link.conversation.update_state(self.link.clock())  # its timer may be late
            newest = self.stopping[-1] if self.stopping else None
            for _ in range(TURNS_MAX):
                await asyncio.sleep(0)
            self._passed = newest

    def due(self) -> Coroutine[object, object, None] | None:
        """For another thread: return what has to run on the loop first, if anything.

        It goes by the lease alone: the state may be LOST while the holders have yet to be told.
        """
        talk = self.link.conversation
        if talk.session == ops.NO_SESSION or talk.lease.holds(self.link.clock()):
            return None
        return self.let_cancellation_pass()
