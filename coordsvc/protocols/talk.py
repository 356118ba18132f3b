"""Talk: a conversation with a client, as the runtime sends for it, whatever language it speaks."""

from __future__ import annotations

from typing import Protocol


class Talk(Protocol):
    """A conversation that has something to send."""

    __slots__ = ()

    told: bool
    """Whether it stands among those that are only told of events."""
    unsent_bytes: int
    """Of the data that has gathered, roughly."""

    def data_to_send(self) -> bytes:
        """Return what has gathered since the last call."""
