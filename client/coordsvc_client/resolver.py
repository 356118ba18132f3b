"""Looking up the addresses of hosts while name servers are slow, or gone.

The system waits five seconds for a name server that is down before it asks the next, which is
longer than any attempt to connect. So a lookup outlives the attempt that began it, and its answer
serves the next one. Links between the members of a cluster go by this too.
"""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import socket
import threading
from typing import Final, TypeAlias

FRESH_S: Final = 0.25
"""For so long a fresh answer is waited for where there is an earlier one."""

Answer: TypeAlias = tuple[str, ...] | OSError


class Resolver:
    """Asks anew each time, and remembers the last answer for when none comes."""

    def __init__(self) -> None:
        self._known: dict[str, tuple[str, ...]] = {}
        self._under_way: dict[str, asyncio.Future[Answer]] = {}

    async def addresses(self, host: str) -> tuple[str, ...]:
        """Return the addresses of `host`, at least one, in the system's order.

        For a host that was never found it waits as long as the system does: bound it by a timeout.

        Raises:
            OSError: there is no such host, or it was never found and nobody can tell now.

        """
        with contextlib.suppress(ValueError):
            return (str(ipaddress.ip_address(host)),)
        lookup = self._under_way.get(host) or self._begin(host)
        await asyncio.wait({lookup}, timeout=FRESH_S if host in self._known else None)
        if host in self._known:
            return self._known[host]
        answer = lookup.result()
        if isinstance(answer, OSError):
            raise answer
        return answer

    def _begin(self, host: str) -> asyncio.Future[Answer]:
        """Ask in a thread of its own: a pool would fill up, and be waited for at exit."""
        loop = asyncio.get_running_loop()

        def ask() -> None:
            answer = _look_up(host)
            with contextlib.suppress(RuntimeError):  # the loop is closed: nobody wants to know
                loop.call_soon_threadsafe(self._answered, host, answer)

        try:
            threading.Thread(target=ask, name="coordsvc-resolver", daemon=True).start()
        except RuntimeError as error:
            raise OSError(f"{host} cannot be looked up: {error}") from error
        lookup = self._under_way[host] = loop.create_future()
        return lookup

    def _answered(self, host: str, answer: Answer) -> None:
        if not isinstance(answer, OSError):
            self._known[host] = answer
        elif answer.errno != socket.EAI_AGAIN:  # it is not that nobody knows: the name is gone
            self._known.pop(host, None)
        self._under_way.pop(host).set_result(answer)


def _look_up(host: str) -> Answer:
    try:
        found = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except OSError as error:
        return error
    except ValueError:  # what cannot even be asked for: a label that is empty, or too long
        return OSError(f"{host} is not the name of a host")
    return tuple(dict.fromkeys(str(place[0]) for *_, place in found))
