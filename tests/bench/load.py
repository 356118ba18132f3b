"""The load generator: a process of its own that drives nodes through the client library.

It takes jobs as lines of JSON on its input and answers each with a line on its output. The
CPU of the processes named in a job is read at the edges of the measured time, so that neither
warming up nor winding down is counted.
"""

from __future__ import annotations

import asyncio
import itertools
import json
import os
import random
import sys
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Coroutine, Iterator, Sequence

from coordsvc_client import Client, connect
from coordsvc_client.endpoints import parse_target
from coordsvc_client.wire import codes, ops
from tests.bench import proc, turnover, watchers
from tests.bench.awaited import Worker
from tests.bench.bare import Bare, connect_bare
from tests.bench.crowd import REQUEST_S, SESSION_S, close_clients, connect_clients
from tests.bench.figures import quantile
from tests.bench.flows import FLOWS, Json, Run, key
from tests.bench.tally import Tally
from tests.bench.throng import Throng

FILL_WINDOW = 512
SCATTERED = 100_000
"""Paths that are drawn for one round: more than it gets to."""
ATTEMPT_S = 2.0
ATTEMPT_PAUSE_S = 0.01
STEADY_PAUSE_S = 0.005
"""Between the writes of one steady writer, as the load generators of the peers have it."""
FANOUT_PAUSE_S = 0.02
FANOUT_WARM_UP = 5
FANOUT_SETUP_S_MAX = 120.0
PINGS_PER_TIMEOUT = 3


class Snap:
    """Clocks of all processes at one moment."""

    def __init__(self, pids: dict[str, int]) -> None:
        self.cpu = {name: proc.cpu_s(pid) for name, pid in pids.items()}
        self.cpu["client"] = proc.cpu_s(os.getpid())
        self.machine = proc.machine_cpu_s()
        self.at = time.perf_counter()

    def until(self, later: Snap, operations: int) -> Json:
        """Return what happened between this moment and a later one."""
        spent = {name: later.cpu[name] - self.cpu[name] for name in self.cpu}
        seconds = later.at - self.at
        return {
            "seconds": seconds,
            "per_s": operations / seconds,
            "cpu_us": {n: s * 1e6 / max(operations, 1) for n, s in spent.items()},
            "foreign_cores": max(
                0.0, (later.machine - self.machine - sum(spent.values())) / seconds
            ),
        }


def spread_of(times: list[float]) -> Json:
    """Return the quantiles of `times`, in microseconds."""
    ordered = sorted(times)
    return {
        "p50_us": quantile(ordered, 0.5) * 1e6,
        "p99_us": quantile(ordered, 0.99) * 1e6,
        "max_us": quantile(ordered, 1.0) * 1e6,
    }


class Generator:
    """Carries out jobs, keeping connections from one to the next where it can."""

    def __init__(self) -> None:
        self._clients: list[Client] = []
        self._shape: tuple[object, ...] = ()
        self._sessions: list[Bare] = []
        self._watching: list[Bare] = []
        self._idle: list[Bare] = []
        self._pressing: Run | None = None
        self._pinging: asyncio.Task[None] | None = None

    async def clients(self, addresses: list[str], count: int) -> list[Client]:
        """Return `count` connected clients, one address each."""
        shape = (*addresses, count)
        if shape != self._shape:
            await self.drop_clients({})
            self._clients = await connect_clients(addresses, count)
            self._shape = shape
        return self._clients

    async def drop_clients(self, _job: Json) -> Json:
        """Close what is connected: the nodes will change their roles, or go away."""
        await close_clients(self._clients)
        self._clients, self._shape = [], ()
        return {}

    async def connect(self, job: Json) -> Json:
        """Have so many new clients; tell how long that took."""
        await self.drop_clients({})
        began = time.perf_counter()
        await self.clients(_addresses(job), int(str(job["connections"])))
        return {"seconds": time.perf_counter() - began}

    async def press(self, job: Json) -> Json:
        """Have the clients that there are drive a closed loop, until `relent`."""
        self._pressing = run = Run(job)
        flow, clients = FLOWS[str(job["workload"])], self._clients
        for number in range(int(str(job["outstanding"]))):
            flow(run, clients[number % len(clients)], number).start()
        return {}

    async def relent(self, _job: Json) -> Json:
        """End that loop; tell its errors."""
        assert self._pressing is not None
        self._pressing.going = False
        await self._pressing.quiet.wait()
        return dict(self._pressing.errors)

    async def loop(self, job: Json) -> Json:
        """Drive one closed loop."""
        outstanding = int(str(job["outstanding"]))
        clients = await self.clients(_addresses(job), int(str(job["connections"])))
        run = Run(job)
        if "template" in job:
            run.paths = list(_paths(job, random.choices(_numbers(job), k=SCATTERED)))
        askers = [clients[number % len(clients)] for number in range(outstanding)]
        ended = _begin(run, askers, str(job["workload"]), awaited=bool(job["awaited"]))
        await asyncio.sleep(float(str(job["warm_s"])))
        before = Snap(_pids(job))
        run.measuring = True
        await asyncio.sleep(float(str(job["measure_s"])))
        run.measuring = False
        after = Snap(_pids(job))
        run.going = False
        await asyncio.wait_for(ended, 3 * REQUEST_S)  # an awaited lock has no timeout of its own
        return {
            **before.until(after, len(run.times)),
            **spread_of(run.times),
            "operations": len(run.times),
            "total": run.total,
            "errors": dict(run.errors),
        }

    async def fill(self, job: Json) -> Json:
        """Create `first` to `last` children of `parent`, with parents as needed."""
        (client,) = await self.clients(_addresses(job)[:1], 1)
        value = b"v" * int(str(job["value_bytes"]))
        paths = _paths(job)
        started = time.perf_counter()
        quiet = asyncio.Event()
        errors: Counter[str] = Counter()
        open_ = 0

        def ask() -> None:
            nonlocal open_
            path = next(paths, None)
            if path is not None:
                open_ += 1
                client.submit(ops.PUT, (path, value, True, ()), answered)
            elif not open_:
                quiet.set()

        def answered(code: int, _revision: int, _value: object) -> None:
            nonlocal open_
            open_ -= 1
            if code:
                errors[codes.NAMES.get(code, str(code))] += 1
            ask()

        for _ in range(FILL_WINDOW):
            ask()
        await quiet.wait()
        return {"seconds": time.perf_counter() - started, "errors": dict(errors)}

    async def fanout(self, job: Json) -> Json:
        """Write to a node that many watch, again and again; time the last delivery."""
        count, addresses = int(str(job["watchers"])), _addresses(job)
        (writer,) = await self.clients(_addresses(job, "writer_at"), 1)
        value = b"v" * int(str(job["value_bytes"]))
        await writer.put(watchers.PATH, value, parents=True)
        tally = Tally(count)
        seen: list[watchers.Times] = []
        measure_s = float(str(job["measure_s"]))
        watching = watchers.WATCHERS[str(job["receiver"])](addresses, count, tally)
        # A watch waits for a server as long as it takes.
        async with asyncio.timeout(measure_s + FANOUT_SETUP_S_MAX), watching:
            for _ in range(FANOUT_WARM_UP):
                await watchers.write_to_all(writer, value, tally)
                await asyncio.sleep(FANOUT_PAUSE_S)
            before = Snap(_pids(job))
            while not seen or time.perf_counter() < before.at + measure_s:
                seen.append(await watchers.write_to_all(writer, value, tally))
                await asyncio.sleep(FANOUT_PAUSE_S)
            after = Snap(_pids(job))
        return {
            **before.until(after, len(seen) * count),
            **spread_of([times.last for times in seen]),
            "first_p50_us": spread_of([times.first for times in seen])["p50_us"],
            "write_p50_us": spread_of([times.answered for times in seen])["p50_us"],
            "rounds": len(seen),
            "errors": {},
        }

    async def steady(self, job: Json) -> Json:
        """Write one after another for some seconds, staying at a lone address; say when each came.

        The moments are seconds since 1970, to be compared with that of a signal sent meanwhile.
        """
        await self.drop_clients({})
        moments: list[float] = []
        errors = 0
        where = str(job["where"])
        knows_others = len(parse_target(where).addresses) > 1
        async with connect(where, timeout=REQUEST_S, prefer_leader=knows_others) as client:
            value = b"v" * int(str(job["value_bytes"]))
            until = time.time() + float(str(job["measure_s"]))
            number = 0
            while time.time() < until:
                number += 1
                try:
                    await client.put(key(number % 1000), value)
                except OSError:
                    errors += 1
                else:
                    moments.append(time.time())
                await asyncio.sleep(STEADY_PAUSE_S)
        return {"moments": moments, "ended": time.time(), "errors": errors}

    async def once(self, job: Json) -> Json:
        """Write one key and read another through whoever lets us in; say when it was done.

        Without the library, whose pauses grow with each refusal: those who wait for the peers ask
        every ten milliseconds too.
        """
        await self.drop_clients({})
        expect = str(job["expect"])
        async with asyncio.timeout(float(str(job["within_s"]))):
            for address in itertools.cycle(_addresses(job)):
                try:
                    async with asyncio.timeout(ATTEMPT_S):
                        await _write_and_read(address, expect)
                    break
                except (OSError, TimeoutError):
                    await asyncio.sleep(ATTEMPT_PAUSE_S)
        return {"at": time.time()}

    async def hold_sessions(self, job: Json) -> Json:
        """Have so many idle sessions in all, kept alive by pings, until the next call."""
        wanted = int(str(job["sessions"]))
        if self._pinging is not None:
            self._pinging.cancel()
            self._pinging = None
        started = time.perf_counter()
        more = wanted - len(self._sessions)
        session_ms = int(SESSION_S * 1000)
        if more > 0:
            self._sessions += await connect_bare(_addresses(job), more, session_ms=session_ms)
        for bare in self._sessions[wanted:]:
            bare.close()
        del self._sessions[wanted:]
        if self._sessions:
            self._pinging = asyncio.create_task(self._ping_evenly())
        lost = sum(bare.lost for bare in self._sessions)
        return {"seconds": time.perf_counter() - started, "lost": lost}

    async def _ping_evenly(self) -> None:
        pause = SESSION_S / PINGS_PER_TIMEOUT
        serial = 1
        while True:
            serial += 1
            began = time.perf_counter()
            for number, bare in enumerate(self._sessions):
                if not bare.lost:
                    bare.send(ops.PING, serial, ops.LINEARIZABLE, 0)
                ahead = pause * number / len(self._sessions) - (time.perf_counter() - began)
                if ahead > 0.002:
                    await asyncio.sleep(ahead)
            await asyncio.sleep(max(0.0, pause - (time.perf_counter() - began)))

    async def hold_watches(self, job: Json) -> Json:
        """Have so many watches in all, on nodes that nobody writes, over a few connections."""
        for bare in self._watching:
            bare.close()
        self._watching = await turnover.set_watches(_addresses(job), int(str(job["watches"])))
        return {}

    async def replace_watches(self, job: Json) -> Json:
        """Hold so many watches, and then others in their place."""
        await self.hold_watches(job)
        await turnover.renew_watches(self._watching, int(str(job["watches"])))
        return {}

    async def replace_connections(self, job: Json) -> Json:
        """Hold so many connections, and then others in their place."""
        self._idle += await turnover.replace_connections(_addresses(job), int(str(job["count"])))
        return {}

    async def replace_nodes(self, job: Json) -> Json:
        """Put new nodes in the place of those that `fill` has made."""
        value = b"v" * int(str(job["value_bytes"]))
        await turnover.replace_nodes(_addresses(job), _paths(job), value)
        return {}


def _begin(run: Run, askers: list[Client], workload: str, *, awaited: bool) -> Awaitable[object]:
    """Have each of them keep one operation outstanding; return what waits until all have ended."""
    if awaited:
        workers = [Worker(run, client, number) for number, client in enumerate(askers)]
        return asyncio.gather(*(worker.work(workload) for worker in workers))
    for number, client in enumerate(askers):
        FLOWS[workload](run, client, number).start()
    return run.quiet.wait()


async def _write_and_read(address: str, expect: str) -> None:
    """Do it with a session of its own.

    Raises:
        OSError: the server is not there, or refuses.

    """
    (bare,) = await connect_bare([address], 1, session_ms=int(SESSION_S * 1000))
    try:
        await bare.ask(ops.PUT, 1, 1, key(7), b"x" * 100, True, [])
        await bare.ask(ops.GET, 2, ops.LINEARIZABLE, 0, expect)
    finally:
        bare.close()


def _addresses(job: Json, name: str = "addresses") -> list[str]:
    found = job[name]
    assert isinstance(found, list)
    return found


def _numbers(job: Json) -> range:
    return range(int(str(job["first"])), int(str(job["last"])))


def _paths(job: Json, numbers: Sequence[int] = ()) -> Iterator[str]:
    template, fan = str(job["template"]), int(str(job["fan"]))
    for number in numbers or _numbers(job):
        yield template.format(number=number, branch=number // fan)


def _pids(job: Json) -> dict[str, int]:
    found = job.get("pids", {})
    assert isinstance(found, dict)
    return found


async def serve() -> None:
    """Carry out jobs until the input ends."""
    proc.raise_file_limit()
    generator, throng = Generator(), Throng()
    jobs: dict[str, Callable[[Json], Coroutine[None, None, Json]]] = {
        "connect": generator.connect,
        "press": generator.press,
        "relent": generator.relent,
        "loop": generator.loop,
        "fill": generator.fill,
        "fanout": generator.fanout,
        "steady": generator.steady,
        "once": generator.once,
        "hold_sessions": generator.hold_sessions,
        "hold_watches": generator.hold_watches,
        "replace_watches": generator.replace_watches,
        "replace_connections": generator.replace_connections,
        "replace_nodes": generator.replace_nodes,
        "drop_clients": generator.drop_clients,
        "gather": throng.gather,
        "fared": throng.fared,
        "disperse": throng.disperse,
    }
    loop = asyncio.get_running_loop()
    while line := await loop.run_in_executor(None, sys.stdin.readline):
        job = json.loads(line)
        answer = await jobs[job["do"]](job)
        print(json.dumps(answer), flush=True)
