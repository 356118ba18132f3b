"""Who may change something over HTTP."""

from __future__ import annotations

import asyncio

import pytest

from coordsvc.server.admin.access import Access, in_private
from coordsvc.server.admin.problems import Problem

TOKEN = "0123456789abcdef"


class Request:
    def __init__(self, remote="127.0.0.1", **headers):
        self.remote = remote
        self.headers = {"Host": "n1:8181"} | headers


class Book:
    def peer_hosts(self):
        return ["10.0.0.1", "10.0.0.2", "no-such-host.invalid", "db..example"]

    def http_hosts(self):
        return ["n1.example"]


def access(token=""):
    return Access(Book(), token)


@pytest.mark.parametrize("remote", ["127.0.0.1", "::1", "::ffff:127.0.0.1", "10.0.0.2"])
async def test_this_machine_and_the_members_may_change_things(remote):
    await access().check(Request(remote))


@pytest.mark.parametrize("remote", ["10.0.0.3", "192.168.0.1", "", None, "::ffff:10.0.0.9"])
async def test_others_may_not_without_a_token(remote):
    with pytest.raises(Problem) as refusal:
        await access().check(Request(remote))
    assert (refusal.value.status, refusal.value.code) == (403, "denied")


@pytest.mark.parametrize("header", ["Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Proto"])
async def test_who_comes_through_a_proxy_on_this_machine_is_not_on_it(header):
    with pytest.raises(Problem) as refusal:
        await access().check(Request("127.0.0.1", **{header: "10.9.9.9"}))
    assert refusal.value.status == 403
    await access(TOKEN).check(Request(**{header: "x", "Authorization": f"Bearer {TOKEN}"}))


async def test_with_a_token_it_counts_from_anywhere_and_nothing_else_does():
    guarded = access(TOKEN)
    await guarded.check(Request("10.9.9.9", Authorization=f"Bearer {TOKEN}"))
    for headers in ({}, {"Authorization": "Bearer wrong"}, {"Authorization": TOKEN}):
        with pytest.raises(Problem) as refusal:
            await guarded.check(Request("127.0.0.1", **headers))
        assert refusal.value.status == 401


async def test_members_pass_the_token_on():
    assert access(TOKEN).forwarding_headers == {"Authorization": f"Bearer {TOKEN}"}
    assert access().forwarding_headers == {}


@pytest.mark.parametrize("origin", ["http://evil.example", "null", "http://n1:9999", "http://["])
async def test_a_page_from_elsewhere_changes_nothing(origin):
    with pytest.raises(Problem) as refusal:
        await access().check(Request(Origin=origin))
    assert refusal.value.status == 403


@pytest.mark.parametrize("host", ["127.0.0.1", "[::1]", "localhost", "n1.example"])
async def test_a_page_of_this_very_port_may(host):
    await access().check(Request(Host=f"{host}:8181", Origin=f"http://{host}:8181"))


@pytest.mark.parametrize("host", ["evil.example:8181", "evil.example", "", "["])
async def test_a_page_that_gave_our_address_its_own_name_changes_nothing(host):
    """Its name can be made to lead to 127.0.0.1 once the page is loaded: DNS rebinding."""
    with pytest.raises(Problem) as refusal:
        await access().check(Request(Host=host, Origin=f"http://{host}"))
    assert refusal.value.status == 403


async def test_the_token_says_more_than_any_name():
    headers = {"Host": "proxy.example", "Origin": "http://proxy.example"}
    await access(TOKEN).check(Request(Authorization=f"Bearer {TOKEN}", **headers))
    with pytest.raises(Problem) as refusal:
        await access(TOKEN).check(Request(Authorization="Bearer \udcff", **headers))
    assert refusal.value.status == 401


@pytest.mark.parametrize(
    ("method", "path"),
    [
        ("POST", "/v1/locks/l/break"),
        ("DELETE", "/v1/sessions/1"),
        ("POST", "/v1/cluster/leader"),
    ],
)
async def test_everything_that_changes_something_is_guarded(node, method, path):
    response = await node.http.request(method, path, headers={"Origin": "http://evil.example"})
    assert response.status == 403


@pytest.mark.parametrize(
    ("path", "header", "status"),
    [
        (b"/v1/fence/check", b"Content-Encoding: gzip", b"400"),
        (b"/v1/cluster/leader", b"Origin: \xff", b"403"),
        (b"/v1/fence/check", b"Expect: \xff", b""),
    ],
)
async def test_a_stranger_s_nonsense_is_not_logged(node, caplog, path, header, status):
    await node.site.listen("127.0.0.1", 0)
    reader, writer = await asyncio.open_connection(*node.site.addresses[0])
    head = b"POST %b HTTP/1.1\r\nHost: n1\r\nContent-Length: 4\r\nConnection: close\r\n" % path
    writer.write(head + header + b"\r\n\r\nabcd")
    async with asyncio.timeout(5):
        assert (await reader.read()).startswith(b"HTTP/1.1 " + status)
    writer.close()
    assert not caplog.records


async def test_answers_forbid_browsers_to_make_more_of_them(node):
    response = await node.http.get("/livez")
    assert response.headers["X-Content-Type-Options"] == "nosniff"
    assert "default-src 'none'" in response.headers["Content-Security-Policy"]
    assert response.headers["Server"] == "coordsvc"


class Wire:
    """The way on which a request came."""

    def __init__(self, there, here, *, secure):
        self.get_extra_info = {
            "peername": (there, 50_000) if there else None,
            "sockname": (here, 8181),
            "sslcontext": object() if secure else None,
        }.get


@pytest.mark.parametrize(
    ("there", "here", "secure", "answered"),
    [
        ("10.0.0.2", "10.0.0.1", True, True),
        ("10.0.0.2", "10.0.0.1", False, False),
        ("10.0.0.1", "10.0.0.1", False, True),
        ("127.0.0.1", "127.0.0.5", False, True),
        ("::1", "::1", False, True),
        ("fe80::2%eth0", "fe80::1%eth0", False, False),
        (None, "10.0.0.1", False, False),
        (None, None, False, False),
    ],
)
async def test_in_the_clear_only_this_machine_is_answered(there, here, secure, answered):
    async def handler(_request):
        return "told"

    request = Request()
    request.secure = True  # so it may say itself: GET https://...
    request.transport = Wire(there, here, secure=secure) if here else None
    if answered:
        assert await in_private(request, handler) == "told"
    else:
        with pytest.raises(Problem, match="https://") as refusal:
            await in_private(request, handler)
        assert (refusal.value.status, refusal.value.code) == (400, "tls_required")
