"""What grows around a request must not add to what it costs: byte codes counted, not seconds.

Three replicas and a client in lockstep, once small and once grown; the same requests must take the
same number of the interpreter's instructions in all of them. What C code does within one
instruction (a lookup, a copy) is not seen: `./dev bench growth` and `large` measure that.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable
from functools import partial
from typing import cast

import pytest

from coordsvc.protocols.native.conversation import NativeConversation
from coordsvc_client.requests import Done
from coordsvc_client.wire import codes, framing, ops
from tests.bench.counting import Instructions
from tests.bench.lockstep import OUTSTANDING, PATH, VALUE, Group

FEW = 10
MANY = 4_000
WATCHES_EACH = 100
SLACK = 1.02
"""Numbers become longer, and a heap deeper by some levels."""
ASKED = 300
PASSWORD = b"p" * 16
VERSIONS = [ops.PROTOCOL_VERSION]
WARM_UP = 2 * OUTSTANDING
SHARED = "/bench/shared"


def mutate(
    group: Group, op: int, count: int, arguments: Callable[[int], tuple[object, ...]]
) -> None:
    """Send mutations, OUTSTANDING at a time."""
    numbers = itertools.count()
    requests = group.client.requests
    group.ask(
        lambda done: requests.mutate(op, arguments(next(numbers)), done),
        count=count,
        outstanding=OUTSTANDING,
    )


def create(group: Group, template: str, count: int) -> None:
    """Create nodes as `template` says."""
    mutate(
        group, ops.CREATE, count,
        lambda number: (template.format(number), VALUE, 0, False, True, 0, []),
    )  # fmt: skip


def visitors(group: Group, count: int) -> list[NativeConversation]:
    """Let further clients in, at the leader."""
    talks = []
    for number in range(count):
        talk = NativeConversation(group.leader.hall, "10.0.0.2:1")
        hello = [ops.HELLO, ops.MAGIC, VERSIONS, 0, PASSWORD, 60_000, 0, ""]
        talk.receive_data(framing.encode_frame(hello), group.now)
        talks.append(talk)
        if number % OUTSTANDING == 0:
            group.step()
    group.until(lambda: all(talk.session for talk in talks), ms=1)
    return talks


def nodes(group: Group, count: int) -> None:
    create(group, "/elsewhere/{0}", count)


def children(group: Group, count: int) -> None:
    create(group, "/bench/sibling{0}", count)


def watches(group: Group, count: int) -> None:
    listeners = -(-count // WATCHES_EACH)
    for talk in visitors(group, listeners):
        for number in range(count // listeners):
            path = f"/watched/{number}"
            wish = [ops.WATCH, number + 1, ops.STALE, 0, path, ops.WATCH_NODE, 0, False]
            talk.receive_data(framing.encode_frame(wish), group.now)
    assert len(group.leader.replica.watches) == count


def sessions(group: Group, count: int) -> None:
    visitors(group, count)


def holders(group: Group, count: int) -> None:
    mutate(group, ops.ACQUIRE, count, lambda _: (SHARED, True, True, 0, ""))


def early_reads(group: Group, count: int) -> None:
    """Let reads wait for a revision that is far ahead."""
    for talk in visitors(group, FEW):
        for number in range(count // FEW):
            wish = [ops.GET, number + 1, ops.SEQUENTIAL, 10**9, PATH]
            talk.receive_data(framing.encode_frame(wish), group.now)
    assert sum(len(each[-1]) for each in group.leader.replica.reads.behind) == count


def write_under_lock(group: Group, done: Done) -> None:
    """Share a lock, write with its token for a guard, and give it back."""
    requests = group.client.requests

    def acquired(_code: int, _revision: int, value: object) -> None:
        _, request, token, _ = cast("list[int]", value)

        def written(code: int, _revision: int, _value: object) -> None:
            assert code == codes.OK
            requests.mutate(ops.RELEASE, (SHARED, request), done)

        requests.mutate(ops.SET, (PATH, VALUE, -1, [[SHARED, token]]), written)

    requests.mutate(ops.ACQUIRE, (SHARED, True, True, 0, ""), acquired)


def cost(grow: Callable[[Group, int], None], count: int) -> dict[str, float]:
    """Return the instructions that each kind of request takes."""
    group = Group()
    group.begin()
    group.write(WARM_UP)
    grow(group, count)
    for follower in group.followers:  # or what it has put off would be counted with what follows
        follower.be_looked_at()
    group.write(WARM_UP)
    with Instructions() as write:
        group.write(ASKED)
    with Instructions() as read:
        group.read(ASKED, outstanding=OUTSTANDING, consistency=ops.LINEARIZABLE)
    with Instructions() as churn:
        create(group, "/bench/passing{0}", ASKED)
        mutate(group, ops.DELETE, ASKED, lambda number: (f"/bench/passing{number}", -1, False, []))
    with Instructions() as locked:
        group.ask(partial(write_under_lock, group), count=ASKED, outstanding=OUTSTANDING)
    counted = {"write": write, "read": read, "create and delete": churn, "under a lock": locked}
    return {what: each.count / ASKED for what, each in counted.items()}


@pytest.mark.slow
@pytest.mark.parametrize("grow", [nodes, children, watches, sessions, holders])
def test_a_request_costs_the_same_beside_many(grow: Callable[[Group, int], None]) -> None:
    few, many = cost(grow, FEW), cost(grow, MANY)
    for what, before in few.items():
        assert 100 < many[what] <= before * SLACK, f"{what}: {before:.0f} -> {many[what]:.0f}"


@pytest.mark.slow
def test_a_write_costs_the_same_beside_many_reads_that_wait() -> None:
    assert cost(early_reads, MANY)["write"] <= cost(early_reads, FEW)["write"] * SLACK
