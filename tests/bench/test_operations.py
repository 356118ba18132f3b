"""Operations counted, not seconds: a guard of the hot path that a busy machine cannot upset.

First, three replicas with a real client's and a real server's conversation in memory, moved in
lockstep, where every count is the same in every run. Then three real servers in one process,
for what only the event loop shows: syncs, writes to sockets, tasks.

The bounds are a little above what is needed now. Raise one only with a reason that is worth it.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable
from itertools import cycle

import pytest

from coordsvc.base.ports import SilentLogger
from coordsvc.server.clients.sockets import ClientSocket
from coordsvc.server.clients.together import Together
from coordsvc.server.peers.links import PeerSocket
from coordsvc.server.server import Server
from coordsvc.server.settings.config import resolve
from coordsvc.testing.ports import free_ports
from coordsvc_client import connect
from coordsvc_client.requests import Done
from coordsvc_client.wire import codes, ops
from tests.bench.bare import connect_bare
from tests.bench.counting import Calls
from tests.bench.lockstep import OUTSTANDING, PATH, VALUE, Group
from tests.garbage import left_in_cycles

WRITES = 1_000
BATCHES = WRITES // OUTSTANDING
CONNECTIONS = 100


@pytest.fixture(scope="module")
def group() -> Group:
    group = Group()
    group.begin()
    group.write(OUTSTANDING)
    group.clear()
    with group.encodings.watched():
        group.write(WRITES)
    return group


def test_what_is_asked_together_shares_one_sync_on_each_node(group: Group) -> None:
    for node in group.nodes.values():
        assert 0 < node.counts["syncs"] <= BATCHES + 2, node.counts


def test_what_is_asked_together_goes_to_each_follower_in_one_message(group: Group) -> None:
    assert 2 * (BATCHES - 1) <= group.leader.counts["appends"] <= 2 * BATCHES + 4


def test_the_leader_sends_little_beside_appends(group: Group) -> None:
    assert group.leader.counts["messages"] <= 2 * BATCHES + 8, group.leader.counts


def test_a_follower_acknowledges_once_for_each_batch(group: Group) -> None:
    for node in group.followers:
        assert node.counts["messages"] <= BATCHES + 4, node.counts


def test_a_turn_writes_once_to_each_peer(group: Group) -> None:
    assert group.leader.counts["peer writes"] <= 2 * BATCHES + 8, group.leader.counts


def test_answers_of_a_turn_leave_in_one_write(group: Group) -> None:
    assert 0 < group.leader.counts["client writes"] <= BATCHES + 2, group.leader.counts


@pytest.mark.parametrize(("outstanding", "most"), [(1, 366), (OUTSTANDING, 44.5)])
def test_a_write_takes_few_calls_in_all_of_leader_followers_and_client(
    outstanding: int, most: float
) -> None:
    group = Group()
    group.begin()
    group.write(OUTSTANDING)
    requests = group.client.requests

    def write(count: int) -> None:
        group.ask(
            lambda done: requests.mutate(ops.SET, (PATH, VALUE, -1, ()), done),
            count=count,
            outstanding=outstanding,
        )

    write(outstanding)
    count = WRITES if outstanding > 1 else 100
    with Calls() as calls:
        write(count)
    each = calls.count / count
    assert each <= most, f"{each:.1f} calls for a write"
    assert not calls.interpreted(at_least=count)


def test_three_replicas_with_nothing_to_do_take_few_calls() -> None:
    group = Group()
    group.begin()

    def rest(ms: int) -> None:
        end = group.now + ms
        group.until(lambda: group.now >= end, ms=50)

    rest(1_000)
    with Calls() as calls:
        rest(5_000)
    assert calls.count / 5 <= 5_850, f"{calls.count / 5:.0f} calls a second"


def lock_and_unlock(group: Group, path: str, done: Done) -> None:
    """Take a lock that nobody else wants, and give it back."""
    mutate = group.client.requests.mutate

    def acquired(code: int, _revision: int, value: object) -> None:
        assert isinstance(value, list)
        mutate(ops.RELEASE, (path, value[1]), done)

    mutate(ops.ACQUIRE, (path, False, True, 0, ""), acquired)


def create_and_delete(group: Group, path: str, done: Done) -> None:
    """Make a node and remove it."""
    mutate = group.client.requests.mutate

    def created(code: int, _revision: int, _value: object) -> None:
        assert code == codes.OK
        mutate(ops.DELETE, (f"{path}-x", -1, False, ()), done)

    mutate(ops.CREATE, (f"{path}-x", VALUE, ops.PERSISTENT, False, False, 0, ()), created)


@pytest.mark.parametrize(("pair", "most"), [(lock_and_unlock, 83), (create_and_delete, 95)])
def test_a_pair_of_writes_takes_few_calls_in_all(
    pair: Callable[[Group, str, Done], None], most: int
) -> None:
    group = Group()
    group.begin()
    paths = [f"/bench/{number}" for number in range(OUTSTANDING)]
    mutate = group.client.requests.mutate
    create = [ops.CONTAINER, False, True, 0, ()]
    for path in paths:
        mutate(ops.CREATE, (path, b"", *create), lambda *_: None)
    again = cycle(paths)

    def run(count: int) -> None:
        group.ask(lambda done: pair(group, next(again), done), count=count, outstanding=OUTSTANDING)

    run(OUTSTANDING)
    with Calls() as calls:
        run(WRITES)
    each = calls.count / WRITES
    assert each <= most, f"{each:.1f} calls for {pair.__name__}"
    assert not calls.interpreted(at_least=WRITES)


def test_a_lone_write_takes_two_turns_of_the_leader_and_one_of_each_follower() -> None:
    # To send it and to answer it; to log it. What is only taken note of needs none, and neither
    # does an acknowledgement.
    group = Group()
    group.begin()
    group.write(OUTSTANDING)
    for _ in range(10):
        group.step()
    group.clear()
    requests = group.client.requests
    group.ask(
        lambda done: requests.mutate(ops.SET, (PATH, VALUE, -1, ()), done), count=100, outstanding=1
    )
    assert group.leader.counts["turns"] <= 2 * 100 + 2, group.leader.counts
    for node in group.followers:
        assert node.counts["turns"] <= 100 + 2, node.counts


def test_the_log_holds_little_beside_what_the_client_sent(group: Group) -> None:
    # 100 of data, 16 of path; op, serial, floor, guards, session, term, stamp and framing.
    for node in group.nodes.values():
        each = node.counts["logged bytes"] / WRITES
        assert 116 < each <= 150, f"{node.name} logs {each:.0f} bytes for a write"


def test_the_leader_encodes_a_run_of_entries_once_for_its_log_and_all_followers(
    group: Group,
) -> None:
    encoder = id(group.leader.replica.encoder)
    asked, encoded = group.encodings.asked[encoder], group.encodings.encoded[encoder]
    assert asked >= 3 * (BATCHES - 1)
    assert encoded <= BATCHES + 2, f"{encoded} of {asked} encoded anew"


def test_a_follower_encodes_a_run_of_entries_once(group: Group) -> None:
    for node in group.followers:
        assert 0 < group.encodings.encoded[id(node.replica.encoder)] <= BATCHES + 2


# Three servers on real sockets and disks.


async def leader_of(servers: list[Server]) -> Server:
    async with asyncio.timeout(20):
        while not any(s.replica.leading and s.replica.applied for s in servers):
            await asyncio.sleep(0.01)
    return next(server for server in servers if server.replica.leading)


@pytest.fixture
async def servers(tmp_path):
    ports = free_ports(9)
    members = ",".join(
        f"n{i}=127.0.0.1:{ports[3 * i]}/{ports[3 * i + 1]}/{ports[3 * i + 2]}" for i in range(3)
    )
    started = []
    for i in range(3):
        flags = {
            "node": f"n{i}",
            "cluster": "bench",
            "data-dir": str(tmp_path / f"n{i}"),
            "peer-address": f"127.0.0.1:{ports[3 * i]}",
            "client-address": f"127.0.0.1:{ports[3 * i + 1]}",
            "http-address": f"127.0.0.1:{ports[3 * i + 2]}",
            "members": members,
        }
        server = Server(resolve(flags=flags, environment={}).settings, SilentLogger())
        await server.start()
        started.append(server)
    yield started
    for server in started:
        server.replica.stopping = True
        await server.clients.close()
        await server.links.close()
        await server.driver.close()
        server.collector.close()
        server.folder.close()


async def test_a_write_needs_no_task_and_shares_syncs_and_socket_writes(
    servers: list[Server], monkeypatch: pytest.MonkeyPatch
) -> None:
    leader = await leader_of(servers)
    counts: Counter[str] = Counter()
    peer_write, client_flush = PeerSocket.write, ClientSocket.flush

    def counted_write(socket: PeerSocket, data: bytes) -> None:
        counts["peer writes"] += 1
        peer_write(socket, data)

    def counted_flush(socket: ClientSocket, *together: Together | None) -> None:
        counts["client writes"] += 1
        client_flush(socket, *together)

    def counted_task(loop, work, **options):
        counts["tasks"] += 1
        return asyncio.Task(work, loop=loop, **options)

    address = str(leader.settings.client_address)
    async with connect(address, prefer_leader=False, session_timeout=30.0) as client:
        await client.put(PATH, VALUE, parents=True)
        loop = asyncio.get_running_loop()
        finished = asyncio.Event()
        left, errors = WRITES, 0

        def ask() -> None:
            client.submit(ops.SET, (PATH, VALUE, -1, []), done)

        def done(code: int, _revision: int, _value: object) -> None:
            nonlocal left, errors
            errors += code != codes.OK
            left -= 1
            if left >= OUTSTANDING:
                ask()
            elif not left:
                finished.set()

        syncs = [server.counters.sync_seconds.count for server in servers]
        monkeypatch.setattr(PeerSocket, "write", counted_write)
        monkeypatch.setattr(ClientSocket, "flush", counted_flush)
        loop.set_task_factory(counted_task)
        for _ in range(OUTSTANDING):
            ask()
        async with asyncio.timeout(30):
            await finished.wait()
        loop.set_task_factory(None)
    syncs = [s.counters.sync_seconds.count - n for s, n in zip(servers, syncs, strict=True)]
    assert errors == 0
    assert counts["tasks"] <= 10, counts
    assert counts["client writes"] <= 3 * BATCHES, counts
    assert counts["peer writes"] <= 12 * BATCHES, counts
    assert all(count >= BATCHES for count in sorted(syncs)[1:]), "a majority has to sync each batch"
    assert all(count <= 3 * BATCHES for count in syncs), syncs


async def test_connections_that_are_gone_leave_nothing_to_the_collector(
    servers: list[Server],
) -> None:
    leader = await leader_of(servers)
    addresses = [str(leader.settings.client_address)]
    with left_in_cycles() as left:
        gone = await connect_bare(addresses, CONNECTIONS, session_ms=10_000)
        assert len(leader.clients.connections) == CONNECTIONS
        while gone:
            gone.pop().close()
        async with asyncio.timeout(20):
            while leader.clients.connections:
                await asyncio.sleep(0.01)
        await asyncio.sleep(0.1)
    assert not {"NativeConversation", "ClientSocket", "FrameSplitter"} & left, left
