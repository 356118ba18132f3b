"""Signs of life on a link between members, from end to end.

The kernel's probes reach only as far as the next proxy, which answers them also when nothing gets
through behind it. And two followers have nothing to say to one another until their leader is gone.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

BEAT_S: Final = 1.0
BORNE_BEATS_MIN: Final = 5
"""Counted in own beats, not by the clock: who stood still has not yet read what came meanwhile."""


class Pulse:
    """Beats on one link, and notices when nothing comes from the other side."""

    def __init__(self, election_ms: int) -> None:
        """Prepare; silence is borne for longer than any election timeout.

        The end of a link is news on which a follower campaigns at once.
        """
        self._missed_max = max(BORNE_BEATS_MIN, 2 * election_ms / 1000 / BEAT_S)
        self.missed = 0
        """Own beats since anything came: to be set to 0 by who reads."""
        self._timer: asyncio.TimerHandle | None = None

    def start(self, beat: Callable[[], None], give_up: Callable[[], None]) -> None:
        """Call `beat` regularly; `give_up` instead, and once, when too many were not returned."""
        self._timer = asyncio.get_running_loop().call_later(BEAT_S, self._tick, beat, give_up)

    def stop(self) -> None:
        """Call nothing any more."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _tick(self, beat: Callable[[], None], give_up: Callable[[], None]) -> None:
        self.missed += 1
        if self.missed > self._missed_max:
            self._timer = None
            give_up()
        else:
            self.start(beat, give_up)
            beat()
