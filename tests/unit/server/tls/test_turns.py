"""The share of handshakes in a turn, by clocks that the test moves."""

import asyncio
from functools import partial

import pytest
import uvloop

from coordsvc.server.tls.turns import AT_LEAST, LINE_MAX, SHARE_S, SHARES_MAX, SKIPPED_MAX, Turns


@pytest.fixture(params=[uvloop.run, asyncio.run], ids=["uvloop", "asyncio"])
def run(request):
    return request.param


@pytest.mark.parametrize(("cost_s", "in_a_turn"), [(SHARE_S / 99.5, 100), (SHARE_S * 2, AT_LEAST)])
def test_a_turn_has_many_cheap_flights_or_few_dear_ones_in_their_order(run, cost_s, in_a_turn):
    done = []

    async def story():
        turns = Turns(lambda: len(done) * cost_s, lambda: len(done) * cost_s)
        for number in range(3 * in_a_turn):
            turns.add(partial(done.append, number))
        for turn in (1, 2, 3):
            await asyncio.sleep(0)
            assert done == list(range(turn * in_a_turn))

    run(story())


def test_a_flight_that_raises_does_not_hold_up_the_next(run):
    async def story():
        turns, complaints, done = Turns(), [], asyncio.Event()
        asyncio.get_running_loop().set_exception_handler(lambda _, it: complaints.append(it))
        turns.add(lambda: 1 / 0)
        turns.add(done.set)
        await asyncio.wait_for(done.wait(), 5)
        assert len(complaints) == 1

    run(story())


class Line:
    """Newcomers, by their numbers."""

    def __init__(self):
        self.now = 0.0
        self.turns = Turns(lambda: self.now, lambda: self.now)
        self.begun, self.closed, self.gone, self.tasks = [], [], set(), []

    async def _wait(self, number):
        try:
            await self.turns.begin(lambda: number in self.gone)
            self.begun.append(number)
        except ConnectionResetError:
            self.closed.append(number)

    async def come(self, count):
        self.tasks = [asyncio.create_task(self._wait(number)) for number in range(count)]
        await asyncio.sleep(0)

    def work(self, shares):
        self.now += shares * SHARE_S

    async def first_turn(self):
        """Return who was called in it, and who was closed; then serve the rest."""
        for _ in range(2):
            await asyncio.sleep(0)
        found = list(self.begun), list(self.closed)
        await asyncio.wait_for(asyncio.wait(self.tasks), 5)
        return found


@pytest.mark.parametrize(("other_work", "count"), [(0, 1), (3.5, 3), (1_000, SHARES_MAX)])
async def test_the_longer_other_work_takes_the_more_begin(other_work, count):
    line = Line()
    await line.come(20)
    line.work(other_work)
    assert await line.first_turn() == (list(range(count)), [])


@pytest.mark.parametrize(("flights", "count"), [(4, 4), (5, 1)])
async def test_flights_get_more_time_too_and_while_some_are_left_only_one_begins(flights, count):
    line = Line()
    await line.come(20)
    for _ in range(flights):
        line.turns.add(partial(line.work, 1.1))
    line.work(4.5)
    assert await line.first_turn() == (list(range(count)), [])


async def test_work_that_was_done_while_nobody_waited_earns_nothing():
    line = Line()
    line.work(1_000)
    await line.come(3)
    assert await line.first_turn() == ([0], [])


async def test_who_has_left_or_timed_out_takes_nobodys_turn():
    line = Line()
    await line.come(4)
    line.gone = {0}
    line.tasks[1].cancel()
    assert await line.first_turn() == ([2], [0])


async def test_nor_are_all_who_have_left_closed_in_one_turn():
    line = Line()
    await line.come(3 * SKIPPED_MAX)
    line.gone = set(range(3 * SKIPPED_MAX))
    assert await line.first_turn() == ([], list(range(SKIPPED_MAX)))


async def test_of_a_long_line_the_latest_go_first_and_the_first_are_closed_once_they_leave():
    line = Line()
    await line.come(LINE_MAX + 3)
    line.gone = {0}
    assert await line.first_turn() == ([LINE_MAX + 2], [0])
    assert line.begun[1:] == [LINE_MAX + 1, *range(1, LINE_MAX + 1)]
