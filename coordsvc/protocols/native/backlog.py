"""Requests that have come and are not looked at yet: the session, or a watch, is first."""

from __future__ import annotations

from typing import Final

from coordsvc.base import limits
from coordsvc_client.wire import ops

_PING: Final = bytes((0x94, ops.PING))
"""How MessagePack begins an array of four with that operation."""


def is_ping(body: bytes) -> bool:
    """Tell whether a request is a ping as clients write it, without decoding what may be long."""
    return body.startswith(_PING)


class Backlog:
    """Their bodies, in the order in which they came."""

    __slots__ = ("_bytes", "bodies", "watches")

    def __init__(self) -> None:
        self.bodies: list[bytes] = []
        self._bytes = 0
        self.watches = 0
        """How many are first."""

    def add(self, bodies: list[bytes]) -> float:
        """Keep these too; return how full it is: above 1 no more should be read."""
        self.bodies += bodies
        self._bytes += sum(map(len, bodies))
        return max(
            self._bytes / limits.FRAME_BYTES_MAX, len(self.bodies) / limits.REQUESTS_IN_FLIGHT_MAX
        )
