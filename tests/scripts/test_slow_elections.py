"""A dead leader is replaced at the default settings, however slow disks and links are."""

from __future__ import annotations

import itertools

import pytest

from tests.scripts.raft_timed import TimedCluster

SEEDS = range(10)
SILENCE_MS = 1_500
"""Until the last follower misses a leader whose links stay open."""


def slowest_ms(syncs_ms, *, closed, dead=1, way_ms=1, cut=()):
    times = []
    for seed in SEEDS:
        cluster = TimedCluster(seed, syncs_ms, dead=dead, way_ms=way_ms)
        cluster.cluster.cut.update(cut)
        if closed:
            cluster.lose_links()
        times.append(cluster.recovers_after_ms(30_000))
    assert None not in times, "no leader"
    return max(times) - (0 if closed else SILENCE_MS)


@pytest.mark.parametrize("closed", [True, False], ids=["killed", "silent"])
@pytest.mark.parametrize(
    ("syncs_ms", "dead"),
    [
        ((800, 800), 1),
        ((3_000, 3_000), 1),
        ((2, 3_000), 1),
        ((2, 2, 3_000), 2),
        ((2, 1_000, 3_000), 2),
        ((3_000, 3_000, 3_000, 3_000), 1),
    ],
    ids=str,
)
def test_one_election_does_with_slow_disks(syncs_ms, dead, closed):
    """Candidate, voters and the first entry take a sync each; a second election takes two more."""
    assert slowest_ms(syncs_ms, closed=closed, dead=dead) < 5 * max(syncs_ms)


@pytest.mark.parametrize("closed", [True, False], ids=["killed", "silent"])
def test_one_election_does_with_slow_links(closed):
    """Pre-vote, vote and the first entry take a round trip each; a second election two more."""
    assert slowest_ms((2, 2), closed=closed, way_ms=275) < 4 * 550


def test_who_alone_reaches_a_majority_loses_one_round_trip_to_its_rivals():
    apart = set(itertools.permutations(("n2", "n3", "n4"), 2))
    assert slowest_ms((2, 2, 2, 2), closed=True, way_ms=275, cut=apart) < 6 * 550


def test_a_disk_that_hangs_keeps_nobody_waiting_who_can_do_without_it():
    assert slowest_ms((2, 2, 2, 1_000_000), closed=True) < 500
