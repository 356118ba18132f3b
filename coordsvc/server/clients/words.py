"""Operators' words of four letters: each is answered, and then its connection is closed."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Iterator
from itertools import islice
from typing import Final

from coordsvc.server.counters import Counters

LINES_PER_STEP: Final = 100
NODES_PER_LINE: Final = 40
"""A line about a connection takes as long as a survey's look at so many nodes."""


class Words:
    """Those of one port. An answer with a line for each connection is made among the surveys."""

    def __init__(self, surveys: deque[Iterator[int]], counters: Counters) -> None:
        self.answer: Callable[[str], str | Iterator[str] | None] = lambda _word: None
        """Return what a word is answered, at once or line by line; None: it is no such word."""
        self.owed: set[asyncio.Transport] = set()
        """Who waits for lines."""
        self._surveys = surveys
        self._counters = counters

    def take(self, word: str, transport: asyncio.Transport) -> bool:
        """Answer, or begin to; False if it is no such word. A connection has one answer."""
        if transport.is_closing() or transport in self.owed:
            return True
        answer = self.answer(word)
        if isinstance(answer, str):
            self._send(answer, transport)
        elif answer is not None:
            self.owed.add(transport)
            self._surveys.append(self._gather(answer, transport))
        return answer is not None

    def _gather(self, lines: Iterator[str], transport: asyncio.Transport) -> Iterator[int]:
        text: list[str] = []
        while not transport.is_closing() and (step := list(islice(lines, LINES_PER_STEP))):
            text.append("".join(step))
            yield len(step) * NODES_PER_LINE
        self.owed.remove(transport)
        if not transport.is_closing():
            self._send("".join(text), transport)

    def _send(self, text: str, transport: asyncio.Transport) -> None:
        data = text.encode()
        self._counters.bytes_out += len(data)
        transport.write(data)
        transport.close()
