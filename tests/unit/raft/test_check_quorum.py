"""How a leader judges whether a quorum is still with it (thesis 6.2)."""

from __future__ import annotations

import pytest

from coordsvc.raft.messages import Heartbeat, HeartbeatReply
from coordsvc.raft.node import Role
from coordsvc.replica.sessions.desk import DOUBT_SHARE
from tests.scripts.raft_single import LATE, node_of, sent
from tests.unit.raft.test_leader import leader


def test_a_quorum_owes_answers_when_its_last_is_older_than_a_heartbeat() -> None:
    node = leader()
    assert node.quorum_owes_from(LATE + 100) == -1
    assert node.quorum_owes_from(LATE + 101) == LATE + 100
    node.wake(LATE + 150)
    node.step("n2", HeartbeatReply(1, 2), LATE + 150)
    assert node.quorum_owes_from(LATE + 250) == -1
    alone = node_of(voters=("n1",))
    assert alone.quorum_owes_from(LATE) == -1, "it does not lead"
    alone.wake(LATE)
    assert alone.role is Role.LEADER
    assert alone.quorum_owes_from(9 * LATE) == -1


@pytest.mark.parametrize(("delay_ms", "is_kept"), [(1_700, True), (2_500, False)])
def test_late_answers_keep_a_session_of_4_s_behind_two_large_appends_but_not_until_its_end(
    delay_ms: int, is_kept: bool
) -> None:
    node = leader()
    node.wake(LATE + 100)
    now = LATE + 100 + delay_ms
    node.step("n2", HeartbeatReply(1, 2), now)
    owed_from = node.quorum_owes_from(now)
    assert owed_from > 0
    assert (now - owed_from <= 4_000 // DOUBT_SHARE) == is_kept


def test_a_leader_that_was_busy_for_long_listens_before_it_steps_down() -> None:
    """Answers wait in its sockets, and nobody could answer what it did not ask."""
    node = leader()
    node.wake(LATE + 5_000)
    assert node.role is Role.LEADER
    assert sent(node.ready(), Heartbeat)
    for now in range(LATE + 5_100, LATE + 5_900, 100):
        node.wake(now)
        assert node.role is Role.LEADER, "others had no election timeout to answer in"
    node.wake(LATE + 5_900)
    assert node.role is Role.FOLLOWER


def test_a_follower_that_is_sending_something_large_is_there_but_has_not_answered() -> None:
    node = leader()
    for now in range(LATE, LATE + 3_000, 50):
        node.part_came("n2", now)
        node.part_came("unknown", now)
        node.wake(now)
    assert node.role is Role.LEADER
    assert node.quorum_owes_from(LATE + 3_000) == LATE + 100
