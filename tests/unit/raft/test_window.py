"""How much is sent to a follower before it answers."""

from __future__ import annotations

import pytest

from coordsvc.base import limits
from coordsvc.raft.window import CREEP_MS, IDLE_MS, QUEUED_MS_MAX, ROOM_BYTES_MIN, Window

APPEND_BYTES = 100_000


def flood(window: Window, *, round_trip_ms: int, bytes_per_ms: int) -> tuple[float, int]:
    """Send all that it takes for two minutes; of the second, return rate and longest queue."""
    answers: list[tuple[int, int]] = []
    index = now = free_at = longest = arrived = 0
    window.clear()
    while now < 120_000:
        while window.has_room():
            index += 1
            if now >= 60_000:
                longest, arrived = max(longest, free_at - now), arrived + APPEND_BYTES
            free_at = max(free_at, now) + APPEND_BYTES // bytes_per_ms
            window.add(index, APPEND_BYTES, now)
            answers.append((free_at + round_trip_ms, index))
        now, answered = answers.pop(0)
        window.answered(answered, now)
    return arrived / 60_000, longest


@pytest.mark.parametrize("round_trip_ms", [1, 100, 800])
def test_a_narrow_link_is_filled_without_a_long_queue(round_trip_ms: int) -> None:
    rate, queued_ms = flood(Window(), round_trip_ms=round_trip_ms, bytes_per_ms=1_250)
    assert rate > 1_100
    assert queued_ms <= 2 * QUEUED_MS_MAX


def test_a_wide_link_gets_the_whole_window_however_long_it_is() -> None:
    window = Window()
    flood(window, round_trip_ms=800, bytes_per_ms=100_000)
    assert window.room_bytes == limits.APPENDS_IN_FLIGHT_BYTES_MAX


def test_a_way_that_has_grown_long_is_no_queue() -> None:
    """What gathers behind a small window leaves as one large append, and the next is a lone one."""
    window = Window()
    window.add(1, 1, 0)
    window.answered(1, 10)
    window.add(2, limits.APPEND_BYTES_MAX, 10)
    window.answered(2, 810)
    room = window.room_bytes
    window.add(3, 1, 810)
    window.add(4, APPEND_BYTES, 810)
    window.answered(4, 1_610)
    assert window.room_bytes == room > ROOM_BYTES_MIN


def knowing(quickest_ms: int) -> Window:
    window = Window()
    window.add(1, 100, 0)
    window.answered(1, quickest_ms)
    return window


@pytest.mark.parametrize(
    ("size", "took_ms", "room_min", "room_max"),
    [
        (1_000_000, 880, limits.APPENDS_IN_FLIGHT_BYTES_MAX, limits.APPENDS_IN_FLIGHT_BYTES_MAX),
        (1_000_000, 1_600, 1_400_000, 1_500_000),
        (20_000, 800, ROOM_BYTES_MIN, 300_000),
        (1_000_000, 790, limits.APPENDS_IN_FLIGHT_BYTES_MAX, limits.APPENDS_IN_FLIGHT_BYTES_MAX),
    ],
    ids=["100 Mbit/s", "10 Mbit/s", "too small to tell", "quicker than ever"],
)
def test_one_large_append_tells_what_a_link_takes(
    size: int, took_ms: int, room_min: int, room_max: int
) -> None:
    window = knowing(800)
    window.add(2, size, 1_000)
    window.add(3, ROOM_BYTES_MIN, 1_000)
    window.answered(2, 1_000 + took_ms)
    assert room_min <= window.room_bytes <= room_max


def test_to_wait_for_the_sync_before_its_own_is_no_queue() -> None:
    window = knowing(800)
    window.add(2, 100, 1_000)
    window.add(3, ROOM_BYTES_MIN, 1_000)
    window.answered(2, 1_800)
    window.answered(3, 2_600)
    assert window.room_bytes > ROOM_BYTES_MIN


def test_one_slow_answer_does_not_make_a_follower_far_but_many_do() -> None:
    window, seen = knowing(2), []
    for index, took_ms in enumerate([300] * 40 + [5], start=2):
        window.add(index, 100, 0)
        window.answered(index, took_ms)
        seen.append(window.quickest_ms)
    assert (seen[0], seen[-2], seen[-1]) == (2 + CREEP_MS, 300, 5)


def test_a_link_that_has_grown_narrow_is_sent_less() -> None:
    window = Window()
    flood(window, round_trip_ms=100, bytes_per_ms=100_000)
    assert flood(window, round_trip_ms=100, bytes_per_ms=1_250)[1] < 2 * QUEUED_MS_MAX


@pytest.mark.parametrize(("pause_ms", "is_kept"), [(IDLE_MS, True), (IDLE_MS + 1, False)])
def test_room_that_is_not_needed_for_long_is_given_up(pause_ms: int, is_kept: bool) -> None:
    """A whole window would leave before any answer tells that the link has grown narrow."""
    window = knowing(1)
    window.add(2, limits.APPEND_BYTES_MAX, 60_000)
    window.answered(2, 60_010)
    window.add(3, 100, 61_000)
    window.answered(3, 61_001)
    window.add(4, limits.APPEND_BYTES_MAX, 60_010 + pause_ms)
    assert window.has_room() == is_kept


def test_room_that_waits_for_answers_is_needed() -> None:
    window = knowing(1)
    window.add(2, limits.APPEND_BYTES_MAX, 0)
    window.answered(2, 10)
    window.add(3, limits.APPEND_BYTES_MAX, 10)
    window.add(4, 100, 2 * IDLE_MS)
    assert window.has_room()


def test_small_appends_make_no_room_for_large_ones() -> None:
    window = Window()
    for index in range(1, 100):
        window.add(index, APPEND_BYTES, index)
        window.answered(index, index)
    assert window.room_bytes == ROOM_BYTES_MIN


def test_late_answers_leave_some_room() -> None:
    window = Window()
    window.add(1, 1, 0)
    window.add(2, limits.APPEND_BYTES_MAX, 0)
    window.answered(1, 1)
    window.answered(2, 5_000)
    assert window.room_bytes == ROOM_BYTES_MIN
