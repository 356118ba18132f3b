"""Links over TLS, on the event loop that servers have: its TLS is not that of asyncio."""

import asyncio
import contextlib
import functools
import re
import ssl
import subprocess
import warnings
from pathlib import Path

import pytest
import uvloop

from coordsvc.raft.messages import Heartbeat
from coordsvc.server.peers import links as peer_links
from coordsvc.server.tls.contexts import member_contexts
from coordsvc.server.tls.members import PeerTls
from coordsvc.testing.ports import free_ports
from tests.certificates import authority, signed
from tests.garbage import left_in_cycles
from tests.unit.server.ends import End, Listening, Stranger, finish


def on_uvloop(test):
    @functools.wraps(test)
    def run(**given):
        with warnings.catch_warnings():
            # As errors they would keep the loop from closing when a test fails.
            warnings.simplefilter("ignore", ResourceWarning)
            with asyncio.Runner(loop_factory=uvloop.Loop) as runner:
                runner.run(test(**given))

    return run


OPERATIONS = Path(__file__).parents[4] / "docs" / "operations.md"


class Place:
    """Two authorities, and certificates of theirs."""

    def __init__(self, folder):
        self.folder = folder
        self.ca, self.other = authority(folder), authority(folder, "other")
        self.good = signed(folder, self.ca, "good", "/CN=member")
        self.forged = signed(folder, self.other, "forged", "/CN=member")
        self.elsewhere = signed(folder, self.ca, "elsewhere", "/CN=member", names="DNS:elsewhere")

    def tls(self, pair=None, *, required=True, ca=None):
        pair = pair or self.good
        contexts = member_contexts(
            certificate=pair.certificate,
            key=pair.key,
            authorities=(ca or self.ca).certificate,
        )
        return PeerTls(lambda: contexts, required=required)


@pytest.fixture(scope="module")
def place(tmp_path_factory):
    return Place(tmp_path_factory.mktemp("members"))


@pytest.fixture
def ports():
    return dict(zip("ab", free_ports(2), strict=True))


@contextlib.asynccontextmanager
async def linked(ports, **tls):
    """Have a dial b, each with its own way to speak TLS."""
    ends = [End(name, ports, tls=tls[name], log=Listening()) for name in "ab"]
    ends[1].book.places["a"] = []
    for end in reversed(ends):
        await end.start()
    yield ends
    await finish(*ends)


def made(end):
    return [fields["tls"] for event, fields in end.links.log.infos if event == "link made"]


def refusals(end):
    return [fields["reason"] for event, fields in end.links.log.warnings if event == "link refused"]


@on_uvloop
async def test_messages_of_any_size_go_both_ways_and_the_kernel_knows_the_link(place, ports):
    async with linked(ports, a=place.tls(), b=place.tls()) as (a, b):
        await a.until(lambda: a.told)
        await b.until(lambda: b.told)
        a.links.send([("b", Heartbeat(n, 0, 0)) for n in range(20_000)])
        b.links.send([("a", Heartbeat(4, 0, 0))])
        await a.until(lambda: len(a.told) == 2)
        await b.until(lambda: len(b.told) == 20_001)
        assert b.told[-1] == ("a", Heartbeat(19_999, 0, 0))
        assert a.links.round_trip_s("b") < 1
        assert made(a) == made(b) == [True]
        assert not b.links.strangers
        assert refusals(a) == refusals(b) == []


@on_uvloop
async def test_last_words_arrive(place, ports):
    """As the dismissal of a member that was removed."""
    async with linked(ports, a=place.tls(), b=place.tls()) as (a, b):
        await a.until(lambda: a.told)
        await b.until(lambda: b.told)
        b.members.discard("a")
        b.links.members_changed()
        await a.until(lambda: ("lost", "b") in a.told)
        assert "a is not a member" in str(a.told[1])


@on_uvloop
async def test_a_link_that_takes_nothing_more_is_broken_off(place, ports):
    async with linked(ports, a=place.tls(), b=place.tls()) as (a, b):
        await a.until(lambda: a.told)
        await b.until(lambda: b.told)
        b.links.links["a"]._transport.pause_reading()
        link = a.links.links["b"]
        async with asyncio.timeout(10):
            while a.links.links.get("b") is link:
                link.write(bytes(2**20))
                await asyncio.sleep(0)
        assert a.links.log.warnings[0][0] == "link stuck"


@pytest.mark.parametrize(
    ("dials", "accepts", "secure"),
    [
        ("optional", "none", False),
        ("optional", "optional", True),
        ("optional", "required", True),
        ("none", "optional", False),
        ("required", "optional", True),
    ],
)
@on_uvloop
async def test_each_step_of_a_change_is_linked_with_the_next(place, ports, dials, accepts, secure):
    ways = {"none": None, "optional": place.tls(required=False), "required": place.tls()}
    async with linked(ports, a=ways[dials], b=ways[accepts]) as (a, b):
        await a.until(lambda: a.told)
        await b.until(lambda: b.told)
        assert made(a) == made(b) == [secure]
        assert refusals(a) == []
        assert not b.links.strangers


@on_uvloop
async def test_a_link_in_the_clear_that_breaks_is_tried_over_tls_again(place, ports):
    optional = place.tls(required=False)
    async with linked(ports, a=optional, b=None) as (a, b):
        await a.until(lambda: a.told)
        await finish(b)
        again = End("b", ports, tls=place.tls(), log=Listening())
        again.book.places["a"] = []
        await again.start()
        await a.until(lambda: len(made(a)) == 2)
        assert made(a) == [False, True]
        await finish(again)


@on_uvloop
async def test_so_is_one_that_the_other_made_after_it_had_declined(place, ports):
    optional = place.tls(required=False)
    optional.failed("a", ssl.SSLError())
    async with linked(ports, a=None, b=optional) as (_, b):
        await b.until(lambda: b.told)
        assert optional.context_for("a") is not None


@on_uvloop
async def test_who_speaks_no_tls_is_refused_where_it_is_required(place, ports):
    async with linked(ports, a=None, b=place.tls()) as (a, b):
        await b.until(lambda: refusals(b))
        assert refusals(b)[0].startswith("127.0.0.1 speaks no TLS, and peer-tls is required here")
        assert not a.told
    async with linked(ports, a=place.tls(), b=None) as (a, b):
        await b.until(lambda: refusals(b))
        assert refusals(b) == ["it speaks TLS, and peer-tls is none here"]
        await a.until(lambda: refusals(a))
        assert refusals(a)[0].startswith("b hung up: it speaks no TLS, or does not accept")


@on_uvloop
async def test_a_certificate_of_somebody_else_does_not_count(place, ports):
    trusting = place.tls(place.forged, ca=place.ca)
    async with linked(ports, a=trusting, b=place.tls()) as (a, b):
        await b.until(lambda: refusals(b))
        assert "127.0.0.1 is not let in: unable to get local issuer certificate" in refusals(b)[0]
        assert "peer-tls-ca-file" in refusals(b)[0]
        await a.until(lambda: refusals(a))
        await asyncio.sleep(0.1)  # it goes on trying
        assert len(refusals(a)) == len(refusals(b)) == 1
        assert not a.told + b.told
    async with linked(ports, a=place.tls(), b=trusting) as (a, b):
        await a.until(lambda: refusals(a))
        assert refusals(a)[0].startswith("the certificate of b does not count: unable to get local")
        assert not a.told + b.told


@on_uvloop
async def test_a_certificate_for_another_host_does_not_count(place, ports):
    async with linked(ports, a=place.tls(), b=place.tls(place.elsewhere)) as (a, b):
        await a.until(lambda: refusals(a))
        assert "IP address mismatch, certificate is not valid for '127.0.0.1'" in refusals(a)[0]
        assert refusals(b) == []


@on_uvloop
async def test_a_certificate_for_servers_only_does_not_let_a_caller_in(place, ports):
    only = "IP:127.0.0.1\nextendedKeyUsage=serverAuth"
    server = signed(place.folder, place.ca, "server", "/CN=member", names=only)
    async with linked(ports, a=place.tls(server), b=place.tls()) as (a, b):
        await b.until(lambda: refusals(b))
        assert "certificate purpose" in refusals(b)[0]
        assert not a.told + b.told


@on_uvloop
async def test_a_certificate_that_does_not_count_costs_no_link_while_tls_is_optional(place, ports):
    ways = [place.tls(required=False), place.tls(place.elsewhere, required=False)]
    async with linked(ports, a=ways[0], b=ways[1]) as (a, b):
        await a.until(lambda: a.told)
        await b.until(lambda: b.told)
        assert made(a) == [False]
        assert "certificate is not valid for" in refusals(a)[0]


@on_uvloop
async def test_who_stalls_before_a_key_is_agreed_on_counts_and_is_cut_off(
    place, ports, monkeypatch
):
    monkeypatch.setattr(peer_links, "STRANGERS_MAX", 2)
    b = End("b", ports, tls=place.tls(), log=Listening())
    await b.start()
    idle = [await asyncio.open_connection("127.0.0.1", b.port) for _ in range(2)]
    idle[1][1].write(b"\x16")  # as a handshake begins
    await b.until(lambda: len(b.links.strangers) == 2)
    monkeypatch.setattr(peer_links, "GREETING_S", 0.2)
    idle.append(await asyncio.open_connection("127.0.0.1", b.port))
    await closed(idle[0])
    assert len(b.links.strangers) == 2
    await closed(idle[2])
    assert len(b.links.strangers) == 1
    next(iter(b.links.strangers)).abort()
    await closed(idle[1])
    assert refusals(b) == []
    await finish(b)


async def closed(connection):
    reader, writer = connection
    async with asyncio.timeout(5):
        with contextlib.suppress(ConnectionResetError):
            assert await reader.read() == b""
    writer.close()


@on_uvloop
async def test_who_hangs_up_at_once_is_not_worth_a_word(place, ports):
    b = End("b", ports, tls=place.tls(), log=Listening())
    await b.start()
    _, writer = await asyncio.open_connection("127.0.0.1", b.port)
    await b.until(lambda: b.links.strangers)
    writer.close()
    await b.until(lambda: not b.links.strangers)
    assert b.links.log.warnings == []
    await finish(b)


@on_uvloop
async def test_a_stranger_in_the_clear_greets_where_tls_is_optional(place, ports):
    b = End("b", ports, tls=place.tls(required=False), log=Listening())
    await b.start()
    stranger = await Stranger.dial(b, "a")
    await b.until(lambda: b.told)
    stranger.say(7)
    await b.until(lambda: len(b.told) == 2)
    stranger.writer.close()
    await finish(b)


@on_uvloop
async def test_certificates_made_as_the_documents_say_do(ports, tmp_path):
    (recipe,) = re.findall(r"```sh\n(openssl .*?)```", OPERATIONS.read_text(), re.DOTALL)
    recipe = re.sub(r"10\.0\.0\.\d", "127.0.0.1", recipe)
    subprocess.run(["sh", "-eu", "-c", recipe], cwd=tmp_path, check=True, capture_output=True)
    ca = tmp_path / "members-ca.pem"
    strictly = ["openssl", "verify", "-x509_strict", "-CAfile", ca, tmp_path / "n1.pem"]
    subprocess.run(strictly, check=True, capture_output=True)  # as clients from Python 3.13 on
    ways = {}
    for end, name in zip("ab", ("n1", "n3"), strict=True):
        pair = {"certificate": tmp_path / f"{name}.pem", "key": tmp_path / f"{name}.key"}
        contexts = member_contexts(**pair, authorities=ca)
        ways[end] = PeerTls(lambda contexts=contexts: contexts, required=True)
    async with linked(ports, **ways) as (a, b):
        await a.until(lambda: a.told)
        await b.until(lambda: b.told)
        assert made(a) == made(b) == [True]


def test_who_is_not_there_is_tried_over_tls_again(place):
    tls = place.tls(required=False)
    for error in (ConnectionRefusedError(), TimeoutError(), OSError("no route")):
        assert tls.failed("b", error) is None
        assert tls.context_for("b") is not None
    assert tls.failed("b", ssl.SSLError()) is None
    assert tls.context_for("b") is None
    assert tls.context_for("b") is not None


@pytest.mark.parametrize("said", [b"", b"\x16"])
@on_uvloop
async def test_who_is_cut_off_leaves_no_cycle(place, ports, monkeypatch, said):
    monkeypatch.setattr(peer_links, "GREETING_S", 0.1)
    b = End("b", ports, tls=place.tls())
    await b.start()
    with left_in_cycles() as left:
        stalling = await asyncio.open_connection("127.0.0.1", b.port)
        stalling[1].write(said)
        await closed(stalling)
        await asyncio.sleep(0.01)
    await finish(b)
    assert "PeerSocket" not in left
