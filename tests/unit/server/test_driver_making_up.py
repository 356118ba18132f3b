"""How the loop's time is shared between clients, entries that are left to apply, and a snapshot."""

import asyncio
import itertools
from unittest.mock import Mock

import pytest

from coordsvc.base.errors import Fatal
from coordsvc.replica.applying import PUT_OFF_MAX
from coordsvc.replica.effects import ReadSnapshot, TakeSnapshot
from coordsvc.server import driver
from tests.unit.server import test_driver

stand = test_driver.stand


class Rounds:
    """Rounds of the loop, by a clock on which a turn takes a millisecond; it applies one entry."""

    def __init__(self, stand):
        self.stand, self.replica, self.now = stand, stand.replica, 1_000
        self.replica.catch_up, self.replica.deadline = self._catch_up, self._deadline

    def _catch_up(self, _now):
        self.now += 1
        self.replica.applied = min(self.replica.applied + 1, self.replica.decided)
        return False

    def _deadline(self):
        return 0 if self.replica.applied < self.replica.decided else self.now + 60_000

    async def turns(self, *, after_ms):
        before = self.replica.turns
        self.now += after_ms
        self.stand.do()
        await asyncio.sleep(0)
        return self.replica.turns - before


@pytest.fixture
def rounds(stand, monkeypatch):
    rounds = Rounds(stand)
    monkeypatch.setattr(driver, "monotonic_ms", lambda: rounds.now)
    return rounds


@pytest.mark.parametrize(
    ("decided", "waited_ms", "further_turns"),
    [
        pytest.param(1_000, 9, 0, id="a short wait"),
        pytest.param(1_000, 10, 40, id="a long one"),
        pytest.param(1_000, 500, 125, id="no longer than a share of the election timeout"),
        pytest.param(7, 500, 5, id="or than there is work"),
        pytest.param(2 * PUT_OFF_MAX, 2, 8, id="far behind"),
        pytest.param(2 * PUT_OFF_MAX, 0, 0, id="far behind, and not held up"),
    ],
)
async def test_entries_make_up_for_the_time_that_clients_took(
    rounds, decided, waited_ms, further_turns
):
    rounds.replica.decided = decided
    assert await rounds.turns(after_ms=0) == 1
    assert await rounds.turns(after_ms=waited_ms) == 1 + further_turns
    assert await rounds.turns(after_ms=0) == 1


async def test_a_time_in_which_nothing_was_left_is_not_made_up_for(rounds):
    rounds.replica.decided = 2
    for _ in range(2):
        await rounds.turns(after_ms=0)
    rounds.replica.decided = 1_000
    assert await rounds.turns(after_ms=500) == 1


@pytest.mark.parametrize(("leading", "owed_ms"), [(False, 10), (True, 30)])
async def test_nor_is_the_time_that_a_leader_took(rounds, stand, leading, owed_ms):
    rounds.replica.decided, rounds.replica.leading = 1_000, leading
    await rounds.turns(after_ms=0)
    rounds.now += 30
    stand.driver.respond(rounds.now - 20)
    assert await rounds.turns(after_ms=0) == 1 + 4 * owed_ms


async def test_who_has_failed_makes_up_for_nothing(rounds, stand):
    rounds.replica.decided = 1_000
    await rounds.turns(after_ms=0)
    stand.driver.flush_clients = lambda: stand.driver.fail(Fatal("the disk"))
    assert await rounds.turns(after_ms=500) == 1


async def test_sockets_are_looked_at_again_when_much_was_sent(rounds, stand):
    def send_much():
        stand.driver.counters.bytes_out += driver.MAKING_UP_BYTES // 2

    rounds.replica.decided, stand.driver.flush_clients = 1_000, send_much
    await rounds.turns(after_ms=0)
    assert await rounds.turns(after_ms=500) == 1 + 2


@pytest.mark.parametrize(("held_up_ms", "slices"), [(19, [1] * 15), (20, [1, 10, 4])])
async def test_a_snapshot_that_clients_hold_up_goes_on_in_longer_slices(
    rounds, stand, monkeypatch, held_up_ms, slices
):
    chunks, written = itertools.repeat(b"x", 15), []

    def next_chunk():
        rounds.now += 1
        return next(chunks, None)

    def write(data, _logged_bytes):
        rounds.now += 100  # a slow disk is no reason
        written.append(len(data))

    async def pause(_seconds):
        rounds.now += held_up_ms

    monkeypatch.setattr(asyncio, "sleep", pause)
    writer = Mock(write=write, **{"commit.return_value.size": 15})
    stand.driver._vault.begin = Mock(return_value=writer)
    await stand.driver._take_snapshot(TakeSnapshot(test_driver.META, Mock(next_chunk=next_chunk)))
    assert written == slices


@pytest.mark.parametrize(
    ("is_outrun", "logged_bytes", "slices"),
    [(True, 15, [1, 3, 3, 2]), (True, 900, [1, 5, 3]), (True, 0, [1] * 9), (False, 900, [1] * 9)],
)
async def test_a_snapshot_that_is_outrun_gains_on_the_log_in_bounded_slices(
    rounds, stand, monkeypatch, is_outrun, logged_bytes, slices
):
    chunks, written = itertools.repeat(bytes(10), 9), []

    def next_chunk():
        rounds.now += 1
        return next(chunks, None)

    async def pause(_seconds):
        stand.replica.snapshots.compaction.logged(logged_bytes)

    monkeypatch.setattr(asyncio, "sleep", pause)
    writer = Mock(write=lambda data, logged: written.append((len(data) // 10, logged)))
    await stand.driver._write_slices(Mock(next_chunk=next_chunk, is_outrun=is_outrun), writer)
    assert written == [(1, 0), *((count, logged_bytes) for count in slices[1:])]


def test_an_empty_chunk_is_not_the_end_of_a_snapshot():
    capture = Mock(**{"next_chunk.side_effect": [b"", None]})
    assert [driver.next_slice(capture, driver.monotonic_ms() + 999, 0) for _ in "ab"] == [b"", None]


@pytest.mark.parametrize(("held_up_ms", "chunks"), [(1, 1), (2, 2), (900, 4)])
async def test_a_busy_leader_sends_longer_pieces(rounds, stand, held_up_ms, chunks):
    wanted = ReadSnapshot("b", 0, 0)
    stand.driver._vault.read = Mock(return_value=(test_driver.META, 9, b"x"))
    stand.driver._carry_out(test_driver.effects_of(read_snapshot=[wanted]))
    rounds.now += held_up_ms
    await stand.until(lambda: stand.replica.told == ["snapshot_piece"])
    stand.driver._vault.read.assert_called_once_with(wanted, chunks)
