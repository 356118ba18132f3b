"""Asking the leader over HTTP."""

from __future__ import annotations

import asyncio
from unittest.mock import patch

import pytest
import uvloop
from aiohttp import web
from aiohttp.test_utils import TestServer

from coordsvc.server.admin.problems import Problem
from coordsvc.server.admin.relay import FORWARDED, Relay
from coordsvc.server.tls.contexts import http_contexts
from tests.certificates import authority, signed
from tests.garbage import left_in_cycles
from tests.name_server import NameServer


class Book:
    def __init__(self, places):
        self.http = lambda name: places.get(name, "")


@pytest.fixture
async def leader():
    """Answer with what was asked; /bad with a problem, /text with no JSON, /gone not at all."""
    seen = []

    async def echo(request):
        seen.append((request.method, request.headers.get(FORWARDED), request.headers.get("X-Own")))
        return web.json_response({"path": request.path})

    async def bad(_request):
        return web.json_response({"code": "overloaded", "detail": "later"}, status=503)

    async def text(_request):
        return web.Response(text='"x"')

    async def gone(request):
        request.transport.abort()
        return web.Response()

    app = web.Application()
    app.router.add_route("*", "/gone", gone)
    app.router.add_route("*", "/good", echo)
    app.router.add_route("*", "/bad", bad)
    app.router.add_route("*", "/text", text)
    server = TestServer(app)
    await server.start_server()
    relay = Relay(Book({"n1": f"127.0.0.1:{server.port}", "dead": "127.0.0.1:1"}))
    yield relay, seen
    await relay.close()
    await server.close()


async def test_a_far_leader_is_given_the_time_of_its_round_trips(leader, monkeypatch):
    near, _seen = leader
    far = Relay(near._book, round_trip_s={"n1": 5.0}.get)
    monkeypatch.setattr("coordsvc.server.admin.relay.ASK_S", 0)
    assert await near.ask("n1", "/good") is None
    assert await far.ask("n1", "/good") == {"path": "/good"}
    await far.close()


async def test_the_leader_is_asked_on_behalf_of_somebody(leader):
    relay, seen = leader
    assert await relay.ask("n1", "/good") == {"path": "/good"}
    assert await relay.order("n1", "/good", {}, {"X-Own": "y"}) == {"path": "/good"}
    assert seen == [("GET", "1", None), ("POST", "1", "y")]


@pytest.mark.parametrize(
    ("name", "path", "told"),
    [
        ("n1", "/text", (504, "outcome_unknown")),
        ("n1", "/gone", (504, "outcome_unknown")),
        ("dead", "/good", (503, "not_leader")),
        ("who", "/good", (503, "not_leader")),
    ],
)
async def test_an_outcome_is_unknown_only_if_the_order_may_have_arrived(leader, name, path, told):
    relay, _ = leader
    assert await relay.ask(name, path) is None
    with pytest.raises(Problem) as refusal:
        await relay.order(name, path, {}, {})
    assert (refusal.value.status, refusal.value.code) == told


async def test_what_the_leader_says_against_it_is_passed_on(leader):
    relay, _ = leader
    with pytest.raises(Problem) as refusal:
        await relay.order("n1", "/bad", {}, {})
    assert (refusal.value.status, refusal.value.code, refusal.value.detail) == (
        503, "overloaded", "later",
    )  # fmt: skip


TOKEN = {"Authorization": "Bearer x"}


@pytest.fixture
async def place():
    """Return what starts a leader, which tells `/version` as given, and notes what it is asked."""
    servers = []

    async def start(version, tls=None):
        asked = []

        async def answer(request):
            asked.append((request.path, "Authorization" in request.headers))
            return web.json_response(version if request.path == "/version" else {})

        app = web.Application()
        app.router.add_route("*", "/{any}", answer)
        servers.append(TestServer(app))
        await servers[-1].start_server(ssl=tls)
        return Book({"n1": f"127.0.0.1:{servers[-1].port}"}), asked

    yield start
    for server in servers:
        await server.close()


async def test_in_the_clear_a_token_goes_only_to_who_answers_in_the_clear(place):
    for version, seen in (
        ({"detail": "over TLS"}, [("/version", False)]),
        ({"coordsvc": "1"}, [("/version", False), ("/do", True)]),
    ):
        book, asked = await place(version)
        relay = Relay(book)
        if len(seen) == 1:
            with pytest.raises(Problem, match=r"over TLS\. Nothing was done"):
                await relay.order("n1", "/do", {}, TOKEN)
        else:
            await relay.order("n1", "/do", {}, TOKEN)
        assert asked == seen
        await relay.close()


async def test_over_tls_the_leader_has_to_be_the_one_that_its_certificate_names(place, tmp_path):
    ca = authority(tmp_path)
    for names in ("IP:127.0.0.1", "IP:10.0.0.1"):
        pair = signed(tmp_path, ca, "node", "/CN=node", names=names)
        tls = http_contexts(
            certificate=pair.certificate, key=pair.key, authorities=(ca.certificate,)
        )
        book, asked = await place({}, tls.accepts)
        relay = Relay(book, lambda tls=tls: tls.dials)
        if names == "IP:127.0.0.1":
            await relay.order("n1", "/do", {}, TOKEN)
            assert asked == [("/do", True)]
        else:
            with pytest.raises(Problem, match="certificate"):
                await relay.order("n1", "/do", {}, TOKEN)
            assert asked == []
        await relay.close()


async def test_a_name_is_not_left_to_the_event_loop(leader, monkeypatch):
    by_number, _ = leader
    relay = Relay(Book({"n1": by_number._book.http("n1").replace("127.0.0.1", "a.test")}))
    monkeypatch.setattr(asyncio.get_running_loop(), "getaddrinfo", None)
    with NameServer(monkeypatch, {"a.test": ["::1", "127.0.0.1"]}):
        with patch("threading.Thread.start", side_effect=RuntimeError):
            assert await relay.ask("n1", "/good") is None
        assert await relay.ask("n1", "/good") == {"path": "/good"}
    await relay.close()


def test_a_leader_that_cannot_be_reached_leaves_no_cycle():
    async def ask_in_vain():
        relay = Relay(Book({"dead": "127.0.0.1:1"}))
        with left_in_cycles() as left:
            assert await relay.ask("dead", "/") is None
            with pytest.raises(Problem):
                await relay.order("dead", "/", {}, {})
            await asyncio.sleep(0.01)
        await relay.close()
        return left

    assert "frame" not in uvloop.run(ask_in_vain())
