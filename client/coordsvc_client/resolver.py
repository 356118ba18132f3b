"""Looking up the addresses of hosts where name servers are slow.

The system waits five seconds for a name server that is down before it asks the next, which is
longer than any attempt to connect. So a lookup outlives the attempt that began it, and its answer
serves the next one. No address is kept for longer: it may be another cluster's by then.
Links between the members of a cluster go by this too.
"""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import socket
from collections import Counter
from typing import Final, TypeAlias

from coordsvc_client.greenlets import start_thread

KEPT_S: Final = 15.0
"""For so long an answer that came too late is good: the turn of its host comes again by then."""
LOOKUPS_MAX: Final = 8
"""Under way for one host. Each attempt asks anew, for the last question may have been lost."""

Addresses: TypeAlias = tuple[str, ...]


class Resolver:
    """Asks anew each time, unless an answer has come that nobody waited for any more."""

    def __init__(self) -> None:
        self._late: dict[str, tuple[float, Addresses]] = {}
        """Until when an answer is good, and the answer."""
        self._under_way: Counter[str] = Counter()

    async def addresses(self, host: str) -> Addresses:
        """Return the addresses of `host`, at least one, in the system's order.

        It waits as long as the system does: bound it by a timeout.

        Raises:
            OSError: there is no such host, or nobody can tell now.

        """
        with contextlib.suppress(ValueError):
            return (str(ipaddress.ip_address(host)),)
        until, late = self._late.pop(host, (0.0, ()))
        if late and asyncio.get_running_loop().time() < until:
            return late
        answer = await self._begin(host)
        if isinstance(answer, OSError):
            raise type(answer)(*answer.args)  # itself it would be in a cycle with this frame
        return answer

    def _begin(self, host: str) -> asyncio.Future[Addresses | OSError]:
        """Ask in a thread of its own: a pool would fill up, and be waited for at exit."""
        if self._under_way[host] >= LOOKUPS_MAX:
            raise OSError(f"no name server answers for {host}")
        loop = asyncio.get_running_loop()
        lookup: asyncio.Future[Addresses | OSError] = loop.create_future()

        def answered(answer: Addresses | OSError) -> None:
            self._under_way[host] -= 1
            if not lookup.cancelled():
                self._late.pop(host, None)
                lookup.set_result(answer)
            elif not isinstance(answer, OSError):
                self._late[host] = (loop.time() + KEPT_S, answer)

        def ask() -> None:
            answer = _look_up(host)
            with contextlib.suppress(RuntimeError):  # the loop is closed: nobody wants to know
                loop.call_soon_threadsafe(answered, answer)

        try:
            start_thread(ask, "coordsvc-resolver")
        except RuntimeError as error:
            raise OSError(f"{host} cannot be looked up: {error}") from error
        self._under_way[host] += 1
        return lookup


def _look_up(host: str) -> Addresses | OSError:
    try:
        found = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except OSError as error:
        return error.with_traceback(None)  # that leads to the frame that will hold it
    except ValueError:  # what cannot even be asked for: a label that is empty, or too long
        return OSError(f"{host} is not the name of a host")
    return tuple(dict.fromkeys(str(place[0]) for *_, place in found))
