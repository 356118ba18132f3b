"""Large values on their way to many clients, which echo."""

import asyncio

import pytest

from coordsvc.server.clients.sockets import BYTES_PER_TURN
from tests.unit.server.clients import test_sockets
from tests.unit.server.clients.test_sockets import begin
from tests.unit.server.echo import EchoTalk

port = test_sockets.port


@pytest.mark.parametrize("language", ["hall", "zookeeper"])
@pytest.mark.parametrize("told", [True, False])
async def test_what_is_large_leaves_in_slices_too_and_at_the_end_all_of_it(port, language, told):
    dialled = [await begin(port) for _ in range(6)]
    hall = getattr(port, language)
    for talk in EchoTalk.made:
        talk.out, talk.told, talk.unsent_bytes = b"large", told, BYTES_PER_TURN // 2
    EchoTalk.made[-1].unsent_bytes = 5
    (hall.told if told else hall.dirty).extend(EchoTalk.made)
    port.flush()
    assert [talk.out for talk in EchoTalk.made] == [b"", b"", *[b"large"] * 3, b""]
    assert [talk.told for talk in EchoTalk.made] == [False, False, *[told] * 3, False]
    await port.close()
    for reader, writer in dialled:
        async with asyncio.timeout(5):
            assert await reader.readexactly(5) == b"large"
        writer.close()


async def test_answers_that_are_given_on_the_spot_have_their_share_of_a_turn_too(port):
    dialled = [await begin(port) for _ in range(4)]
    port.flush()
    for talk in EchoTalk.made:
        talk.out = bytes(BYTES_PER_TURN // 2)
        port.connections[talk].data_received(b"?")
    assert [bool(talk.out) for talk in EchoTalk.made] == [False, False, True, True]
    for reader, _ in dialled:
        async with asyncio.timeout(5):
            await reader.readexactly(BYTES_PER_TURN // 2 + 1)
    port.flush()
    port.connections[EchoTalk.made[0]].data_received(b"?")
    assert not EchoTalk.made[0].out, "in the next turn there is room again"
    for _, writer in dialled:
        writer.close()
