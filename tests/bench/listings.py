"""Listings of a wide node whose children come and go meanwhile."""

from __future__ import annotations

import argparse
import asyncio
import random
import time
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from multiprocessing import get_context
from pathlib import Path
from statistics import median
from typing import Final

import uvloop

from coordsvc_client import Client, CoordError, connect, sync
from tests.bench.busy import kept_busy
from tests.bench.figures import print_table
from tests.bench.nodes import Nodes
from tests.bench.workloads import Loop

PARENT: Final = "/bench"
"""Where `CHURN` creates and deletes."""
CHURN: Final = Loop("churn", 4, 1)
SCATTER: Final = 2_654_435_761
"""Names are in no order, as those of hosts and jobs are."""
SECONDS: Final = 8.0
AT_ONCE: Final = 500


@dataclass(frozen=True, slots=True)
class Scene:
    """Who lists what, again and again."""

    readers: int
    children: int
    first: int = 0
    """How many names each wants; 0: all."""

    def __str__(self) -> str:
        return f"{self.readers:,} for {self.first or 'all'} of {self.children:,}"


SCENES: Final = (
    Scene(1, 1_000, first=10),
    Scene(1, 100_000, first=10),
    Scene(1, 100_000),
    Scene(50, 100_000),
    Scene(200, 100_000),
    Scene(500, 5_000),
)


@dataclass(slots=True)
class Found:
    """Seconds of each listing that was whole, and of each write beside them; what has failed."""

    listings: list[float] = field(default_factory=list)
    writes: list[float] = field(default_factory=list)
    errors: Counter[str] = field(default_factory=Counter)


async def _fill(door: str, count: int) -> None:
    paths = [f"{PARENT}/{number * SCATTER % 2**32:08x}" for number in range(count)]
    async with connect(door) as client:
        await client.put(PARENT, b"")
        for at in range(0, count, AT_ONCE):
            await asyncio.gather(*(client.put(path, b"") for path in paths[at : at + AT_ONCE]))


async def _list(client: Client, scene: Scene, until: float, found: Found) -> None:
    await asyncio.sleep(random.uniform(0, until - time.monotonic()) / 2)  # or all share a cursor
    while (began := time.monotonic()) < until:
        try:
            if scene.first:
                count = len((await anext(client.pages(PARENT, limit=scene.first)))[0])
            else:
                count = len(await client.children(PARENT))
        except CoordError as error:
            found.errors[str(error)] += 1
        else:
            assert count >= (scene.first or scene.children), "a listing that is cut is cheap"
            found.listings.append(time.monotonic() - began)


async def _play(door: str, scene: Scene, seconds: float) -> Found:
    found = Found()
    async with AsyncExitStack() as stack:
        readers = [await stack.enter_async_context(connect(door)) for _ in range(scene.readers)]
        apart = stack.enter_context(ProcessPoolExecutor(1, get_context("spawn")))
        await asyncio.wrap_future(apart.submit(_write, door, 0, 0))  # has it start
        until = time.monotonic() + seconds
        writes = asyncio.wrap_future(apart.submit(_write, door, until - seconds / 2, until))
        await asyncio.gather(*(_list(each, scene, until, found) for each in readers))
        found.writes = await writes
    return found


def _write(door: str, since: float, until: float) -> list[float]:
    """Return the seconds of each write. In the readers' process it would wait for their pages."""
    times = []
    with sync.connect(door) as client:
        while (began := time.monotonic()) < until:
            client.put("/beside", b"")
            if began >= since:
                times.append(time.monotonic() - began)
            time.sleep(0.005)
    return times


def measure(folder: Path, scene: Scene, seconds: float) -> Found:
    """Play a scene at the leader of a fresh cluster; listings are begun for so many seconds."""
    with Nodes(folder) as nodes:
        door = nodes.door("leader")
        uvloop.run(_fill(door, scene.children))
        with kept_busy(nodes, (CHURN,)):
            return uvloop.run(_play(door, scene, seconds))


def main(options: argparse.Namespace) -> None:
    """Print a row for each scene and round."""
    rows = []
    chosen = [scene for scene in SCENES if options.only in str(scene)]
    for number, scene in enumerate(chosen * (options.rounds or 3)):
        found = measure(options.folder / str(number), scene, options.seconds or SECONDS)
        print(f"  {scene}: {dict(found.errors) or 'no errors'}", flush=True)
        times = [f"{median(s) * 1000:,.1f}" if s else "" for s in (found.listings, found.writes)]
        rows.append([str(scene), f"{len(found.listings):,}", f"{found.errors.total():,}", *times])
    print_table(("who asks", "whole", "failed", "median, ms", "a write, ms"), rows)
