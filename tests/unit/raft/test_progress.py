from __future__ import annotations

import pytest

from coordsvc.base import limits
from coordsvc.raft.progress import Flow, Progress


def replicating(match: int = 10) -> Progress:
    progress = Progress(match + 1, now=0)
    progress.accepted(match)
    assert progress.flow is Flow.REPLICATE
    return progress


def test_a_probe_sends_one_append_and_waits() -> None:
    progress = Progress(11, now=0)
    progress.sent(12, 100, now=5)
    assert progress.paused
    assert (progress.next, progress.sent_ms) == (11, 5)


def test_an_accepted_probe_starts_replication_behind_the_match() -> None:
    progress = Progress(11, now=0)
    progress.sent(12, 100, now=5)
    assert progress.accepted(12)
    assert (progress.flow, progress.match, progress.next) == (Flow.REPLICATE, 12, 13)
    assert not progress.paused


def test_replication_runs_ahead_of_the_answers() -> None:
    progress = replicating()
    progress.sent(12, 100, now=1)
    progress.sent(15, 50, now=2)
    assert (progress.next, progress.window.used_bytes) == (16, 150)
    assert progress.accepted(12)
    assert (progress.window.used_bytes, len(progress.window.appends)) == (50, 1)
    assert not progress.accepted(12)


def test_the_window_is_bounded_in_appends() -> None:
    progress = replicating(0)
    for index in range(limits.APPENDS_IN_FLIGHT_MAX):
        assert progress.window.has_room()
        progress.sent(index + 1, 1, now=1)
    assert not progress.window.has_room()
    progress.accepted(1)
    assert progress.window.has_room()


def test_the_window_is_bounded_in_bytes() -> None:
    progress = replicating(0)
    progress.sent(1, limits.APPENDS_IN_FLIGHT_BYTES_MAX, now=1)
    assert not progress.window.has_room()
    progress.accepted(1)
    assert progress.window.has_room()


def test_what_was_lost_on_its_way_takes_no_room() -> None:
    """Or a follower whose link broke while the window was full would never be sent more."""
    progress = replicating()
    for index in range(11, 11 + limits.APPENDS_IN_FLIGHT_MAX):
        progress.sent(index, 1, now=1)
    progress.probe()
    progress.accepted(10)
    assert progress.flow is Flow.REPLICATE
    assert progress.window.has_room()


def test_an_empty_append_takes_no_room() -> None:
    progress = replicating()
    progress.nudged = True
    progress.sent(10, 0, now=1)
    assert not progress.window.appends
    assert not progress.nudged


def test_a_refusal_while_replicating_goes_back_to_the_match() -> None:
    progress = replicating()
    progress.sent(12, 100, now=1)
    assert progress.rejected(12, 12)
    assert (progress.flow, progress.next, progress.window.used_bytes) == (Flow.PROBE, 11, 0)


def test_an_old_refusal_means_nothing() -> None:
    progress = replicating()
    assert not progress.rejected(9, 3)
    assert not progress.rejected(10, 3)
    assert (progress.flow, progress.match, progress.next) == (Flow.REPLICATE, 10, 11)
    probing = Progress(11, now=0)
    assert not probing.rejected(4, 2)
    assert probing.next == 11


def test_an_old_acknowledgement_does_not_end_a_probe() -> None:
    progress = replicating()
    progress.probe()
    assert not progress.accepted(9)
    assert progress.flow is Flow.PROBE, "whether it still has what it had is being asked"


def test_who_has_everything_is_not_asked_for_it_again() -> None:
    progress = replicating()
    progress.ask_again(10)
    assert not progress.nudged
    progress.ask_again(11)
    assert progress.nudged


def test_a_refused_probe_goes_back_to_where_the_logs_may_agree() -> None:
    progress = Progress(11, now=0)
    progress.sent(10, 0, now=1)
    assert progress.rejected(10, 6)
    assert (progress.next, progress.paused) == (7, False)


def test_a_refused_probe_goes_back_even_if_the_hint_does_not() -> None:
    progress = Progress(11, now=0)
    assert progress.rejected(10, 99)
    assert progress.next == 10
    first = Progress(1, now=0)
    assert first.rejected(0, 0)
    assert first.next == 1


def test_a_follower_that_lost_its_disk_is_matched_anew() -> None:
    progress = replicating()
    progress.probe()
    assert progress.rejected(10, 0)
    assert (progress.match, progress.next) == (0, 1)


def test_while_a_snapshot_travels_nothing_is_refused() -> None:
    progress = Progress(11, now=0)
    progress.await_snapshot()
    assert not progress.rejected(10, 0)


def test_after_a_snapshot_the_probe_starts_behind_it() -> None:
    progress = Progress(1, now=0)
    progress.await_snapshot()
    progress.snapshot_sent(50, ok=True)
    assert (progress.flow, progress.next, progress.paused) == (Flow.PROBE, 51, False)


def test_after_a_failed_snapshot_the_probe_waits_for_a_sign_of_life() -> None:
    progress = Progress(1, now=0)
    progress.await_snapshot()
    progress.snapshot_sent(50, ok=False)
    assert (progress.flow, progress.next, progress.paused) == (Flow.PROBE, 1, True)


@pytest.mark.parametrize("index", [11, 20])
def test_an_acknowledgement_beyond_what_was_sent_moves_next_along(index: int) -> None:
    progress = replicating()
    progress.accepted(index)
    assert progress.next == index + 1


def test_a_probe_of_somebody_unknown_goes_on_from_where_it_was() -> None:
    progress = Progress(8, 0)
    progress.probe()
    assert progress.next == 8
    progress.rejected(7, 4)
    progress.probe()
    assert progress.next == 5
    progress.accepted(4)
    progress.sent(9, 100, 1)
    progress.probe()
    assert progress.next == 5
