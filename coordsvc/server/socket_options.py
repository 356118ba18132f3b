"""What the kernel is told about a connection, and what it knows of it."""

from __future__ import annotations

import socket
import struct
from contextlib import suppress
from typing import Final

from coordsvc.base import limits

UNREAD_BYTES: Final = 256 * limits.KIB
"""Linux makes up to twice this of it. It is also the most that a client sends in a round trip."""
# struct tcp_info of <linux/tcp.h>: eight bytes, then 32-bit numbers, of which tcpi_rtt is the 16th.
_TCP_INFO_BYTES: Final = 104
_TCP_INFO_RTT: Final = struct.Struct("=68xI")
_TCP_ENDED: Final = (7, 8)  # TCP_CLOSE and TCP_CLOSE_WAIT: of tcpi_state, its first byte


def watch_over(sock: socket.socket, *, idle_s: int, interval_s: int, probes: int) -> None:
    """End a connection from which nothing came for `idle_s`, and on no probe either."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, value in (
        ("TCP_KEEPIDLE", idle_s),
        ("TCP_KEEPINTVL", interval_s),
        ("TCP_KEEPCNT", probes),
    ):
        option = getattr(socket, name, None)  # not on every platform
        if option is not None:
            sock.setsockopt(socket.IPPROTO_TCP, option, value)


def probe_after(sock: socket.socket, idle_s: int) -> None:
    """Change the `idle_s` of a connection that is watched over."""
    option = getattr(socket, "TCP_KEEPIDLE", None)  # not on every platform
    if option is not None:
        with suppress(OSError):  # it is gone, which its transport finds out
            sock.setsockopt(socket.IPPROTO_TCP, option, idle_s)


def bound_unread(sock: socket.socket) -> None:
    """Have a client that is throttled feel it soon; to be called before it has sent much.

    Linux would take up to 32 MB of it. The client then thinks all is sent, pings, and gives up
    while the ping waits behind all that.
    """
    with suppress(OSError):  # it is gone, which its transport finds out
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, UNREAD_BYTES)


def round_trip_s(sock: socket.socket | None) -> float | None:
    """Return how long a round trip takes, as the kernel knows; None if it does not tell."""
    info = _tcp_info(sock)
    if info is None:
        return None
    (micros,) = _TCP_INFO_RTT.unpack_from(info)
    return float(micros) / 1e6


def has_hung_up(sock: socket.socket | None) -> bool:
    """Tell whether the other side is known to have closed, though its last words may be unread.

    The kernel takes connections and their first words also while the process stands still.
    """
    info = _tcp_info(sock)
    return info is not None and info[0] in _TCP_ENDED


def _tcp_info(sock: socket.socket | None) -> bytes | None:
    option: int | None = getattr(socket, "TCP_INFO", None)  # Linux
    if sock is None or option is None:
        return None
    try:
        return sock.getsockopt(socket.IPPROTO_TCP, option, _TCP_INFO_BYTES)
    except OSError:
        return None
