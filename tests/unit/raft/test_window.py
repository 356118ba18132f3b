"""How much is sent to a follower before it answers."""

from __future__ import annotations

import pytest

from coordsvc.base import limits
from coordsvc.raft.window import QUEUED_MS_MAX, ROOM_BYTES_MIN, Window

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
    assert window.lone_ms == 800
    assert window.room_bytes > ROOM_BYTES_MIN


def test_a_link_that_has_grown_narrow_is_sent_less() -> None:
    window = Window()
    flood(window, round_trip_ms=100, bytes_per_ms=100_000)
    assert flood(window, round_trip_ms=100, bytes_per_ms=1_250)[1] < 2 * QUEUED_MS_MAX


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
