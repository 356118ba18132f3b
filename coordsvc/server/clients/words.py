"""Operators' words of four letters: each is answered, and then its connection is closed."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from itertools import islice
from typing import Final

from coordsvc.server.counters import Counters

LINES_PER_ROUND: Final = 200
"""About connections: some two milliseconds."""
OWED_MAX: Final = 8
"""Long answers at a time. Who has hung up is not told from who waits, and keeps its place too."""
TOO_MANY: Final = "Too many long answers are being made; ask again.\n"


class Words:
    """Those of one port. Long answers are made one after the other, a portion in each round."""

    def __init__(self, counters: Counters) -> None:
        self.answer: Callable[[str], str | Iterator[str] | None] = lambda _word: None
        """Return what a word is answered, at once or line by line; None: it is no such word."""
        self.owed: dict[asyncio.Transport, tuple[list[str], Iterator[str]]] = {}
        """Who waits, the lines that are made, and the rest."""
        self._counters = counters

    def take(self, word: str, transport: asyncio.Transport) -> bool:
        """Answer, or begin to; False if it is no such word. A connection has one answer."""
        if transport.is_closing() or transport in self.owed:
            return True
        answer = self.answer(word)
        if answer is None:
            return False
        made: list[str] = []
        if isinstance(answer, str):
            self._send(answer, transport)
        elif len(self.owed) >= OWED_MAX:
            self._send(TOO_MANY, transport)
        elif not self._go_on_with(transport, made, answer):
            if not self.owed:
                asyncio.get_running_loop().call_soon(self._go_on)
            self.owed[transport] = made, answer
        return True

    def _go_on(self) -> None:
        transport = next(iter(self.owed))
        is_over = True
        try:
            is_over = transport.is_closing() or self._go_on_with(transport, *self.owed[transport])
        finally:  # the others are answered whatever becomes of this one
            if is_over:
                del self.owed[transport]
            if self.owed:
                asyncio.get_running_loop().call_soon(self._go_on)

    def _go_on_with(
        self, transport: asyncio.Transport, made: list[str], rest: Iterator[str]
    ) -> bool:
        """Make a portion; if it was the last, send all and return True."""
        lines = list(islice(rest, LINES_PER_ROUND))
        made.append("".join(lines))
        if len(lines) == LINES_PER_ROUND:
            return False
        self._send("".join(made), transport)
        return True

    def _send(self, text: str, transport: asyncio.Transport) -> None:
        data = text.encode()
        self._counters.bytes_out += len(data)
        transport.write(data)
        transport.close()
