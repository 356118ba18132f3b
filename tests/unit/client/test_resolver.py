"""Names while name servers are slow, silent, or of another mind than before."""

import asyncio
import socket
import subprocess
import sys
import threading

import pytest

from coordsvc_client import resolver as module
from coordsvc_client.resolver import Resolver
from tests.garbage import left_in_cycles
from tests.name_server import NameServer

NOBODY_KNOWS = socket.gaierror(socket.EAI_AGAIN, "Temporary failure in name resolution")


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
    names.answers[host] = ["10.9.9.9"]
    assert await Resolver().addresses(host) == (host,)


async def test_no_address_outlives_its_name(names):
    """It may be that of another cluster by now."""
    resolver = Resolver()
    assert await resolver.addresses("a.test") == ("10.0.0.1",)
    names.answers["a.test"] = ["::7", "10.0.0.7", "::7"]
    assert await resolver.addresses("a.test") == ("::7", "10.0.0.7")
    names.answers["a.test"] = NOBODY_KNOWS
    with pytest.raises(socket.gaierror):
        await resolver.addresses("a.test")


async def answered_late(names):
    """Return a resolver whose lookup of a.test was answered when it had been given up."""
    resolver = Resolver()
    names.hold("a.test")
    await give_up_on(resolver, "a.test")
    await names.answer_first("a.test")
    return resolver


async def test_an_answer_that_comes_too_late_serves_the_next_attempt_only(names):
    resolver = await answered_late(names)
    async with asyncio.timeout(5):
        assert await resolver.addresses("a.test") == ("10.0.0.1",)
    await give_up_on(resolver, "a.test")


async def test_a_late_answer_is_not_kept_for_long(names, monkeypatch):
    monkeypatch.setattr(module, "KEPT_S", 0)
    await give_up_on(await answered_late(names), "a.test")


async def test_a_late_failure_fails_no_other_attempt(names):
    names.answers["a.test"] = NOBODY_KNOWS
    await give_up_on(await answered_late(names), "a.test")


async def test_a_question_that_is_lost_holds_up_no_later_one(names):
    resolver = Resolver()
    names.hold("a.test")
    await give_up_on(resolver, "a.test")
    await names.until_held("a.test")
    names.hold_no_more("a.test")
    async with asyncio.timeout(5):
        assert await resolver.addresses("a.test") == ("10.0.0.1",)


async def test_a_silent_name_takes_few_threads_and_holds_up_no_other(names):
    resolver = Resolver()
    names.hold("a.test")
    for _ in range(module.LOOKUPS_MAX):
        await give_up_on(resolver, "a.test")
    with pytest.raises(OSError, match=r"no name server answers for a\.test"):
        async with asyncio.timeout(5):
            await resolver.addresses("a.test")
    for _ in range(module.LOOKUPS_MAX + 1):
        assert await resolver.addresses("b.test") == ("10.0.0.2",)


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
    asyncio.run(names.answer_first("a.test"))  # pytest fails a test for what a thread raises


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


async def test_a_failure_leaves_no_cycle_for_a_node_to_keep(monkeypatch):
    def unknown(*_arguments, **_options):
        raise socket.gaierror(socket.EAI_NONAME, "not known")

    monkeypatch.setattr(socket, "getaddrinfo", unknown)
    others = set(threading.enumerate())
    with left_in_cycles() as left:
        with pytest.raises(socket.gaierror, match="not known"):
            await Resolver().addresses("a.test")
        for thread in set(threading.enumerate()) - others:
            thread.join(10)
        await asyncio.sleep(0)  # what woke this task has the answer
    assert "gaierror" not in left
