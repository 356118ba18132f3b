"""Work on many locks makes no events, and must end a turn all the same (`replica/applying`)."""

import pytest

COUNT = 7


@pytest.fixture
def effort_of(cell):
    def effort_of(step, *arguments):
        before = cell.machine.tree.effort
        step(*arguments)
        return cell.machine.tree.effort - before

    return effort_of


def test_each_claim_of_a_session_that_ends_counts_and_so_does_each_delay(cell, effort_of):
    session = cell.open()
    for number in range(COUNT):
        cell.create(session, f"/{number}")
        cell.acquire(session, f"/{number}", delay=500)
    assert effort_of(cell.expire, session) == COUNT
    assert effort_of(cell.begin_delays) == COUNT
    assert effort_of(cell.tick, 500) == COUNT


def test_each_who_is_granted_a_lock_counts(cell, effort_of):
    holder = cell.open()
    request = cell.acquire(holder, "/l").value[1]
    for _ in range(COUNT):
        cell.acquire(cell.open(), "/l", shared=True)
    assert effort_of(cell.release, holder, "/l", request) == COUNT
