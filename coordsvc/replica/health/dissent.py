"""Who has told of another state than this member's, with no majority to say who is right."""

from __future__ import annotations

from collections.abc import Container
from typing import Final

from coordsvc.base.ids import Index, Millis, NodeId
from coordsvc.replica.health.checkpoints import Comparison

DISSENT_MS: Final = 300_000
"""So long a contradiction counts without being repeated: a restart or a partition takes nothing
back, but a machine that is gone for good must not keep the others from catching up."""


class Dissent:
    """Contradictions that stand."""

    __slots__ = ("by",)

    def __init__(self) -> None:
        self.by: dict[NodeId, tuple[Index, Millis]] = {}
        """At which index each differed, and when it last said so."""

    def take(self, comparison: Comparison, own: int, now: Millis, *, upheld: bool) -> None:
        """Learn from a comparison; `upheld`: a majority has our digest, which is `own`.

        To agree at an earlier index settles nothing.
        """
        for peer, digest in comparison.digests.items():
            if digest != own:
                self.by[peer] = self.by.get(peer, (comparison.index, now))[0], now
        for peer, (index, _) in list(self.by.items()):
            if index <= comparison.index and (upheld or comparison.digests.get(peer) == own):
                del self.by[peer]

    def expire(self, members: Container[NodeId], now: Millis) -> None:
        """Forget who is no member any more, or has long been silent."""
        for peer, (_, said_at) in list(self.by.items()):
            if peer not in members or now >= said_at + DISSENT_MS:
                del self.by[peer]
