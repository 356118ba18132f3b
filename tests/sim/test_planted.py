"""The simulator is tested by bugs planted into the code under test: each must be found."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Final, NamedTuple

import pytest

from tests.sim import plants
from tests.sim.__main__ import CRASHED, run_seed
from tests.sim.run import Tuning

pytestmark = [pytest.mark.sim, pytest.mark.slow]

Plant = Callable[[pytest.MonkeyPatch], None]

CRASHES: Final = ("crash machine", "crash", "transfer", "slow disk")
MESSAGES: Final = ("delay messages", "repeat messages", "lose messages")


class Planted(NamedTuple):
    """A bug, the conditions under which it is looked for, and how many seeds that may take."""

    plant: Plant
    tuning: Tuning = Tuning()
    seeds: int = 50
    may_crash: bool = False
    """Whether an assertion of the code itself may be what finds it."""


PLANTED: Final = (
    Planted(
        plants.acknowledged_before_the_sync,
        Tuning(
            nodes=3,
            kinds=("crash machine", "crash machine", "slow disk", "slow disk", "isolate"),
            workloads=("register", "counter"),
        ),
        seeds=300,  # one in fifty finds it
    ),
    Planted(plants.vote_not_kept, Tuning(nodes=3, kinds=("crash machine", "transfer", "isolate"))),
    Planted(
        plants.read_without_a_quorum,
        Tuning(nodes=3, kinds=("isolate",), workloads=("register", "counter")),
        seeds=150,  # one in twenty finds it
    ),
    Planted(
        plants.read_under_a_lease_nobody_gave,
        Tuning(nodes=3, kinds=("isolate",), workloads=("register", "counter"), lease_reads=True),
        seeds=150,
    ),
    Planted(
        plants.read_before_the_term_has_committed,
        Tuning(
            nodes=3,
            kinds=("slow disk", "transfer", "delay messages"),
            workloads=("register", "counter"),
        ),
        seeds=400,
    ),
    Planted(plants.event_dropped),
    Planted(plants.token_used_again),
    Planted(
        plants.answers_not_in_the_snapshot,
        Tuning(
            nodes=3,
            kinds=("reset", "crash", "transfer", "clog", "lose messages"),
            snapshot_every=5,
        ),
    ),
    Planted(
        plants.old_entry_committed_by_counting,
        Tuning(nodes=5, kinds=("crash", "isolate", "slow disk", "partition")),
        seeds=100,
    ),
    Planted(plants.expired_although_it_pinged),
    Planted(
        plants.sent_again_out_of_order,
        Tuning(kinds=("reset", "transfer", "clog"), workloads=("burst",)),
    ),
    Planted(plants.never_sent_again, Tuning(nodes=3, kinds=("transfer", "crash", "clog"))),
    Planted(plants.lease_without_a_margin),
    Planted(
        plants.lease_counted_from_the_last_copy,
        Tuning(nodes=1, kinds=("slow disk", "isolate client", "pause")),
        seeds=300,
    ),
    Planted(
        plants.session_of_a_read_not_named,
        Tuning(nodes=3, kinds=("reset", "isolate client", "clog", "slow disk")),
        seeds=300,
    ),
    Planted(
        plants.stale_append_truncates,
        Tuning(nodes=3, kinds=("isolate", "transfer", "delay messages", "repeat messages")),
        may_crash=True,
    ),
    Planted(
        plants.late_snapshot_moves_back,
        Tuning(nodes=3, kinds=("partition", "isolate", *MESSAGES), snapshot_every=3),
        may_crash=True,
    ),
    Planted(
        plants.expired_without_the_log,
        Tuning(nodes=3, kinds=("isolate client", "pause client")),
        may_crash=True,
    ),
    Planted(plants.answer_before_the_event, Tuning(workloads=("watch", "counter"))),
    Planted(
        plants.lock_delay_ignored,
        Tuning(kinds=("pause client", "isolate client"), workloads=("claims",)),
    ),
    Planted(
        plants.lock_delay_from_the_proposal,
        Tuning(kinds=("pause client", "isolate client", "slow disk"), workloads=("claims",)),
    ),
    Planted(
        plants.order_to_break_sent_again,
        Tuning(nodes=3, kinds=("transfer", "reset", "clog"), workloads=("breaks",)),
    ),
    Planted(plants.break_hits_whoever_holds, Tuning(workloads=("breaks",))),
    Planted(
        plants.break_missed_between_connections,
        Tuning(kinds=("reset", "isolate client"), workloads=("breaks",)),
    ),
    Planted(plants.digests_not_compared, Tuning(nodes=3, kinds=("wrong state", "jump"))),
    Planted(
        plants.learner_counted,
        Tuning(nodes=3, learners=1, kinds=("isolate", "partition", "crash machine", "slow disk")),
    ),
    Planted(plants.retry_applied_twice, Tuning(nodes=3, kinds=("reset", "crash", "transfer"))),
    Planted(plants.number_of_a_name_used_again, Tuning(workloads=("sequence",))),
    Planted(plants.half_a_transaction, Tuning(workloads=("transfer",))),
    Planted(
        plants.ephemerals_outlive_their_session,
        Tuning(kinds=("pause client", "isolate client"), workloads=("sequence", "mortal")),
    ),
    Planted(plants.exclusive_lock_shared, Tuning(workloads=("claims",))),
    Planted(plants.latest_waiter_served_first, Tuning(workloads=("claims", "lock"))),
    Planted(
        plants.waiter_becomes_a_ghost,
        Tuning(kinds=("pause client", "isolate client"), workloads=("claims",)),
        may_crash=True,
    ),
    Planted(plants.guard_not_looked_at, Tuning(workloads=("lock",))),
    Planted(
        plants.resumed_watch_without_what_was_missed,
        Tuning(kinds=("reset", "isolate client"), workloads=("watch",)),
        may_crash=True,
    ),
    Planted(
        plants.cut_history_not_told, Tuning(kinds=("reset", "isolate client"), workloads=("watch",))
    ),
    Planted(
        plants.follower_reads_what_it_has,
        Tuning(nodes=3, kinds=("one-way", "isolate"), workloads=("register", "counter")),
    ),
    Planted(plants.damage_taken_for_a_torn_tail, Tuning(nodes=3, kinds=("flip log", "misdirect"))),
    Planted(
        plants.failed_sync_believed,
        Tuning(nodes=3, kinds=("disk fails", "crash machine", "transfer")),
        may_crash=True,
    ),
    Planted(
        plants.log_dropped_before_the_snapshot_is_there,
        Tuning(
            nodes=3,
            kinds=("crash machine", "crash machine", "slow disk", "slow disk"),
            workloads=("burst",),  # whose long values fill segments
            snapshot_every=20,
        ),
        may_crash=True,
        seeds=200,  # one in twenty finds it
    ),
    Planted(
        plants.member_with_an_empty_folder_votes,
        Tuning(nodes=3, kinds=("flip log", "misdirect", "isolate", "partition", "transfer")),
        seeds=300,  # one in fifty finds it
    ),
    Planted(plants.time_leaps_with_the_calendar, Tuning(kinds=("jump",))),
    Planted(
        plants.time_of_a_greeting_not_heeded,
        Tuning(nodes=3, kinds=("jump", "crash", "crash", "isolate")),
        seeds=400,  # one in a hundred finds it
    ),
    Planted(plants.leap_of_time_not_made_up_for, Tuning(nodes=3, kinds=("jump", "crash"))),
    Planted(
        plants.inherited_stamp_used_again,
        Tuning(
            nodes=3,
            kinds=("pause", "transfer", "transfer", "isolate", "slow disk"),
            workloads=("claims",),
        ),
        seeds=400,  # one in a hundred finds it
    ),
    Planted(plants.node_goes_before_its_time, Tuning(workloads=("mortal",))),
    Planted(
        plants.snapshot_of_a_moving_state,
        Tuning(nodes=3, kinds=("crash", "isolate"), snapshot_every=3),
    ),
)

LAST_FOUND_BY: Final[dict[Plant, int]] = {
    plants.acknowledged_before_the_sync: 25,
    plants.vote_not_kept: 9,
    plants.read_before_the_term_has_committed: 63,
    plants.read_without_a_quorum: 43,
    plants.read_under_a_lease_nobody_gave: 43,
    plants.number_of_a_name_used_again: 42,
    plants.token_used_again: 40,
    plants.lease_counted_from_the_last_copy: 60,
    plants.session_of_a_read_not_named: 66,
    plants.learner_counted: 20,
    plants.failed_sync_believed: 27,
    plants.log_dropped_before_the_snapshot_is_there: 12,
    plants.member_with_an_empty_folder_votes: 16,
    plants.time_of_a_greeting_not_heeded: 128,
    plants.inherited_stamp_used_again: 31,
    plants.stale_append_truncates: 16,
    plants.late_snapshot_moves_back: 12,
    plants.break_missed_between_connections: 21,
    plants.leap_of_time_not_made_up_for: 13,
    plants.snapshot_of_a_moving_state: 9,
    plants.cut_history_not_told: 9,
}
"""Seeds to try first, as `-s` prints them. One that is out of date only costs the search."""


@pytest.mark.timeout(600)  # hundreds of seeds, of a second each on a slow machine
@pytest.mark.parametrize("planted", PLANTED, ids=lambda planted: planted.plant.__name__)
def test_a_planted_bug_is_found(planted: Planted, monkeypatch: pytest.MonkeyPatch) -> None:
    planted.plant(monkeypatch)
    likely = LAST_FOUND_BY.get(planted.plant)
    for seed in sorted(range(1, 1 + planted.seeds), key=lambda seed: seed != likely):
        result = run_seed(seed, replace(planted.tuning, detailed=True))
        assert planted.may_crash or result.exit_code != CRASHED, result.why
        if result.exit_code:
            is_stale = result.why.splitlines()[-1].startswith(("TypeError", "AttributeError"))
            assert not is_stale, f"the plant no longer fits the code: {result.why}"
            print(f"seed {seed}: {result.why.splitlines()[-1][:160]}")
            return
    pytest.fail(f"{planted.seeds} seeds have not found it")
