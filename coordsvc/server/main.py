"""Runs a server from its settings until a signal or a fatal error."""

from __future__ import annotations

import asyncio
import gc
import importlib
import signal
import sys
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from coordsvc.base.errors import DiskFull, Fatal
from coordsvc.base.ports import Logger
from coordsvc.server.overview import Overview
from coordsvc.server.process import allocator, descriptors, logs, threads
from coordsvc.server.process.notify import READY, STOPPING, notify
from coordsvc.server.server import Server, listening
from coordsvc.server.settings.config import Settings
from coordsvc.server.status import native_status
from coordsvc.server.tls import contexts

EXIT_FATAL: Final = 70
LED_S_MAX: Final = 1.0
LED_POLL_S: Final = 0.02


async def serve(settings: Settings, log: Logger) -> int:
    """Run one node until a signal or a fatal error; return the exit code."""
    loop = asyncio.get_running_loop()
    loop.set_default_executor(threads.started_pool("odd jobs", threads.ODD_JOBS_MAX))
    server = Server(settings, log)
    server.hall.status = lambda: native_status(server)
    overview = Overview(server)
    overview.attach()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, server.request_stop)
    try:
        await server.start()
        # What HTTP needs takes longer to load than all the rest: consensus need not wait for it,
        # nor share a processor with it while a leader is sought.
        await _led(server)
        http = await loop.run_in_executor(None, importlib.import_module, "coordsvc.server.admin")
        admin = http.AdminSite(server, overview)
        gc.freeze()
        for listen, address, option in (
            (admin.listen, settings.http_address, "http-address"),
            (
                admin.listen_for_commands,
                settings.zookeeper_admin_address,
                "zookeeper-admin-address",
            ),
            (
                admin.listen_for_metrics,
                settings.zookeeper_metrics_address,
                "zookeeper-metrics-address",
            ),
        ):
            if address is not None:
                await listening(listen(address.host, address.port), address, option)
    except BaseException:
        await server.stop()
        raise
    _ = loop.run_in_executor(None, notify, READY)
    error = await server.stopped
    _ = loop.run_in_executor(None, notify, STOPPING)
    if error is None:
        await server.stop()
    await admin.close()
    await overview.data_size.close()
    if server.has_failed:
        return EXIT_FATAL
    log.info("stopped")
    return 0


async def _led(server: Server) -> None:
    """Wait until a leader is known and what it decided is applied here, but not for long."""
    loop = asyncio.get_running_loop()
    until = loop.time() + LED_S_MAX
    replica = server.replica
    while replica.raft.leader is None or replica.applied < replica.raft.commit:
        if loop.time() > until or server.stopped.done():
            return
        await asyncio.sleep(LED_POLL_S)


def run(settings: Settings, warnings: Sequence[str] = ()) -> int:
    """Run one node; return the exit code of the process.

    0: stopped by a signal. 70: it had to stop (failed disk, corrupt data, broken invariant).

    Args:
        settings: how it is to run.
        warnings: what is to be said about the settings; they are logged.

    Raises:
        SetupError: it cannot start like this; the text says what to do.

    """
    allocator.give_back_what_is_freed()
    descriptors.raise_limit()
    descriptors.enlarge_table()  # before the first thread, which is that of the log's lines
    if not settings.http_tls:
        contexts.do_without_system_authorities()
    level, form = settings.log_level, settings.log_format
    with logs.of_process(level=level, form=form, node=settings.node) as log:
        for warning in warnings:
            log.warning("settings", notice=warning)
        return _run_loop(settings, log)


def _run_loop(settings: Settings, log: Logger) -> int:
    runner = asyncio.Runner(loop_factory=_loop_factory())
    try:
        return runner.run(serve(settings, log))
    except (Fatal, DiskFull) as error:  # a start may need room for a segment of the log
        log.error("this node cannot run", reason=str(error))  # noqa: TRY400 - says all
        return EXIT_FATAL
    finally:
        with suppress(RuntimeError):  # no thread to await the others with: the exit awaits them
            runner.close()


def _loop_factory() -> type[asyncio.AbstractEventLoop] | None:
    if sys.platform == "win32":
        return None
    import uvloop  # noqa: PLC0415 - not there on every platform

    return uvloop.Loop
