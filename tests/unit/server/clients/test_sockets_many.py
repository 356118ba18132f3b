"""Client sockets, when many of them are sent something at once."""

import asyncio
from types import SimpleNamespace

import pytest

from coordsvc.server.clients import slices as module
from coordsvc.server.clients import sockets
from coordsvc.server.clients.together import FEW
from tests.unit.server.clients import test_sockets
from tests.unit.server.clients.test_sockets import begin
from tests.unit.server.echo import EchoTalk

port = test_sockets.port


@pytest.mark.parametrize("language", ["hall", "zookeeper"])
@pytest.mark.parametrize(
    ("traffic", "slices"),
    [(None, [1, 2, 4, 4, 1]), ("bytes_in", [1, 2, 1, 2, 4, 2]), ("bytes_out", [1, 2, 1, 2, 4, 2])],
)
async def test_events_leave_in_slices_that_grow_while_nobody_else_is_served(
    port, monkeypatch, language, traffic, slices
):
    monkeypatch.setattr(module, "TOLD_PER_TURN", 1)
    monkeypatch.setattr(module, "TOLD_PER_TURN_MAX", 4)
    monkeypatch.setattr(sockets, "monotonic_ms", lambda: 0)
    dialled = [await begin(port) for _ in range(sum(slices))]
    for talk in EchoTalk.made:
        talk.out, talk.told, talk.went_on = b"event", True, 0
    getattr(port, language).told.extend(EchoTalk.made)
    sent: list[int] = []
    for turn in range(len(slices)):
        if traffic and turn == 2:
            setattr(port.driver.counters, traffic, getattr(port.driver.counters, traffic) + 1)
        port.flush()
        sent.append([talk.out for talk in EchoTalk.made].count(b"") - sum(sent))
    assert sent == slices
    assert not any(talk.told for talk in EchoTalk.made)
    assert all(talk.went_on == (language == "zookeeper") for talk in EchoTalk.made)
    for reader, writer in dialled:
        async with asyncio.timeout(5):
            assert await reader.readexactly(5) == b"event"
        writer.close()


async def test_both_languages_make_up_for_a_wait(port, monkeypatch):
    monkeypatch.setattr(module, "TOLD_PER_TURN", 1)
    monkeypatch.setattr(module, "TOLD_PER_MS_WAITED", 1)
    for hall in (port.hall, port.zookeeper):
        hall.told.extend(EchoTalk(hall, "") for _ in range(9))
    for now, left in ((100, 8), (103, 5), (105, 3)):
        monkeypatch.setattr(sockets, "monotonic_ms", lambda now=now: now)
        port.driver.counters.bytes_in += 1
        port.flush()
        assert len(port.hall.told) == len(port.zookeeper.told) == left


@pytest.mark.parametrize("has_kernel", [True, False])
async def test_each_of_many_gets_its_own_and_the_last_word_too(port, has_kernel):
    if not has_kernel:
        port._together = None
    dialled = [await begin(port) for _ in range(2 * FEW)]
    for number, talk in enumerate(EchoTalk.made):
        talk.out, talk.closed = b"%03d" % number, number % 2 == 0
    port.hall.dirty += EchoTalk.made
    port.flush()
    for number, (reader, writer) in enumerate(dialled):
        async with asyncio.timeout(5):
            assert await reader.readexactly(3) == b"%03d" % number
            assert number % 2 or await reader.read() == b"", "and that was the end"
        writer.close()


async def test_few_are_sent_to_one_by_one(port, monkeypatch):
    added = []
    monkeypatch.setattr(port, "_together", SimpleNamespace(add=added.append, leave=added.clear))
    dialled = [await begin(port) for _ in range(FEW)]
    for talk in EchoTalk.made:
        talk.out = b"answer"
    port.hall.dirty += EchoTalk.made
    port.flush()
    for reader, writer in dialled:
        async with asyncio.timeout(5):
            assert await reader.readexactly(6) == b"answer"
        writer.close()
    port._together = None
