"""Links that fall silent while their connection stands, as behind a proxy."""

import asyncio
import time

import msgpack
import pytest

from coordsvc.protocols.peer.conversation import MAGIC, VERSION
from coordsvc.server.peers import pulse
from coordsvc.testing.ports import free_ports
from tests.unit.server.ends import End, Listening, Stranger, finish

BEAT_S = 0.02
LONG_S = 3 * pulse.BORNE_BEATS_MIN * BEAT_S


@pytest.fixture
def ports(monkeypatch):
    monkeypatch.setattr(pulse, "BEAT_S", BEAT_S)
    return dict(zip("ab", free_ports(2), strict=True))


async def test_a_link_on_which_nothing_comes_is_ended(ports):
    b = End("b", ports)
    b.links.log = Listening()
    await b.start()
    silent = await Stranger.dial(b, "a")
    await b.until(lambda: b.told == [("made", "a"), ("lost", "a")])
    assert [said for said, _ in b.links.log.warnings] == ["link silent"]
    silent.writer.close()
    await finish(b)


async def test_silence_is_borne_for_longer_than_any_election_timeout(ports):
    b = End("b", ports)
    b.driver.replica.election_ms = 60_000
    await b.start()
    silent = await Stranger.dial(b, "a")
    await b.until(lambda: b.told)
    await asyncio.sleep(LONG_S)
    assert b.told == [("made", "a")]
    silent.writer.close()
    await finish(b)


async def test_a_link_that_has_ended_beats_no_more(ports):
    b = End("b", ports)
    await b.start()
    gone = await Stranger.dial(b, "a")
    await b.until(lambda: b.told)
    link = b.links.links["a"]
    gone.writer.close()
    await link.ended
    written = []
    link.write = written.append
    await asyncio.sleep(LONG_S)
    assert not written
    await finish(b)


async def test_an_idle_link_outlasts_a_standstill_and_its_beats_are_no_news_to_raft(ports):
    a, b = End("a", ports), End("b", ports)
    b.book.places["a"] = []
    await b.start()
    await a.start()
    await a.until(lambda: a.told)
    time.sleep(LONG_S)
    await asyncio.sleep(LONG_S)
    assert (a.told, b.told) == ([("made", "b")], [("made", "a")])
    assert not a.driver.replica.parts
    await finish(a, b)


async def test_an_older_program_is_sent_no_beats_and_need_send_none(ports):
    b = End("b", ports)
    await b.start()
    reader, writer = await asyncio.open_connection("127.0.0.1", b.port)
    body = msgpack.packb([MAGIC, VERSION, "one", "a", "b", 1, ["", "", ""], 3, [], 0, 0, 0, []])
    writer.write(len(body).to_bytes(4, "big") + body)
    await reader.readexactly(int.from_bytes(await reader.readexactly(4), "big"))
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(reader.read(1), LONG_S)
    assert b.told == [("made", "a")]
    writer.close()
    await finish(b)
