"""Operations counted of reads and of events, in lockstep: the same in every run.

The bounds are a little above what is needed now. Raise one only with a reason that is worth it.
"""

from __future__ import annotations

from collections import Counter
from unittest.mock import patch

import pytest

from coordsvc.protocols.native import events
from coordsvc.protocols.native.conversation import NativeConversation
from coordsvc_client.wire import framing, ops
from tests.bench.counting import Calls
from tests.bench.lockstep import OUTSTANDING, PATH, Group

READS = 1_000
BATCHES = READS // OUTSTANDING
ALONE = 100
WATCHERS = 500
IDLE = 200


@pytest.fixture(scope="module")
def group() -> Group:
    group = Group()
    group.begin()
    group.write(OUTSTANDING)
    return group


def counted(group: Group, *, count: int, outstanding: int, consistency: int) -> Counter[str]:
    """Read, and return the leader's counts."""
    group.clear()
    group.read(count, outstanding=outstanding, consistency=consistency)
    return group.leader.counts


def test_linearizable_reads_that_come_together_share_one_round(group: Group) -> None:
    counts = counted(group, count=READS, outstanding=OUTSTANDING, consistency=ops.LINEARIZABLE)
    assert counts["syncs"] == 0
    assert BATCHES <= counts["messages"] <= BATCHES + 4, counts
    assert counts["client writes"] == BATCHES
    answers = sorted(node.counts["messages"] for node in group.followers)
    assert answers[0] <= 4, "a round asks no more followers than it takes"
    assert answers[1] <= BATCHES + 2


def test_local_reads_ask_nobody_and_are_answered_at_once(group: Group) -> None:
    counts = counted(group, count=READS, outstanding=OUTSTANDING, consistency=ops.STALE)
    assert counts["messages"] <= 2, counts
    assert (counts["syncs"], counts["client writes"]) == (0, BATCHES)


@pytest.mark.parametrize(
    ("consistency", "outstanding", "most"),
    [
        (ops.LINEARIZABLE, 1, 205),
        (ops.LINEARIZABLE, OUTSTANDING, 23),
        (ops.STALE, 1, 73),
        (ops.STALE, OUTSTANDING, 18),
    ],
)
def test_a_read_takes_few_calls_in_all_of_leader_followers_and_client(
    group: Group, consistency: int, outstanding: int, most: int
) -> None:
    count = ALONE if outstanding == 1 else READS
    counted(group, count=outstanding, outstanding=outstanding, consistency=consistency)
    with Calls() as calls:
        counted(group, count=count, outstanding=outstanding, consistency=consistency)
    each = calls.count / count
    assert each <= most, f"{each:.1f} calls for a read"
    assert not calls.interpreted(at_least=count)


def test_an_event_is_packed_once_and_written_once_to_each_watcher(group: Group) -> None:
    leader = group.leader
    hello = [ops.HELLO, ops.MAGIC, [ops.PROTOCOL_VERSION], ops.NO_SESSION, b"", 10_000, 0, "w"]
    wish = [ops.WATCH, 1, ops.STALE, 0, PATH, ops.WATCH_NODE, 0, False]
    for _ in range(WATCHERS):
        talk = NativeConversation(leader.hall, "10.0.0.2:1")
        talk.receive_data(framing.encode_frame(hello) + framing.encode_frame(wish), group.now)
    group.step()
    group.clear()
    with (
        patch.object(events, "pack", side_effect=framing.pack) as packed,
        patch.object(events, "frame_of_packed", side_effect=framing.frame_of_packed) as framed,
    ):
        group.write(1)
    assert (packed.call_count, framed.call_count) == (1, 1)
    assert leader.counts["watcher writes"] == WATCHERS


def test_idle_clients_that_prove_their_leases_one_by_one_share_a_round(group: Group) -> None:
    leader = group.leader
    hello = [ops.HELLO, ops.MAGIC, [ops.PROTOCOL_VERSION], ops.NO_SESSION, b"", 10_000, 0, "i"]
    idle = [NativeConversation(leader.hall, "10.0.0.4:1") for _ in range(IDLE)]
    for talk in idle:
        talk.receive_data(framing.encode_frame(hello), group.now)
    group.step()
    group.clear()
    for talk in idle:
        group.pass_on(talk, framing.encode_frame([ops.PING, 1, ops.LINEARIZABLE, 0]))
        group.step()
    assert leader.counts["watcher writes"] == 0, "nothing is proved yet"
    group.until(lambda: leader.counts["watcher writes"] == IDLE, ms=10)
    assert leader.counts["messages"] <= 8, "heartbeats, and one round"
