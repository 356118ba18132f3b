"""The facts about a real node, asked as operators ask."""

import asyncio
import dataclasses
import os
from dataclasses import replace

import pytest
from kazoo.client import KazooClient

from coordsvc.protocols.zookeeper import ensemble
from coordsvc.protocols.zookeeper.operators import words
from coordsvc.protocols.zookeeper.operators.facts import MemberFacts
from coordsvc.server.metrics import GAUGES
from coordsvc.server.overview import Overview
from coordsvc.server.settings.addresses import Address

ALL = frozenset(words.WORDS)


@pytest.fixture
def flags(request):
    return getattr(request, "param", {})


@pytest.fixture
def overview(node):
    made = Overview(node.server)
    made.attach()
    return made


@pytest.fixture
async def client(node, overview):
    await node.server.clients.listen("127.0.0.1", 0)
    port = node.server.clients.listeners.servers[0].sockets[0].getsockname()[1]
    made = KazooClient(f"127.0.0.1:{port}")
    await asyncio.to_thread(made.start, 10)
    yield made
    await asyncio.to_thread(made.stop)
    await asyncio.to_thread(made.close)
    await node.server.clients.close()


async def ask(node, word):
    port = node.server.clients.listeners.servers[0].sockets[0].getsockname()[1]
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    writer.write(word)
    text = await reader.read()
    writer.close()
    await writer.wait_closed()
    return text.decode()


async def test_words_are_answered_on_the_client_port(node, client, overview):
    await asyncio.to_thread(client.create, "/e", b"12", ephemeral=True)
    await asyncio.to_thread(client.get_children, "/", watch=print)
    text = await ask(node, b"srvr")
    assert text.startswith("Zookeeper version: 3.9")
    assert "Mode: standalone\nNode count: 5\n" in text
    assert await ask(node, b"ruok") == "ruok is not executed because it is not in the whitelist.\n"


@pytest.mark.parametrize("flags", [{"zookeeper-words": "*"}], indirect=True)
async def test_all_words_may_be_allowed(node, client, overview):
    assert await ask(node, b"ruok") == "imok"
    assert await asyncio.to_thread(client.server_version) == (3, 9, 3)
    assert await asyncio.to_thread(client.command, b"isro") == "rw"


async def test_what_clients_do_is_counted(node, client, overview):
    await asyncio.to_thread(client.create, "/e", b"12", ephemeral=True)
    await asyncio.to_thread(client.exists, "/none", watch=print)
    await asyncio.to_thread(client.get_children, "/", watch=print)
    (connection,) = overview.connections()
    assert connection.session == client.client_id[0]
    assert connection.received >= 3
    assert connection.sent >= 4
    assert words.short_name_of(connection.last_op) == "GETC"
    assert connection.timeout_ms == 10_000
    assert [len(list(overview.connections(secure=each))) for each in (False, True)] == [1, 0]
    assert overview.watches() == {connection.session: ["/none", "/"]}
    (session,) = [each for each in overview.sessions() if each.id == connection.session]
    assert session.ephemerals == ("/e",)
    numbers = overview.monitor()
    assert numbers["server_state"] == "standalone"
    assert numbers["ephemerals_count"] == 1
    assert numbers["watch_count"] == 2
    assert [count(node.server) for name, _, count in GAUGES if name == "watches"] == [2]
    assert numbers["packets_received"] >= 3
    assert numbers["approximate_data_size"] > 2
    assert numbers["open_file_descriptor_count"] > 3
    overview.reset_server()
    overview.reset_connections()
    assert overview.server().received == next(overview.connections()).received == 0


async def test_every_word_can_be_said_of_a_real_node(node, client, overview):
    for word in words.WORDS:
        text = "".join(words.answer(word, overview, ALL))
        assert text, word
    assert words.answer("conf", overview, ALL).startswith("clientPort=")
    assert "admin-token" not in overview.initial_configuration()


async def test_a_server_alone_is_no_ensemble(overview):
    assert overview.members() == []
    assert overview.leader() is None
    assert overview.own() is None
    assert overview.config_text() == ""


async def test_the_text_of_the_ensemble_is_made_anew_when_its_members_change(
    node, overview, monkeypatch
):
    made = []
    monkeypatch.setattr(ensemble, "config_text", lambda _all, at: made.append(at) or f"of {at}")
    assert overview.config_text() == overview.config_text() == f"of {made[0]}"
    raft = node.server.replica.raft
    monkeypatch.setattr(type(raft), "membership_at", lambda _raft, _at: (77, raft.membership))
    assert overview.config_text() == overview.config_text() == "of 77"
    assert len(made) == 2


async def test_without_a_leader_it_does_not_serve(node, overview):
    assert overview.is_serving
    node.server.replica.health.condemn(0)
    assert words.answer("srvr", overview, ALL) == words.NOT_SERVING


def test_a_user_without_a_name_is_no_reason_to_say_nothing(overview, monkeypatch):
    def nobody():
        raise KeyError("getpwuid(): uid not found: 10001")

    monkeypatch.setattr("getpass.getuser", nobody)
    monkeypatch.delenv("HOME", raising=False)
    facts = overview.environment()
    assert (facts["user.name"], facts["user.home"]) == (str(os.getuid()), "?")


def test_the_port_for_tls_is_told_if_there_is_one(node, overview):
    assert overview.configuration()["secureClientPort"] == -1
    at = Address("127.0.0.1", 2281)
    node.server.settings = dataclasses.replace(node.server.settings, tls_client_address=at)
    assert overview.configuration()["secureClientPort"] == 2281


@pytest.mark.parametrize(
    ("settings", "is_listed"),
    [
        ({}, True),
        ({"zookeeper_hide_addresses": True}, False),
        ({"tls_client_address": Address("h", 2182)}, False),
    ],
)
async def test_curator_is_not_led_to_ports_that_it_may_be_unable_to_use(
    node, overview, monkeypatch, settings, is_listed
):
    members = [MemberFacts(n, f"h:{n}", "h:2181", "participant") for n in (1, 2)]
    monkeypatch.setattr(Overview, "_members_of", lambda _overview, _view: members)
    monkeypatch.setattr(node.server, "settings", replace(node.server.settings, **settings))
    assert ("h:2181" in overview.config_text()) == is_listed


async def test_a_long_answer_reaches_who_says_more_and_ends_its_half(node, client):
    node.server.clients.words.answer = lambda _word: iter(["line\n"] * 100_000)
    reader, writer = await asyncio.open_connection(*client.hosts[0])
    writer.write(b"cons")
    async with asyncio.timeout(10):
        while not node.server.clients.words.owed:
            await asyncio.sleep(0)
        writer.write(b"\ncons\n")
        writer.write_eof()
        assert await reader.read() == b"line\n" * 100_000
    writer.close()
