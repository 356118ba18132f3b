"""The certificates of a node, read anew when their files have changed."""

from __future__ import annotations

import asyncio
import ssl
import time
from collections.abc import Callable
from functools import partial
from math import inf
from pathlib import Path
from typing import Final, Generic, TypeAlias, TypeVar

from coordsvc.base.errors import SetupError
from coordsvc.base.ports import Logger
from coordsvc.server.settings.config import Settings
from coordsvc.server.tls.contexts import (
    NONE,
    REQUIRED,
    MemberContexts,
    http_contexts,
    member_contexts,
    server_context,
)
from coordsvc.server.tls.expiry import end_of
from coordsvc.server.tls.members import PeerTls

T = TypeVar("T")

LOOK_S: Final = 2.0
"""Files that have not changed between two looks are taken to be complete."""
DAY_S: Final = 86_400.0
SOON_S: Final = 14 * DAY_S
"""A certificate that expires so soon is told of each day: programs renew theirs earlier."""
SHARED_CA: Final = (
    "one CA is in both tls-client-ca-file and peer-tls-ca-file: whoever has a client's certificate "
    "can act as a member, and read and change everything. Have one that signs for members only"
)

Stamp: TypeAlias = tuple[int, int, int, int] | None
"""What tells a file from the one before it: inode, times, size. None: there is no such file.

The second time is that of a chmod or chown, by which it may have become readable.
"""


class Renewed(Generic[T]):
    """What is made of files, and made anew when they have changed.

    A certificate and its key are replaced one after the other, or all at once by a link to another
    folder. Files that cannot be used are told of once, and what was made before stays in force.
    """

    def __init__(self, make: Callable[[], T], files: tuple[Path, ...], log: Logger) -> None:
        """Make it for the first time; the first of the files is the certificate.

        Raises:
            SetupError: a file cannot be used; says which.

        """
        self._make = make
        self._files = files
        self._log = log
        self._seen = self._tried = _stamps(files)
        self.current = make()
        self.end_s = end_of(self.certificate)
        """When the certificate expires, in s since 1970."""
        self._watching: asyncio.Task[None] | None = None

    @property
    def certificate(self) -> Path:
        """Return the file with the certificate."""
        return self._files[0]

    def start(self, every_s: float = LOOK_S) -> None:
        """Begin to look at the files, every so many seconds."""
        self._watching = asyncio.get_running_loop().create_task(self._watch(every_s))

    async def close(self) -> None:
        """Look no more."""
        if self._watching is not None:
            self._watching.cancel()
            await asyncio.gather(self._watching, return_exceptions=True)

    async def _watch(self, every_s: float) -> None:
        while True:
            await asyncio.sleep(every_s)
            await self.look()

    async def look(self) -> None:
        """Look once, on a thread: a sick disk may not answer."""
        found = await asyncio.to_thread(_stamps, self._files)
        before, self._seen = self._seen, found
        if found == self._tried or found != before:
            return
        self._tried = found
        names = ", ".join(map(str, self._files))
        try:
            self.current, self.end_s = await asyncio.to_thread(self._made_anew)
        except SetupError as error:
            self._log.warning(
                "certificates cannot be renewed",
                reason=str(error),
                notice="those of before stay in force; mend the files, they are looked at again",
            )
        else:
            self._log.info("certificates renewed", files=names)

    def _made_anew(self) -> tuple[T, float]:
        made, end_s = self._make(), end_of(self.certificate)
        if end_s < time.time() < self.end_s:
            raise SetupError(f"{self.certificate}: has expired")
        return made, end_s


def _stamps(files: tuple[Path, ...]) -> tuple[Stamp, ...]:
    return tuple(map(_stamp, files))


def _stamp(file: Path) -> Stamp:
    try:
        found = file.stat()
    except OSError:
        return None
    return found.st_ino, found.st_mtime_ns, found.st_ctime_ns, found.st_size


class Certificates:
    """All that a node shows, and takes from others."""

    def __init__(self, settings: Settings, log: Logger) -> None:
        """Read the files.

        Raises:
            SetupError: one cannot be used; says which.

        """
        self.clients = _of_clients(settings, log)
        """For the port where clients speak TLS, if there is to be one."""
        self.members = _of_members(settings, log)
        """For links between members, if they are to speak TLS."""
        self.http = _of_http(settings, log)
        """For the HTTP ports, and what is asked of others there, if that is to be over TLS."""
        found = (self.clients, self.members, self.http)
        self._all = [each for each in found if each is not None]
        self._log = log
        self._telling: asyncio.Task[None] | None = None
        self._required = settings.peer_tls == REQUIRED

    @property
    def first_end_s(self) -> float:
        """When the first that this node shows expires, in s since 1970; inf: it shows none."""
        return min((each.end_s for each in self._all), default=inf)

    def doubts(self) -> list[str]:
        """Return what lets a node start, but is seldom meant."""
        if self.clients is None or self.members is None:
            return []
        clients, members = self.clients.current, self.members.current.accepts
        signers = [set(each.get_ca_certs(binary_form=True)) for each in (clients, members)]
        if clients.verify_mode == ssl.CERT_NONE or signers[0].isdisjoint(signers[1]):
            return []
        return [SHARED_CA]

    def peer_tls(self) -> PeerTls | None:
        """Return how members speak TLS; None: not at all."""
        members = self.members
        if members is None:
            return None
        return PeerTls(lambda: members.current, required=self._required)

    def start(self) -> None:
        """Begin to look whether files have changed, and to tell which expire soon."""
        for doubt in self.doubts():
            self._log.warning("certificates are doubtful", reason=doubt)
        for each in self._all:
            each.start()
        if self._all:
            self._telling = asyncio.get_running_loop().create_task(self._tell_daily())

    async def close(self) -> None:
        """Look no more."""
        for each in self._all:
            await each.close()
        if self._telling is not None:
            self._telling.cancel()
            await asyncio.gather(self._telling, return_exceptions=True)

    async def _tell_daily(self) -> None:
        while True:
            self.tell_of_ends(time.time())
            await asyncio.sleep(DAY_S)

    def tell_of_ends(self, now_s: float) -> None:
        """Log which certificates have expired at `now_s`, or soon will have."""
        for file, end_s in {each.certificate: each.end_s for each in self._all}.items():
            left_s = end_s - now_s
            if left_s < SOON_S:
                self._log.warning(
                    "certificate expires soon" if left_s > 0 else "certificate has expired",
                    file=str(file),
                    days_left=int(left_s / DAY_S),
                    notice="replace the file, and its key: both are read anew without a restart",
                )


def _of_clients(settings: Settings, log: Logger) -> Renewed[ssl.SSLContext] | None:
    certificate, authorities = settings.tls_certificate, settings.tls_client_ca
    if settings.tls_client_address is None or certificate is None:
        return None
    key = settings.tls_key or certificate
    make = partial(
        server_context,
        certificate=certificate,
        key=key,
        authorities=authorities,
        clients=settings.tls_client_certificates,
        password=settings.tls_key_password,
    )
    return Renewed(make, tuple(filter(None, (certificate, key, authorities))), log)


def _of_members(settings: Settings, log: Logger) -> Renewed[MemberContexts] | None:
    certificate, authorities = settings.peer_tls_certificate, settings.peer_tls_ca
    if settings.peer_tls == NONE or certificate is None or authorities is None:
        return None
    key = settings.peer_tls_key or certificate
    make = partial(
        member_contexts,
        certificate=certificate,
        key=key,
        authorities=authorities,
        password=settings.peer_tls_key_password,
    )
    return Renewed(make, (certificate, key, authorities), log)


def _of_http(settings: Settings, log: Logger) -> Renewed[MemberContexts] | None:
    sources = (
        (settings.http_tls_certificate, settings.http_tls_key, ""),
        (settings.tls_certificate, settings.tls_key, settings.tls_key_password),
        (settings.peer_tls_certificate, settings.peer_tls_key, settings.peer_tls_key_password),
    )
    found = [(file, key or file, password) for file, key, password in sources if file is not None]
    if not settings.http_tls or not found:
        return None
    certificate, key, password = found[0]
    named = (settings.http_tls_ca, settings.tls_client_ca, settings.peer_tls_ca)
    authorities = tuple(file for file in named if file is not None)
    make = partial(
        http_contexts,
        certificate=certificate,
        key=key,
        authorities=authorities,
        password=password,
    )
    return Renewed(make, (certificate, key, *authorities), log)
