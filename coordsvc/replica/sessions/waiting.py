"""Commands for which there is no room on the way to the leader, or at it."""

from __future__ import annotations

from collections import OrderedDict, deque
from typing import Final

from coordsvc.base import limits
from coordsvc.replica.ports import Client

SMALL_BYTES: Final = 16 * limits.KIB


def _room_of(command: bytes) -> int:
    """Return how many bytes it counts for: a tiny one for its share of what may be on the way."""
    return max(len(command), limits.PASSED_ON_BYTES_MAX // limits.PASSED_ON_COMMANDS_MAX)


class WaitingCommands:
    """Who waits, each client in turn, with its commands in the order given."""

    __slots__ = ("_ahead_bytes", "_by_client", "bytes", "count")

    def __init__(self) -> None:
        self._by_client: OrderedDict[Client, deque[bytes]] = OrderedDict()
        self.bytes = 0
        """Of all that wait."""
        self.count = 0
        self._ahead_bytes = 0
        """Of the small ones that have gone ahead, less those of the line that have gone since."""

    def add(self, client: Client, command: bytes) -> None:
        """Have a command wait behind the others of its client."""
        self._by_client.setdefault(client, deque()).append(command)
        self.bytes += len(command)
        self.count += 1

    def take(self) -> bytes:
        """Return the next one; its client goes to the end of the line."""
        client, commands = self._by_client.popitem(last=False)
        command = commands.popleft()
        if commands:
            self._by_client[client] = commands
        self.bytes -= len(command)
        self.count -= 1
        self._ahead_bytes = max(0, self._ahead_bytes - _room_of(command)) if self.bytes else 0
        return command

    def may_go_ahead(self, client: Client, command: bytes) -> bool:
        """Tell whether a new command need not wait: a small one, of somebody with none in the line.

        Else everybody's small writes take as long as the largest ones of anybody. So that the line
        has half of what goes, they lead by no more than may be on the way.
        """
        size = _room_of(command)
        if (
            len(command) > SMALL_BYTES
            or client in self._by_client
            or self._ahead_bytes + size > limits.PASSED_ON_BYTES_MAX
        ):
            return False
        self._ahead_bytes += size
        return True

    def forget(self, client: Client) -> None:
        """Drop what a client has here."""
        for command in self._by_client.pop(client, ()):
            self.bytes -= len(command)
            self.count -= 1

    def clear(self) -> None:
        """Drop everything."""
        self._by_client.clear()
        self.bytes = self.count = 0
