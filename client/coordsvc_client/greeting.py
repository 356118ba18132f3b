"""The first words with a server: how long its answer is waited for, and what it means.

With one that may take over from a silent server they are exchanged beside the conversation, which
goes on with the connection only if the session is let in: `Conversation.begin` then takes the
greeting as said, and what came as heard.
"""

from __future__ import annotations

from enum import Enum
from typing import Final

from coordsvc_client.wire import codes, ops
from coordsvc_client.wire.framing import FrameError, FrameSplitter, decode

SESSION_ENDERS: Final = frozenset({codes.SESSION_EXPIRED, codes.BAD_PASSWORD})
"""A goodbye with one of these is true of every server: the session is lost for ever."""
HELLO_WAIT_MS: Final = 3_000
"""A server that has not answered the first greeting by then is given up."""
HELLO_WAIT_MS_MAX: Final = 12_000
"""Nor is any later one waited for longer: it may have gone where nobody is."""


def longer_wait_ms(waited_ms: int, timeout_ms: int) -> int:
    """Return how long to wait for a session of this timeout to open, after one wait in vain.

    That takes a commit, and disks may be slow. The lease counts from the greeting, though: of a
    session that opens later than this, too little would be left.
    """
    return max(HELLO_WAIT_MS, min(2 * waited_ms, timeout_ms * 3 // 4, HELLO_WAIT_MS_MAX))


class Verdict(Enum):
    """What a server's first words mean for the conversation."""

    TAKE = "take"
    """Go on here; also to hear that the session has ended."""
    LEAVE = "leave"
    """This server cannot serve at present."""


class Greeting:
    """A HELLO that was sent, and what has come since."""

    __slots__ = ("at", "data", "hello", "session", "verdict")

    def __init__(self, hello: bytes, *, session: int, at: int) -> None:
        self.hello: bytes = hello
        """The frame to send first."""
        self.session: int = session
        """The session it speaks of; 0 if it opens one."""
        self.at: int = at
        """When it was sent."""
        self.data: bytes = b""
        """All that has come."""
        self.verdict: Verdict | None = None

    def receive(self, data: bytes) -> Verdict | None:
        """Take bytes; return what is to be done, or None as long as that is not clear."""
        self.data += data
        if self.verdict is None:
            self.verdict = self._judge()
        return self.verdict

    def _judge(self) -> Verdict | None:
        try:
            bodies = FrameSplitter().split(self.data)
            first = decode(bodies[0]) if bodies else None
        except FrameError:
            return Verdict.LEAVE
        match first:
            case None:
                return None
            case [[ops.WELCOME, *_], *_]:
                return Verdict.TAKE
            case [[ops.GOODBYE, code, *_], *_] if self.session > 0 and code in SESSION_ENDERS:
                return Verdict.TAKE
            case _:
                return Verdict.LEAVE
