"""Plain values to MessagePack, where a server does much of it: answers, entries, messages, images.

msgspec writes the bytes that msgpack does, in a third of the time (decision 7). Digests stay with
msgpack: no byte of them may ever change.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import msgpack
import msgspec


def _by_msgpack(value: object) -> msgspec.Raw:
    """Pack what only msgpack knows, such as a timestamp it has read: an error would stop a node."""
    return msgspec.Raw(msgpack.packb(value))


pack: Final[Callable[[object], bytes]] = msgspec.msgpack.Encoder(enc_hook=_by_msgpack).encode
"""Return one value packed. Raises OverflowError for a number of more than 64 bits."""
