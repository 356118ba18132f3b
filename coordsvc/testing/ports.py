"""Ports for servers under test."""

from __future__ import annotations

import os
import random
import socket
from collections.abc import Iterator
from typing import Final

HOST: Final = "127.0.0.1"

FIRST: Final = 10_000
BEYOND: Final = 26_000
"""Linux gives outgoing connections ports from 32,768 on: a port from there that is free now can be
the near end of anybody's connection a moment later. Some tests use ports 6,000 above these."""

STRIPE: Final = 100
"""Ports in a row that belong to one of the processes that test side by side: a port that is free
may be one that another has just picked, or that of a node which it has killed and will start again.
"""
_SHARERS: Final = int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1"))
_SHARE: Final = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw")) % _SHARERS
"""One that replaces a worker that has crashed is numbered beyond their count."""

_chance = random.SystemRandom()  # several runs of the tests must not try the same ports in step


def free_ports(count: int) -> list[int]:
    """Return different ports that nobody uses now, and no outgoing connection will take."""
    return [block[0] for block, _ in zip(_free_blocks(1), range(count), strict=False)]


def free_block(count: int) -> int:
    """Return the first of `count` ports in a row, all of them free."""
    return next(_free_blocks(count))[0]


def _free_blocks(count: int) -> Iterator[range]:
    for first in _shuffled(list(range(FIRST, BEYOND - count))):
        block = range(first, first + count)
        if _is_ours(first, count) and all(map(_is_free, block)):
            yield block
    raise OSError(f"no {count} free ports in a row between {FIRST} and {BEYOND}")


def _shuffled(numbers: list[int]) -> Iterator[int]:
    """Draw one by one: few are needed, and to shuffle all takes as many system calls."""
    while numbers:
        yield numbers.pop(_chance.randrange(len(numbers)))


def _is_ours(first: int, count: int) -> bool:
    stripe = first // STRIPE
    return stripe % _SHARERS == _SHARE and (first + count - 1) // STRIPE == stripe


def _is_free(port: int) -> bool:
    with socket.socket() as probe, socket.socket(type=socket.SOCK_DGRAM) as claim:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            claim.bind((HOST, port))  # of a cluster whose node does not run at present
            probe.bind((HOST, port))
        except OSError:
            return False
        return True
