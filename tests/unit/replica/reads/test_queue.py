"""When reads may be served."""

import pytest

from coordsvc.base.vocabulary import ops
from coordsvc.replica.reads.queue import ASK_AGAIN_MS, ReadQueue, is_served_at_once


class Reader:
    def __init__(self, session=1, on_serve=None):
        self.session = session
        self.served = []
        self.on_serve = on_serve

    def serve(self, read):
        self.served.append(read)
        if self.on_serve is not None:
            self.on_serve()


def test_reads_of_one_turn_share_a_round_that_names_their_sessions():
    queue, one, two, stranger = ReadQueue(), Reader(1), Reader(2), Reader(0)
    assert queue.ask(0)[1] == []
    queue.add(one, 1, "a")
    queue.add(two, 1, "b")
    queue.add(stranger, 1, "c")
    assert queue.unasked
    token, sessions = queue.ask(0)
    assert sessions == [1, 2]
    assert not queue.unasked
    queue.serve(100)
    assert one.served == []
    assert queue.confirmed(token, 7, lapsed=[], give_up=100) == []
    assert not queue.are_ripe(6)
    queue.serve(6)
    assert one.served == []
    assert queue.are_ripe(7)
    queue.serve(7)
    assert not queue.are_ripe(7)
    assert (one.served, two.served, stranger.served) == (["a"], ["b"], ["c"])
    assert queue.tick(100) == [], "nothing waits any more"


def test_a_read_that_came_after_the_round_began_waits_for_the_next():
    queue, reader = ReadQueue(), Reader()
    queue.add(reader, 1, "early")
    first, _ = queue.ask(0)
    queue.add(reader, 2, "late")
    queue.confirmed(first, 1, lapsed=[], give_up=100)
    queue.serve(1)
    assert reader.served == ["early"]


def test_reads_of_lapsed_sessions_are_handed_back():
    queue, one, two = ReadQueue(), Reader(1), Reader(2)
    queue.add(one, 11, "a")
    queue.add(two, 12, "b")
    token, _ = queue.ask(0)
    assert queue.confirmed(token, 1, lapsed=[1], give_up=100) == [(one, 11, "a")]
    queue.serve(1)
    assert (one.served, two.served) == ([], ["b"])


def test_a_stray_confirmation_changes_nothing():
    queue = ReadQueue()
    assert queue.confirmed(99, 1, lapsed=[1], give_up=100) == []
    assert queue.tick(100) == []


def test_rounds_without_an_answer_are_asked_again():
    queue, reader = ReadQueue(), Reader()
    queue.add(reader, 1, "a")
    old, _ = queue.ask(10)
    queue.ask_again(asked_before=10)
    assert not queue.unasked
    queue.ask_again(asked_before=11)
    assert queue.unasked
    new, _ = queue.ask(20)
    queue.confirmed(old, 1, lapsed=[], give_up=100)
    queue.serve(1)
    assert reader.served == [], "the answer to a round that is void proves nothing"
    queue.confirmed(new, 1, lapsed=[], give_up=100)
    queue.serve(1)
    assert reader.served == ["a"]


def read_over(queue, *, takes_ms, since=0):
    """Read with every answer taking so long; return after how many ms it is served, if ever."""
    reader, answers = Reader(), {}
    queue.add(reader, 1, "a")
    for now in range(since, since + 30_000, 50):
        queue.unheard_ms(now, {}, 1)
        queue.tick(now)
        if queue.unasked:
            answers[now + takes_ms] = queue.ask(now)[0]
        if now in answers:
            queue.confirmed(answers[now], 1, lapsed=[], give_up=now + 1)
            queue.serve(1)
        if reader.served:
            return now - since
    return None


@pytest.mark.parametrize("takes_ms", [1_100, 2_500, 9_000])
def test_reads_are_served_although_every_answer_comes_late(takes_ms):
    queue = ReadQueue()
    assert read_over(queue, takes_ms=takes_ms) in range(takes_ms, 2 * takes_ms + 1)
    assert read_over(queue, takes_ms=takes_ms, since=30_000) == takes_ms


@pytest.mark.parametrize("news", ["a quick answer", "another leader"])
def test_when_that_is_over_a_lost_answer_is_missed_as_soon_as_before(news):
    queue = ReadQueue()
    read_over(queue, takes_ms=1_100)
    if news == "another leader":
        queue.ask_again()
    else:
        read_over(queue, takes_ms=300, since=30_000)
    queue.add(Reader(), 1, "a")
    queue.ask(60_000)
    queue.tick(60_001 + ASK_AGAIN_MS)
    assert queue.unasked


def test_a_read_whose_revision_does_not_come_is_given_up():
    queue, reader = ReadQueue(), Reader()
    queue.add_behind(reader, 3, "a", index=5, give_up=100)
    queue.add_behind(reader, 4, "b", index=5, give_up=200)
    assert queue.tick(99) == []
    assert queue.tick(100) == [(reader, 3, "a")]
    queue.serve(5)
    assert reader.served == ["b"]


def test_who_is_gone_is_served_nothing():
    queue, gone, here = ReadQueue(), Reader(), Reader()
    for reader in (gone, here):
        queue.add(reader, 1, "asked")
    token, _ = queue.ask(0)
    for reader in (gone, here):
        queue.add(reader, 1, "new")
        queue.add_behind(reader, 1, "behind", index=1, give_up=9)
    queue.forget(gone)
    queue.confirmed(token, 1, lapsed=[], give_up=9)
    second, _ = queue.ask(0)
    queue.confirmed(second, 1, lapsed=[], give_up=9)
    queue.serve(1)
    assert gone.served == []
    assert sorted(here.served) == ["asked", "behind", "new"]


def test_who_is_gone_is_neither_spoken_of_nor_answered():
    queue, gone = ReadQueue(), Reader(7)
    queue.add(gone, 1, "new")
    queue.forget(gone)
    assert queue.ask(0)[1] == []
    queue.add(gone, 1, "asked")
    token, _ = queue.ask(0)
    queue.forget(gone)
    assert queue.confirmed(token, 1, lapsed=[7], give_up=9) == []
    queue.add_behind(gone, 1, "behind", index=1, give_up=9)
    queue.forget(gone)
    assert queue.tick(9) == []
    queue.add_behind(gone, 1, "behind", index=1, give_up=9)
    queue.forget(gone)
    queue.serve(1)
    assert gone.served == []


def test_a_client_that_leaves_while_reads_are_served_does_not_double_them():
    queue, other = ReadQueue(), Reader()
    leaver = Reader(on_serve=lambda: queue.forget(leaver))
    queue.add_behind(leaver, 1, "x", index=1, give_up=9)
    queue.add_behind(other, 1, "y", index=1, give_up=9)
    queue.add_behind(other, 2, "z", index=2, give_up=9)
    queue.serve(1)
    queue.serve(2)
    assert other.served == ["y", "z"]


def test_a_read_added_while_others_are_served_is_kept():
    queue = ReadQueue()
    reader = Reader(on_serve=lambda: queue.add_behind(late, 2, "late", index=2, give_up=9))
    late = Reader()
    queue.add_behind(reader, 1, "x", index=1, give_up=9)
    queue.serve(1)
    queue.serve(2)
    assert late.served == ["late"]


def test_a_late_answer_to_an_earlier_life_confirms_nothing():
    before, after = ReadQueue(1_000), ReadQueue(2_000)
    before.add(Reader(1), 1, "asked before the crash")
    after.add(Reader(1), 1, "asked since")
    old, _ = before.ask(0)
    after.ask(0)
    after.confirmed(old, 7, lapsed=[], give_up=99)
    assert after.tick(99) == [], "nothing waits for the state: nothing was confirmed"


def test_what_is_applied_will_do_for_a_stale_read_and_for_one_that_asks_for_no_more():
    assert is_served_at_once(ops.STALE, 9, applied=5)
    assert is_served_at_once(ops.SEQUENTIAL, 5, applied=5)
    assert not is_served_at_once(ops.SEQUENTIAL, 6, applied=5)
    assert not is_served_at_once(ops.LINEARIZABLE, 0, applied=5)


def test_patient_reads_wait_for_whoever_asks_next():
    queue, idle, busy = ReadQueue(), Reader(1), Reader(2)
    queue.add(idle, 1, "proof", patient=True)
    assert not queue.unasked
    queue.add(busy, 1, "value")
    token, sessions = queue.ask(0)
    assert sorted(sessions) == [1, 2]
    queue.confirmed(token, 1, lapsed=[], give_up=100)
    queue.serve(1)
    assert (idle.served, busy.served) == (["proof"], ["value"])


def test_patient_reads_get_a_round_of_their_own_with_the_next_tick():
    queue, idle, gone = ReadQueue(), Reader(1), Reader(2)
    queue.add(idle, 1, "proof", patient=True)
    queue.add(gone, 1, "proof", patient=True)
    queue.forget(gone)
    assert queue.tick(50) == []
    assert queue.unasked
    assert queue.ask(50)[1] == [1]
    queue.tick(100)
    assert not queue.unasked


def test_the_leader_is_in_doubt_from_the_first_round_that_no_answer_speaks_of():
    queue = ReadQueue()
    assert queue.unheard_ms(90, {}, 0) == 0
    first, _ = queue.ask(100)
    queue.ask(200)
    third, _ = queue.ask(300)
    assert queue.unheard_ms(350, {}, 0) == 250
    queue.confirmed(first, 1, lapsed=[], give_up=900)
    assert queue.unheard_ms(350, {}, 0) == 150
    queue.ask_again()
    queue.confirmed(third, 1, lapsed=[], give_up=900)
    assert queue.unheard_ms(360, {}, 0) == 160, "the answer to a round that is void proves nothing"
    again, _ = queue.ask(400)
    queue.confirmed(again, 1, lapsed=[], give_up=900)
    assert queue.unheard_ms(500, {}, 0) == 0
    assert queue.unheard_ms(500, {7: None}, 0) == 0
    assert queue.unheard_ms(600, {7: None}, 0) == 100, "nobody could be told of it yet"


def test_a_round_speaks_also_of_what_the_leader_was_told_before_it():
    queue = ReadQueue()
    queue.told(100, [])
    queue.told(120, [])
    assert queue.unheard_ms(150, {7: None}, 0) == 50, "the first may be lost as well"
    first, _ = queue.ask(200)
    queue.told(210, [])
    second, _ = queue.ask(300)
    queue.told(310, [])
    queue.confirmed(first, 1, lapsed=[], give_up=900)
    assert queue.unheard_ms(350, {}, 0) == 140
    queue.confirmed(second, 1, lapsed=[], give_up=900)
    assert queue.unheard_ms(350, {}, 0) == 40


def test_silence_counts_half_before_it_could_be_broken_where_nobody_has_listened():
    queue = ReadQueue()
    queue.ask(900)
    assert queue.unheard_ms(1_000, {}, 0) == 100
    assert queue.unheard_ms(2_500, {}, 0) == 800
    assert queue.unheard_ms(2_650, {}, 0) == 875
    assert queue.unheard_ms(2_700, {}, 0) == 1_800


def test_a_round_is_wanted_where_one_is_void_that_nobody_waits_for():
    queue = ReadQueue()
    queue.ask_again()
    assert not queue.unasked
    queue.ask(100)
    assert not queue.unasked
    queue.ask_again()
    assert queue.unasked
    queue.ask(110)
    assert not queue.unasked


def test_whom_the_leader_was_told_of_in_vain_it_is_told_of_again():
    queue = ReadQueue()
    queue.told(100, [1, 2])
    _, told = queue.ask(110, [2, 3])
    assert told == [2, 3]
    queue.told(120, [4])
    queue.ask_again()
    assert sorted(queue.ask(130)[1]) == [1, 2, 3, 4]
    queue.tick(130 + 2 * ASK_AGAIN_MS)
    last, told = queue.ask(140 + 2 * ASK_AGAIN_MS)
    assert sorted(told) == [1, 2, 3, 4]
    queue.confirmed(last, 1, lapsed=[], give_up=9_000)
    queue.ask_again()
    assert queue.ask(9_000)[1] == []
