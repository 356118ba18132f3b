"""A lock delay begins with an entry that was made after the end of its claim was committed."""

import pytest

from coordsvc.base import limits
from coordsvc.base.vocabulary import codes, ops
from coordsvc.state import queries
from coordsvc.state.machine import StateMachine


def is_free(cell, path="/l"):
    return cell.acquire(cell.open(), path, wait=False).code == codes.OK


@pytest.mark.parametrize("is_restored", [False, True])
def test_no_stamp_opens_a_lock_whose_delay_is_pending(cell, is_restored):
    a, b = cell.open(), cell.open()
    cell.acquire(a, "/l", delay=500)
    cell.expire(a)
    if is_restored:
        cell.machine = StateMachine.restore(cell.image())
    cell.now += 60_000
    assert not is_free(cell)
    cell.acquire(b, "/l")
    assert not cell.tick(60_000).lock_changes
    assert queries.lock(cell.machine, "/l")[1][3] == cell.now + 500, "at the earliest"
    assert cell.begin_delays().value == 1
    assert not cell.tick(499).lock_changes
    assert cell.tick(1).lock_changes


def test_it_does_not_begin_by_an_entry_that_was_made_before_its_end_was_applied(cell):
    a, b = cell.open(), cell.open()
    cell.acquire(a, "/l", shared=True, delay=900)
    cell.acquire(b, "/l", shared=True, delay=500)
    first = cell.expire(a).revision
    cell.expire(b)
    assert cell.internal(ops.BEGIN_DELAYS, first).value == 0
    cell.tick(60_000)
    cell.begin_delays()
    assert cell.machine.next_due_ms() == cell.now + 900, "the longer of the two"


@pytest.mark.parametrize(("after_ms", "left_ms"), [(100, 800), (1_000, 500)])
def test_one_that_runs_neither_ends_one_that_is_pending_nor_is_cut_short(cell, after_ms, left_ms):
    a, b = cell.open(), cell.open()
    cell.acquire(a, "/l", shared=True, delay=900)
    cell.acquire(b, "/l", shared=True, delay=500)
    cell.expire(a)
    cell.begin_delays()
    cell.expire(b)
    cell.tick(after_ms)
    assert not is_free(cell)
    cell.begin_delays()
    assert cell.machine.next_due_ms() == cell.now + left_ms


def test_it_outlasts_the_release_of_another_holder(cell):
    a, b = cell.open(), cell.open()
    cell.acquire(a, "/l", shared=True, delay=500)
    held = cell.acquire(b, "/l", shared=True).revision
    cell.expire(a)
    cell.release(b, "/l", held)
    assert not is_free(cell)


def test_many_begin_in_portions(cell):
    a = cell.open()
    for number in range(limits.DUE_PER_TICK_MAX + 1):
        cell.acquire(a, f"/l{number}", delay=500)
    cell.expire(a)
    assert [cell.begin_delays().value for _ in range(3)] == [limits.DUE_PER_TICK_MAX, 1, 0]


def test_up_to_version_12_it_runs_at_once(make_cell):
    cell = make_cell(StateMachine())
    cell.internal(ops.RAISE_VERSION, 12)
    a = cell.open()
    cell.acquire(a, "/l", delay=500)
    cell.expire(a)
    assert cell.begin_delays().code != codes.OK
    cell.now += 500
    assert is_free(cell)
