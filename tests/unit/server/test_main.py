"""One node from start to signal."""

import asyncio
import fcntl
import gc
import os
import signal
import socket
import ssl
from dataclasses import replace
from pathlib import Path

import pytest

from coordsvc.base.errors import CorruptData, DiskFailed, DiskFull, SetupError
from coordsvc.base.ports import SilentLogger
from coordsvc.server import main
from coordsvc.server.settings.config import resolve
from coordsvc.storage.layout import DataFolder
from tests.certificates import authority


def settings_in(folder):
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(3)]
    peer, client, http = (each.getsockname()[1] for each in sockets)
    for each in sockets:
        each.close()
    flags = {
        "data-dir": str(folder),
        "peer-address": f"127.0.0.1:{peer}",
        "client-address": f"127.0.0.1:{client}",
        "http-address": f"127.0.0.1:{http}",
        "members": f"n1=127.0.0.1:{peer}/{client}/{http}",
    }
    return resolve(flags=flags, environment={}).settings


@pytest.fixture
def settings(tmp_path):
    return settings_in(tmp_path / "data")


async def test_a_signal_ends_it_well(settings):
    loop = asyncio.get_running_loop()
    loop.call_later(0.3, os.kill, os.getpid(), signal.SIGTERM)
    async with asyncio.timeout(10):
        assert await main.serve(settings, SilentLogger()) == 0


async def test_a_signal_ends_it_while_it_waits_for_a_promise_which_is_then_still_due(settings):
    folder = DataFolder.open(settings.data_dir, cluster=settings.cluster, node=settings.node)
    folder.note_sticky(60_000)
    folder.close()
    asyncio.get_running_loop().call_later(0.3, os.kill, os.getpid(), signal.SIGTERM)
    async with asyncio.timeout(10):
        assert await main.serve(settings, SilentLogger()) == 0
    folder = DataFolder.open_existing(settings.data_dir)
    folder.close()
    assert folder.identity.sticky_ms == 60_000


async def test_a_fatal_error_ends_it_with_a_code_of_its_own(settings, monkeypatch):
    doomed = []

    class Doomed(main.Server):
        async def start(self):
            await super().start()
            doomed.append(self)
            asyncio.get_running_loop().call_later(0.05, self.driver.fail, DiskFailed("gone"))

    monkeypatch.setattr(main, "Server", Doomed)
    async with asyncio.timeout(10):
        assert await main.serve(settings, SilentLogger()) == main.EXIT_FATAL
    await doomed[0].stop()  # the process would be gone


async def test_so_does_one_that_comes_while_it_stops(settings, monkeypatch):
    class Doomed(main.Server):
        async def start(self):
            await super().start()
            self.request_stop()
            self.driver.fail(DiskFailed("gone"))

    monkeypatch.setattr(main, "Server", Doomed)
    async with asyncio.timeout(10):
        assert await main.serve(settings, SilentLogger()) == main.EXIT_FATAL


async def test_a_folder_is_released_when_the_start_fails(settings):
    host, port = settings.client_address.host, settings.client_address.port
    with socket.create_server((host, port)), pytest.raises(SetupError):
        await main.serve(settings, SilentLogger())
    again = main.Server(settings, SilentLogger())
    await again.driver.close()
    again.folder.close()


async def test_the_collector_never_looks_at_what_was_loaded(settings):
    server = main.Server(settings, SilentLogger())
    await server.driver.close()
    server.folder.close()
    assert gc.isenabled()
    assert gc.is_tracked(server.replica.machine)
    assert not any(each is server.replica.machine for each in gc.get_objects())


async def test_a_node_whose_log_is_gone_does_not_start_as_a_new_one(settings):
    first = main.Server(settings, SilentLogger())
    await first.driver.close()
    first.folder.close()
    for each in (settings.data_dir / "log").glob("*.log"):
        each.unlink()
    with pytest.raises(SetupError, match="members replace"):
        main.Server(settings, SilentLogger())


@pytest.mark.parametrize("error", [CorruptData("bits"), DiskFull("no room for the log")])
def test_damage_and_lack_of_room_are_one_line_and_a_code(settings, monkeypatch, error):
    async def damaged(settings, log):
        raise error

    monkeypatch.setattr(main, "serve", damaged)
    monkeypatch.setenv("SSL_CERT_FILE", "")  # to have it put back
    assert main.run(settings) == main.EXIT_FATAL


def test_the_table_of_descriptors_is_enlarged_before_a_node_has_threads(settings, monkeypatch):
    copies = []

    async def serve(_settings, _log):
        assert not Path(f"/proc/self/fd/{copies[0]}").exists()
        return len(copies)

    def high_copy(low):
        copies.append(fcntl.fcntl(low, fcntl.F_DUPFD, 500))
        return copies[-1]

    monkeypatch.setattr(main.descriptors, "high_copy", high_copy)
    monkeypatch.setattr(main, "serve", serve)
    monkeypatch.setenv("SSL_CERT_FILE", "")  # to have it put back
    assert main.run(settings) == 1


@pytest.mark.parametrize("http_tls", [False, True])
def test_the_authorities_of_the_system_are_read_only_for_http_over_tls(
    settings, monkeypatch, tmp_path, http_tls
):
    async def trusted(_settings, _log):
        return len(ssl.create_default_context().get_ca_certs())

    monkeypatch.setenv("SSL_CERT_FILE", str(authority(tmp_path).certificate))
    monkeypatch.setattr(main, "serve", trusted)
    assert main.run(replace(settings, http_tls=http_tls)) == int(http_tls)
