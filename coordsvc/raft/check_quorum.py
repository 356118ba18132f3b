"""Whether a quorum still answers its leader, who steps down if none does (thesis 6.2)."""

from __future__ import annotations

from coordsvc.base.ids import Millis, NodeId
from coordsvc.raft.core import Core
from coordsvc.raft.progress import Progress
from coordsvc.raft.quorum import Verdict


class CheckQuorum:
    """A leader's look at when its followers were heard."""

    __slots__ = ("_busy_ms", "_core", "_sign_ms")

    def __init__(self, core: Core) -> None:
        self._core = core
        self._sign_ms: Millis = 0
        """The last sign of a quorum, when that was looked at last."""
        self._busy_ms: Millis = 0
        """For how long since then this node was too busy to listen."""

    def owed_from(self, asked_ms: Millis) -> Millis:
        """Return since when the answers of a quorum have been due; -1 if they have come.

        It counts from `asked_ms`, when the last answers were asked for: they may have been long on
        their way, and say nothing of that time.
        """
        core = self._core
        due = asked_ms + core.settings.heartbeat_ms
        if due >= core.now or core.members.quorum.verdict({core.me: True}) is Verdict.WON:
            return -1
        return due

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
