"""The words that server and client share: operation numbers, result codes, field names.

A client's mutation goes into the log byte for byte, so its layout belongs to the state machine
as much as to the wire. This is the one door through which the server's rooms take it from the
client's package; `protocols/native` is the other, for what is in its frames. How a stream is
cut into frames is the same in ZooKeeper's protocol.
"""

from coordsvc_client.wire import codes, identity, messages, ops
from coordsvc_client.wire.framing import FrameError, FrameSplitter

__all__ = ["FrameError", "FrameSplitter", "codes", "identity", "messages", "ops"]
