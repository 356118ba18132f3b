"""Whether a quorum still answers its leader, who steps down if none does (thesis 6.2)."""

from __future__ import annotations

from typing import Final

from coordsvc.base.ids import Millis, NodeId
from coordsvc.raft.core import NEVER, Core
from coordsvc.raft.progress import Progress

LATE_PERCENT: Final = 60
"""Less than all, as rounds wait behind large appends. Enough for clients to be sent away in time:
that is after a third of their timeout by this count, and a heartbeat takes a third at most."""


class CheckQuorum:
    """A leader's look at when its followers were heard."""

    __slots__ = ("_busy_ms", "_core", "_sign_ms")

    def __init__(self, core: Core) -> None:
        self._core = core
        self._sign_ms: Millis = 0
        """The last sign of a quorum, when that was looked at last."""
        self._busy_ms: Millis = 0
        """For how long since then this node was too busy to listen."""

    def owed_from(self, followers: dict[NodeId, Progress], asked_ms: Millis) -> Millis:
        """Return since when the answers of a quorum have been due; -1 if they have come.

        `asked_ms` is when the last round was sent that it has answered. Answers that keep coming
        may be long on their way, and say nothing of the time since: a share of that counts too.
        """
        core = self._core
        now, pause_ms = core.now, core.settings.heartbeat_ms
        heard = {peer: progress.heard_ms for peer, progress in followers.items()}
        heard[core.me] = NEVER
        heard_ms = core.members.quorum.reached(heard)
        if heard_ms == NEVER:  # this node is a quorum
            return -1
        unproved_ms = (now - asked_ms - pause_ms) * LATE_PERCENT // 100
        due = min(heard_ms + pause_ms, now - unproved_ms)
        return due if due < now else -1

    def is_lost(self, followers: dict[NodeId, Progress], due: Millis) -> bool:
        """Tell whether no quorum was there for an election timeout, were it with part of a message.

        This was to be looked at when it was `due`. Who is woken late was busy: that time does not
        count, as nobody was asked in it, and answers still wait to be read.
        """
        core = self._core
        signs = {peer: max(p.heard_ms, p.part_ms) for peer, p in followers.items()}
        signs[core.me] = core.now
        heard = core.members.quorum.reached(signs)
        if heard != self._sign_ms:
            self._sign_ms, self._busy_ms = heard, 0
        is_lost = heard + self._busy_ms + core.settings.election_ms <= due
        self._busy_ms += core.now - due
        return is_lost
