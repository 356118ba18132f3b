"""Which of two replicas knows better who the members are.

Mostly the one whose membership stands later in the log. But the last membership of a log may
never be committed, and then stands at an index that the true log has yet to reach. So where one may
be lost, logs are compared as in an election (thesis 3.6.1): who leads the latest term knows best.

That holds within one history. Empty nodes that were started without --join make another, with
terms of their own; it has no data folder in common with the first.
"""

from __future__ import annotations

from dataclasses import dataclass

from coordsvc.base.ids import Index, Term


@dataclass(frozen=True, slots=True)
class Knowledge:
    """How far one replica knows the membership."""

    index: Index = 0
    """Of its latest membership."""
    committed: Index = 0
    """Of the latest that it knows to be committed."""
    last_term: Term = 0
    """Of the last entry of its log."""
    folders: tuple[int, ...] = ()
    """The numbers of the data folders that its latest membership notes. Of an older program none
    is known, and the index alone counts."""

    def supersedes(self, other: Knowledge) -> bool:
        """Tell whether this is to be believed, and not `other`. Of two, one does at most."""
        return self._outlives(other) or (self.index > other.index and not other._outlives(self))

    def may_dismiss(self, greeted: Knowledge) -> bool:
        """Tell whether a peer that was `greeted` so can weigh a dismissal, which has only an index.

        Of a membership that may yet be lost it must know the rest, or no later term would outlive
        that index. Its link then ends without a word, and it hears why when it greets again.
        """
        return self.index in (self.committed, greeted.index)

    def _outlives(self, other: Knowledge) -> bool:
        """Tell whether a later leader may have gone on without the last membership of `other`."""
        return (
            other.committed < other.index
            and other.committed <= self.index <= other.index
            and self.last_term > other.last_term
            and any(folder in other.folders for folder in self.folders)
        )
