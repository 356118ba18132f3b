"""Telling the service manager how we are: systemd's notification socket, or nobody."""

from __future__ import annotations

import os
import socket

READY = "READY=1"
STOPPING = "STOPPING=1"
PATIENCE_S = 5.0
"""With a manager whose queue is full; so `notify` is not for the event loop."""


def notify(*lines: str) -> bool:
    """Send state lines such as `READY` or `STATUS=...`; return whether anybody listens.

    A manager that does not take the message is none of the server's business: it goes on.
    """
    place = os.environ.get("NOTIFY_SOCKET", "")
    if not place.startswith(("/", "@")):
        return False
    address = "\0" + place[1:] if place.startswith("@") else place
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
        sender.settimeout(PATIENCE_S)
        try:
            sender.sendto("\n".join(lines).encode(), address)
        except OSError:
            return False
    return True
