"""Many reads that wait for the state."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from coordsvc.replica.reads.behind import (
    GIVEN_UP_AT_ONCE_MAX,
    GREETINGS_PER_TURN_MAX,
    JOINED_MAX,
    READS_PER_TURN_MAX,
)
from coordsvc.replica.reads.queue import ReadQueue
from tests.unit.replica.reads.test_queue import Reader


def test_greetings_take_turns_in_their_order_and_other_reads_pass_them():
    queue, stranger, known = ReadQueue(), Reader(0), Reader(1)
    count = 2 * GREETINGS_PER_TURN_MAX + 1
    for number in range(count):
        queue.add(stranger, 0, number)
        queue.add(known, 0, number)
    queue.confirmed(queue.ask(0)[0], 7, lapsed=[], give_up=100)
    for due in (GREETINGS_PER_TURN_MAX, 2 * GREETINGS_PER_TURN_MAX, count):
        assert queue.are_ripe(7)
        queue.serve(7)
        assert (stranger.served, known.served) == (list(range(due)), list(range(count)))
    assert not queue.behind


@pytest.mark.parametrize("confirmed", [True, False], ids=["in one round", "each by itself"])
def test_a_turn_serves_a_share_of_the_reads_that_are_set_free_together(confirmed):
    queue, reader, early = ReadQueue(), Reader(), Reader()
    count = 2 * READS_PER_TURN_MAX + 1
    queue.add_behind(early, 1, "too early", 9, 100)
    for number in range(count):
        if confirmed:
            queue.add(reader, 1, number)
        else:
            queue.add_behind(reader, 1, number, 7, 100)
    queue.confirmed(queue.ask(0)[0], 7, lapsed=[], give_up=100)
    for due in (READS_PER_TURN_MAX, 2 * READS_PER_TURN_MAX, count):
        assert queue.are_ripe(7)
        queue.serve(7)
        assert reader.served == list(range(due))
    assert (queue.are_ripe(8), queue.are_ripe(9), early.served) == (False, True, [])


def test_who_waits_for_a_later_revision_does_not_pass_what_found_no_room():
    queue, reader = ReadQueue(), Reader()
    queue.add_behind(reader, 1, "later", 9, 100)
    for number in range(READS_PER_TURN_MAX + 1):
        queue.add_behind(reader, 1, number, 7, 100)
    queue.serve(7)
    queue.serve(9)
    assert reader.served[-2:] == [READS_PER_TURN_MAX, "later"]


class Counted(int):
    """A revision or a time that tells how often it is compared."""

    looks = 0

    def _looked_at(self):
        Counted.looks += 1
        return int(self)

    def __lt__(self, other):
        return self._looked_at() < other

    def __le__(self, other):
        return self._looked_at() <= other

    def __gt__(self, other):
        return self._looked_at() > other


def test_no_step_looks_at_all_who_wait_for_something_else():
    queue, reader = ReadQueue(), Reader()
    for number in range(READS_PER_TURN_MAX):
        queue.add_behind(reader, 1, "early", Counted(1_000 + number), Counted(100))
    Counted.looks = 0
    queue.add_behind(reader, 1, "ripe", 7, 100)
    queue.serve(7)
    queue.tick(99)
    assert reader.served == ["ripe"]
    assert Counted.looks < 100


def test_who_goes_while_many_are_served_does_not_have_all_of_them_looked_at_in_each_turn():
    looks = []

    class Counted(Reader):
        def __hash__(self):
            looks.append(None)
            return id(self)

    queue, reader = ReadQueue(), Counted()
    for number in range(5 * READS_PER_TURN_MAX):
        queue.add_behind(reader, 1, number, 7, 100)
    while queue.are_ripe(7):
        queue.serve(7)
        queue.forget(Reader())
    assert (len(reader.served), len(looks)) == (5 * READS_PER_TURN_MAX, 0)


def test_who_goes_does_not_have_all_that_wait_looked_at():
    looks = []

    class Hashed(Reader):
        def __hash__(self):
            looks.append(None)
            return id(self)

    queue, reader = ReadQueue(), Hashed()
    for number in range(5 * READS_PER_TURN_MAX):
        queue.add_behind(reader, 1, number, 7, 100)
    queue.forget(Reader())
    queue.tick(0)
    assert len(looks) <= READS_PER_TURN_MAX


def test_they_are_given_up_a_share_at_a_time_and_then_nothing_is_left():
    queue, reader = ReadQueue(), Reader()
    for number in range(GIVEN_UP_AT_ONCE_MAX + 1):
        queue.add_behind(reader, 1, number, 10**9, 100)
    assert [len(queue.tick(now)) for now in (99, 100, 100)] == [0, GIVEN_UP_AT_ONCE_MAX, 1]
    assert not queue.behind


def test_no_fewer_are_given_up_than_come():
    queue, reader = ReadQueue(), Reader()
    for number in range(2 * GIVEN_UP_AT_ONCE_MAX):
        queue.add_behind(reader, 1, number, 10**9, 100)
    assert len(queue.tick(100)) == 2 * GIVEN_UP_AT_ONCE_MAX


def test_those_that_were_given_up_count_for_the_share_when_their_revision_comes():
    queue, reader = ReadQueue(), Reader()
    count = READS_PER_TURN_MAX + 1
    for index in range(3 * count):
        queue.add_behind(reader, 1, "read", index, 100 if index < count else 200)
    queue.tick(100)
    queue.serve(3 * count)
    assert (reader.served, queue.are_ripe(count - 1)) == ([], True)


def test_a_pipeline_is_not_sorted_read_by_read():
    queue, reader = ReadQueue(), Reader()
    for number in range(JOINED_MAX + 1):
        queue.add_behind(reader, 1, number, 7, 100)
    assert len(queue.behind) == 2


def test_greetings_that_wait_take_nothing_from_that_share():
    queue, stranger, known = ReadQueue(), Reader(0), Reader(5)
    for number in range(2 * READS_PER_TURN_MAX):
        queue.add_behind(stranger, 0, number, 7, 100)
    queue.add_behind(known, 1, "a", 7, 100)
    queue.serve(7)
    assert known.served == ["a"]


def test_greetings_that_were_left_are_not_passed_by_those_of_a_later_round():
    queue, stranger, share = ReadQueue(), Reader(0), GREETINGS_PER_TURN_MAX
    for index, numbers in ((7, range(2 * share)), (8, range(2 * share, 4 * share))):
        for number in numbers:
            queue.add(stranger, 0, number)
        queue.confirmed(queue.ask(0)[0], index, lapsed=[], give_up=100)
    for applied in (7, 8, 8, 8):
        queue.serve(applied)
    assert stranger.served == list(range(4 * share))


STEPS = st.tuples(st.sampled_from(["add", "greet", "serve", "tick", "leave"]), st.integers(0, 9))


@given(st.lists(STEPS, max_size=30))
def test_each_is_served_when_its_revision_is_there_or_given_up_when_its_time_is(steps):
    queue, now, waiting = ReadQueue(), 0, {}
    for do, number in steps:
        if do == "add":
            queue.add_behind(reader := Reader(), 1, "read", number, now + 10)
            waiting[reader] = (number, now + 10)
        elif do == "greet":
            for _ in range(GREETINGS_PER_TURN_MAX + 1):
                queue.add(reader := Reader(0), 0, "hello")
                waiting[reader] = (number, now + 10)
            queue.confirmed(queue.ask(now)[0], number, lapsed=[], give_up=now + 10)
        elif do == "serve":
            while queue.are_ripe(number):
                queue.serve(number)
            for reader, (index, _) in list(waiting.items()):
                assert len(reader.served) == (index <= number)
                if reader.served:
                    del waiting[reader]
        elif do == "tick":
            now += number
            over = [reader for reader, (_, until) in waiting.items() if until <= now]
            assert [read[0] for read in queue.tick(now)] == over
            waiting = {reader: each for reader, each in waiting.items() if reader not in over}
        elif waiting:
            queue.forget(waiting.popitem()[0])


def test_those_that_are_left_when_most_were_given_up_are_served_by_their_revisions():
    queue, reader = ReadQueue(), Reader()
    for index, give_up in ((9, 98), (9, 99), (9, 100), (8, 200), (7, 200)):
        queue.add_behind(reader, 1, index, index, give_up)
    queue.tick(100)
    queue.serve(7)
    assert reader.served == [7]


def test_of_who_has_just_come_and_gone_nothing_is_kept_however_many_wait():
    queue, reader, gone = ReadQueue(), Reader(), Reader()
    for number in range(2 * READS_PER_TURN_MAX):
        queue.add_behind(reader, 1, number, 8, 100)
    queue.add_behind(gone, 1, "read", 7, 100)
    queue.forget(gone)
    queue.serve(7)
    assert gone.served == []


def test_nothing_is_kept_until_its_time_that_nobody_waits_for():
    queue, gone = ReadQueue(), Reader()
    queue.add_behind(gone, 1, "read", 7, 100)
    queue.forget(gone)
    queue.tick(0)
    assert not queue.behind


def test_nobody_joins_a_group_that_was_taken_out_of_line():
    queue, reader, gone = ReadQueue(), Reader(), Reader()
    for give_up in (1, 2, 3, 4, 5, 100):
        queue.add_behind(reader, 1, "early", 9, give_up)
    queue.add_behind(gone, 1, "read", 7, 100)
    queue.forget(gone)
    queue.tick(5)
    queue.add_behind(reader, 1, "read", 7, 100)
    queue.serve(7)
    assert reader.served == ["read"]


def test_who_goes_is_forgotten_again_when_the_rest_of_the_ripe_ones_was_given_up():
    queue, reader, gone = ReadQueue(), Reader(), Reader()
    for number in range(2 * READS_PER_TURN_MAX):
        queue.add_behind(reader, 1, number, 7, 100)
    queue.serve(7)
    queue.tick(100)
    queue.add_behind(gone, 1, "read", 8, 200)
    queue.forget(gone)
    queue.serve(8)
    assert gone.served == []
