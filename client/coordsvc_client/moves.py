"""When a client that is served by a follower tries to move to the leader.

A move costs the old connection before the leader has said a word. So one that did not arrive, as
when the leader is full or its address leads to another member, is tried ever more seldom.
"""

from __future__ import annotations

from typing import Final

MOVE_PAUSE_MS: Final = 5_000
"""Between attempts to move to a leader that could not be reached."""
MOVE_PAUSE_MS_MAX: Final = 300_000
"""Between moves to a leader that takes the connection and never lets the client in."""
SHUN_MS: Final = 5_000
"""How long a server that was silent is not followed as the leader."""


class Moves:
    """What has come of moves so far. `now` is in milliseconds."""

    __slots__ = ("_pause_ms", "_seek_at", "_shun_until", "_shunned", "_sought", "_try_at")

    def __init__(self) -> None:
        self._try_at = 0
        self._sought = ""  # the leader for which a connection was left last
        self._seek_at = 0
        self._pause_ms = MOVE_PAUSE_MS
        self._shunned = ("", "")
        self._shun_until = 0

    def is_due(self, leader: str, address: str, now: int) -> bool:
        """Tell whether to try for the leader of this name and address, if these are known."""
        is_shunned = leader == self._shunned[0] or address == self._shunned[1]
        return (
            bool(leader and address)
            and now >= self._try_at
            and not (leader == self._sought and now < self._seek_at)
            and not (is_shunned and now < self._shun_until)
        )

    def tried(self, now: int) -> None:
        """Note that the leader is being dialled."""
        self._try_at = now + MOVE_PAUSE_MS

    def moved(self, leader: str, now: int) -> None:
        """Note that a connection is given up for one to the address of `leader`."""
        longer_ms = min(2 * self._pause_ms, MOVE_PAUSE_MS_MAX)
        self._pause_ms = longer_ms if leader == self._sought else MOVE_PAUSE_MS
        self._sought, self._seek_at, self._try_at = leader, now + self._pause_ms, 0

    def served_by(self, node: str) -> None:
        """Note who had welcomed the client on a connection that has ended."""
        if node == self._sought:
            self._sought = ""

    def shun(self, node: str, address: str, now: int) -> None:
        """Note that this server was left because it was silent."""
        self._shunned, self._shun_until = (node, address), now + SHUN_MS
