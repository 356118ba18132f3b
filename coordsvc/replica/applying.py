"""What is decided: applied in its order, and told to everyone concerned."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, TypeAlias

from coordsvc.base.errors import VersionUnknown
from coordsvc.base.ids import Index, Millis
from coordsvc.raft.messages import COMMAND, NOOP, RAFTS_OWN
from coordsvc.raft.node import RaftNode
from coordsvc.replica.health.checkpoints import Checkpoints
from coordsvc.replica.sessions.desk import Desk
from coordsvc.replica.telling import Telling
from coordsvc.state.machine import StateMachine
from coordsvc.state.results import Applied

Apply: TypeAlias = Callable[[Index, Millis, bytes], Applied]
Skip: TypeAlias = Callable[[Index, Millis], None]

APPLIED_PER_TURN_MAX: Final = 128  # answers go out and requests come in between
PUT_OFF_MAX: Final = 4_096
"""Entries that gather where nobody looks; whoever comes waits for them. Housekeeping is nearly
always sooner, and at another time on each follower, so that not all of them are busy."""
CHANGES_PER_TURN_MAX: Final = 1_000
"""Nodes changed by entries that change several, and other `Tree.effort`: whoever has more to do
goes on in the next turn.

The sessions of one machine end together, and each may have thousands of ephemerals or claims,
or be watched by thousands.
"""


class Applying:
    """Brings a state machine up to what is decided."""

    __slots__ = ("_checkpoints", "_raft", "_telling", "due", "seen_by")

    def __init__(self, raft: RaftNode, telling: Telling, checkpoints: Checkpoints) -> None:
        self._raft = raft
        self._telling = telling
        self._checkpoints = checkpoints
        self.due: Index = 0
        """The commit index at which to begin to apply: later where nobody looks."""
        self.seen_by: Callable[[StateMachine], tuple[Apply, Skip]] | None = None
        """Return what to call in place of the machine's own: how a test sees every entry."""

    def put_off(self, applied: Index, commit: Index, desk: Desk, *, reads_wait: bool) -> None:
        """Let a follower's entries gather, if there is nobody who could see the difference.

        One by one they cost it several times what they cost together. Whoever comes, and
        housekeeping, set `due` back to 0.
        """
        seen = desk.connected or desk.administered or reads_wait or applied < commit
        self.due = 0 if seen else applied + PUT_OFF_MAX

    def apply(self, machine: StateMachine, commit: Index, now: Millis) -> None:
        """Apply the entries up to `commit`, but no more than fit a turn; tell each outcome.

        Raises:
            VersionUnknown: an entry is of a kind that this program has not.

        """
        seen = self.seen_by(machine) if self.seen_by else None
        telling = self._telling
        index = machine.revision
        last = min(commit, index + APPLIED_PER_TURN_MAX)
        room, tree = CHANGES_PER_TURN_MAX, machine.tree
        tree.effort = 0
        while index < last:
            checkpoint = self._checkpoints.next_after(index)
            stop = min(last, checkpoint)
            for _term, kind, stamp_ms, data in self._raft.entries(index + 1, stop):
                index += 1
                if kind == COMMAND:
                    if seen is None:  # compiled, it is called directly only so
                        applied = machine.apply(index, stamp_ms, data)
                    else:
                        applied = seen[0](index, stamp_ms, data)
                    telling.tell(applied, now)
                    events = applied.events
                    if tree.effort or (events and events[0] is not events[-1]):  # rarely; no call
                        room -= max(len(events), tree.effort)
                        tree.effort = 0
                        if room < 0:
                            last = stop = index
                            break
                elif kind in RAFTS_OWN:
                    (machine.skip if seen is None else seen[1])(index, stamp_ms)
                    if kind != NOOP:
                        telling.tell_of_members()
                else:
                    raise VersionUnknown(
                        f"entry {index} is of kind {kind}, which this program has not:"
                        " start the version of coordsvc that the other members run"
                    )
            if stop == checkpoint:
                self._checkpoints.add(stop, machine.digest)
