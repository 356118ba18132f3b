"""Names while name servers are slow, silent, or of another mind than before."""

import asyncio
import socket
import subprocess
import sys
import threading

import pytest

from coordsvc_client import resolver as module
from coordsvc_client.resolver import Resolver
from tests.name_server import NameServer

NOBODY_KNOWS = socket.gaierror(socket.EAI_AGAIN, "Temporary failure in name resolution")
NO_SUCH_NAME = socket.gaierror(socket.EAI_NONAME, "Name or service not known")


@pytest.fixture
def names(monkeypatch):
    with NameServer(monkeypatch, {"a.test": ["10.0.0.1"], "b.test": ["10.0.0.2"]}) as server:
        yield server


async def give_up_on(resolver, host):
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(0.01):
            await resolver.addresses(host)


@pytest.mark.parametrize("host", ["10.0.0.9", "::3"])
async def test_a_number_is_not_asked_for(names, host):
    assert await Resolver().addresses(host) == (host,)
    assert names.asked == []


async def test_a_host_that_has_moved_is_found_at_once(names, monkeypatch):
    monkeypatch.setattr(module, "FRESH_S", 30)
    resolver = Resolver()
    assert await resolver.addresses("a.test") == ("10.0.0.1",)
    names.answers["a.test"] = ["::7", "10.0.0.7", "::7"]
    assert await resolver.addresses("a.test") == ("::7", "10.0.0.7")


async def test_an_answer_that_comes_too_late_serves_the_next_attempt(names):
    resolver = Resolver()
    names.hold("a.test")
    await give_up_on(resolver, "a.test")
    await names.answer_one("a.test")
    async with asyncio.timeout(5):
        assert await resolver.addresses("a.test") == ("10.0.0.1",)


async def test_a_silent_name_takes_one_thread_and_holds_up_no_other(names):
    resolver = Resolver()
    names.hold("a.test")
    for _ in range(10):
        await give_up_on(resolver, "a.test")
    assert await resolver.addresses("b.test") == ("10.0.0.2",)
    assert sorted(names.asked) == ["a.test", "b.test"]


async def test_who_gives_up_leaves_the_answer_to_the_others(names):
    resolver = Resolver()
    names.hold("a.test")
    patient = asyncio.create_task(resolver.addresses("a.test"))
    await give_up_on(resolver, "a.test")
    await names.answer_one("a.test")
    assert await patient == ("10.0.0.1",)


async def test_the_last_answer_stands_until_the_name_is_said_to_be_gone(names, monkeypatch):
    monkeypatch.setattr(module, "FRESH_S", 30)
    resolver = Resolver()
    await resolver.addresses("a.test")
    names.answers["a.test"] = NOBODY_KNOWS
    assert await resolver.addresses("a.test") == ("10.0.0.1",)
    for error in (NO_SUCH_NAME, NOBODY_KNOWS):
        names.answers["a.test"] = error
        with pytest.raises(socket.gaierror, match=error.strerror):
            await resolver.addresses("a.test")


async def test_what_is_no_name_is_an_error_like_any_other():
    with pytest.raises(OSError, match=r"a\.\.b is not the name of a host"):
        await Resolver().addresses("a..b")


async def test_without_a_thread_this_attempt_fails_and_not_the_next(names, monkeypatch):
    def refuse(_thread):
        raise RuntimeError("can't start new thread")

    resolver = Resolver()
    with monkeypatch.context() as patch:
        patch.setattr(threading.Thread, "start", refuse)
        with pytest.raises(OSError, match="can't start new thread"):
            await resolver.addresses("a.test")
    assert await resolver.addresses("a.test") == ("10.0.0.1",)


def test_an_answer_after_the_end_of_the_loop_is_dropped_in_silence(names):
    names.hold("a.test")
    asyncio.run(give_up_on(Resolver(), "a.test"))
    asyncio.run(names.answer_one("a.test"))  # pytest fails a test for what a thread raises


def test_a_program_ends_while_a_lookup_hangs():
    program = """
import asyncio, socket, threading
from coordsvc_client.resolver import Resolver
socket.getaddrinfo = lambda *_, **__: threading.Event().wait()
async def main():
    await asyncio.wait({asyncio.create_task(Resolver().addresses("a.test"))}, timeout=0.01)
asyncio.run(main())
"""
    subprocess.run([sys.executable, "-c", program], timeout=30, check=True)
