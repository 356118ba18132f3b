"""Why links to other members were refused: told once, and not at any rate that a caller likes."""

from __future__ import annotations

from typing import Final

from coordsvc.base.ids import Millis, NodeId
from coordsvc.base.ports import Logger

REFUSALS_MAX: Final = 64
"""Reasons that are remembered, of which a caller can make up any number. So many are told at
once."""
REFUSAL_MS: Final = 1_000
"""Beyond that one is told in this time."""
REASON_CHARS_MAX: Final = 1_000
"""A reason may quote what a stranger has sent."""


class Refusals:
    """The reasons that were told."""

    def __init__(self) -> None:
        self._told: dict[str, NodeId | None] = {}
        """Why others were turned away, and who if they have said it."""
        self._spent_until: dict[bool, Millis] = {}
        """By whether they have a name: strangers use up no lines about members."""

    def tell(self, log: Logger, peer: NodeId | None, reason: str, now: Millis) -> None:
        """Log it, unless it is known or there were too many."""
        reason = reason[:REASON_CHARS_MAX]
        if reason not in self._told:
            until = max(self._spent_until.get(peer is None, now), now) + REFUSAL_MS
            if until > now + REFUSALS_MAX * REFUSAL_MS:
                return
            self._spent_until[peer is None] = until
            log.warning("link refused", peer=peer, reason=reason)
        self._told[reason] = peer
        if len(self._told) > REFUSALS_MAX:
            del self._told[next(iter(self._told))]

    def forget(self, peer: NodeId) -> None:
        """Forget why it was refused, or somebody without a name: it would be news again."""
        self._told = {why: who for why, who in self._told.items() if who not in {None, peer}}
