"""A backup over HTTP: one snapshot file, as a stream.

The state is written into a snapshot on this node's disk at the disk's speed, and sent from there
at the client's: a slow client holds a file open, never memory.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Final

from aiohttp import web

from coordsvc.base import limits
from coordsvc.base.errors import CorruptData
from coordsvc.base.ids import Index
from coordsvc.base.vocabulary import codes
from coordsvc.server.admin.access import Access
from coordsvc.server.admin.problems import problem_of
from coordsvc.server.driver import Driver
from coordsvc.server.local import Local
from coordsvc.server.process.collector import untangle
from coordsvc.storage.snapshot_format import Checker
from coordsvc.storage.snapshots import SnapshotFile, SnapshotReader

BACKUPS_MAX: Final = 4  # at a time
WRITE_S: Final = 600.0  # a state that takes longer to be written is beyond what one node can hold
STALL_S: Final = 60.0  # a client that takes nothing for so long is given up
PIECE_BYTES: Final = limits.SNAPSHOT_CHUNKS_AT_ONCE_MAX * limits.SNAPSHOT_CHUNK_BYTES
"""Each visit to a thread takes rounds of the loop, and those of a busy node are long."""


class Backup:
    """The way to a backup."""

    def __init__(self, local: Local, driver: Driver, access: Access) -> None:
        self._local = local
        self._access = access
        self._driver = driver
        self._running = 0

    def routes(self) -> list[web.RouteDef]:
        """Return what this answers."""
        return [web.get("/v1/snapshot", self.snapshot, allow_head=False)]

    async def snapshot(self, request: web.Request) -> web.StreamResponse:
        """Send a snapshot that holds every write acknowledged before this request."""
        self._access.check_token(request)  # it holds the passwords of sessions
        if self._running >= BACKUPS_MAX:
            raise problem_of(codes.OVERLOADED, f"{BACKUPS_MAX} backups are under way")
        self._running += 1
        try:
            revision = (await self._local.caught_up()).applied
            file, reader = await self._written(revision)
            try:
                return await _send(request, file, reader, self._driver.found_damaged)
            finally:
                reader.close()
        finally:
            self._running -= 1

    async def _written(self, revision: Index) -> tuple[SnapshotFile, SnapshotReader]:
        try:
            async with asyncio.timeout(WRITE_S):
                return await self._driver.backup(revision)
        except TimeoutError:
            raise problem_of(codes.TIMED_OUT, "the snapshot was not written in time") from None


async def _send(
    request: web.Request,
    file: SnapshotFile,
    reader: SnapshotReader,
    found_damaged: Callable[[SnapshotFile, CorruptData], None],
) -> web.StreamResponse:
    """Send the file as it is: the client finds damage too, and the next backup has none."""
    name = f"coordsvc-{file.index}.snap"
    response = web.StreamResponse(
        headers={
            "Content-Type": "application/octet-stream",
            "Content-Length": str(reader.size),
            "Content-Disposition": f'attachment; filename="{name}"',
            "X-Coordsvc-Revision": str(file.index),
        }
    )
    try:
        await response.prepare(request)
        await _copy(reader, response, partial(found_damaged, file))
    except ConnectionError as error:  # who hangs up is no error of this node
        untangle(error)
    except (TimeoutError, CorruptData) as error:
        if isinstance(error, CorruptData):  # there is nothing to send in its place
            found_damaged(file, error)
        if request.transport is not None:
            request.transport.abort()
    return response


async def _copy(
    reader: SnapshotReader,
    response: web.StreamResponse,
    found_damaged: Callable[[CorruptData], None],
) -> None:
    offset = 0
    checker: Checker | None = reader.checker()
    while offset < reader.size:
        piece = await asyncio.to_thread(reader.read, offset, PIECE_BYTES)
        if checker is not None:
            try:
                await asyncio.to_thread(checker.feed, piece)
            except CorruptData as error:
                found_damaged(error)
                checker = None
        for at in range(0, len(piece), limits.SNAPSHOT_CHUNK_BYTES):
            async with asyncio.timeout(STALL_S):
                await response.write(piece[at : at + limits.SNAPSHOT_CHUNK_BYTES])
        offset += len(piece)
    await response.write_eof()
