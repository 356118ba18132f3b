import pytest
from hypothesis import given
from hypothesis import strategies as st

from coordsvc_client.requests import LONG_BYTES, SHRUNK_MS, WINDOW, WINDOW_BYTES, RequestQueue
from coordsvc_client.silence import NEVER
from coordsvc_client.wire import codes, ops
from coordsvc_client.wire.framing import FRAME_BYTES_MAX, FrameSplitter, decode


def sent(requests, *, now=0, revision=7):
    out = []
    requests.fill(out, revision, now)
    return [decode(body) for body in FrameSplitter().split(b"".join(out))]


def record(answers):
    return lambda code, revision, value: answers.append(code)


def test_the_layouts_of_reads_and_mutations():
    requests = RequestQueue()
    requests.read(ops.GET, ("/a",), record([]))
    requests.mutate(ops.SET, ("/a", b"x", -1, []), record([]))
    requests.read(ops.GET, ("/b",), record([]), consistency=ops.STALE)
    requests.mutate(ops.CLOSE, (), record([]))
    assert sent(requests) == [
        [ops.GET, 1, ops.LINEARIZABLE, 7, "/a"],
        [ops.SET, 2, 2, "/a", b"x", -1, []],
        [ops.GET, 3, ops.STALE, 0, "/b"],
        [ops.CLOSE, 4, 2],
    ]


def test_short_and_long_requests_are_framed_alike():
    requests = RequestQueue()
    paths = ["/" + "a" * count for count in range(WINDOW)]
    for path in paths:
        requests.read(ops.GET, (path,), record([]))
    assert [request[-1] for request in sent(requests)] == paths


def test_no_more_than_the_window_is_on_the_wire():
    requests = RequestQueue()
    for _ in range(WINDOW + 10):
        requests.read(ops.GET, ("/a",), record([]))
    assert len(sent(requests)) == WINDOW
    assert sent(requests) == []
    requests.close(requests.open[1])
    assert [request[1] for request in sent(requests)] == [WINDOW + 1]


def test_nor_more_bytes_of_long_requests_but_for_a_ping():
    requests = RequestQueue()
    for _ in range(20):
        requests.mutate(ops.SET, ("/a", bytes(WINDOW_BYTES // 8), -1, []), record([]))
    assert (len(sent(requests)), sent(requests)) == (8, [])
    requests.read(ops.PING, (), record([]))
    requests.put_first()
    assert [request[0] for request in sent(requests)] == [ops.PING]
    requests.close(requests.open[1])
    assert [request[1] for request in sent(requests)] == [9]


def test_a_window_that_has_shrunk_takes_one_and_grows_slowly_to_what_it_was():
    requests, value, counts = RequestQueue(), bytes(WINDOW_BYTES // 8), []
    for _ in range(10):
        requests.shrink_window(0)
    for _ in range(200):
        requests.mutate(ops.SET, ("/a", value, -1, []), record([]))
    while on_the_wire := sent(requests):
        counts.append(len(on_the_wire))
        for _op, serial, *_ in on_the_wire:
            requests.close(requests.open[serial])
    assert (counts[:10], max(counts), sum(counts)) == ([1] * 10, 8, 200)


@pytest.mark.parametrize(("later_ms", "count"), [(SHRUNK_MS - 1, 1), (SHRUNK_MS, 8)])
def test_it_is_also_whole_again_after_a_while(later_ms, count):
    requests = RequestQueue()
    requests.shrink_window(5)
    for _ in range(9):
        requests.mutate(ops.SET, ("/a", bytes(WINDOW_BYTES // 8), -1, []), record([]))
    assert len(sent(requests, now=5 + later_ms)) == count


def crowded(count):
    """Return a queue and its reads: the first is answered, the last on the wire, others refused."""
    requests = RequestQueue()
    reads = [requests.read(ops.GET, ("/a",), record([])) for _ in range(count)]
    sent(requests)
    requests.close(reads[0])
    for request in reversed(reads[1:-1]):
        requests.retry(request, codes.OVERLOADED, 0)
    return requests, reads


def test_reads_that_had_no_room_wait_for_those_on_the_wire_and_are_first_then():
    requests, reads = crowded(5)
    requests.read(ops.GET, ("/a",), record([]))
    assert sent(requests) == []
    requests.close(reads[-1])
    assert [request[1] for request in sent(requests)] == [2, 3, 4, 6]
    requests.read(ops.GET, ("/a",), record([]))
    assert len(sent(requests)) == 1, "nothing waits unless more is refused"


def test_nothing_but_reads_waits_for_them():
    requests, reads = crowded(WINDOW)
    for op in (ops.GET, ops.GET, ops.PING, ops.UNWATCH, ops.WATCH):
        requests.read(op, (), record([]))
    assert [request[0] for request in sent(requests)] == [ops.PING, ops.UNWATCH, ops.WATCH]
    requests.mutate(ops.CLOSE, (), record([]))
    requests.close(reads[-1])
    assert sent(requests)[0][0] == ops.CLOSE


def test_stale_reads_do_not_wait_for_one_that_needs_a_quorum():
    requests = RequestQueue()
    levels = (ops.LINEARIZABLE, ops.STALE, ops.STALE)
    reads = [requests.read(ops.GET, ("/a",), record([]), consistency=each) for each in levels]
    sent(requests)
    requests.close(reads[1])
    requests.retry(reads[2], codes.OVERLOADED, 0)
    assert [request[1] for request in sent(requests)] == [3]


def test_on_another_connection_each_of_them_is_sent_once():
    requests, _reads = crowded(5)
    requests.requeue()
    assert [request[1] for request in sent(requests)] == [2, 3, 4, 5]


@pytest.mark.parametrize(("size", "is_answered"), [(100, False), (LONG_BYTES, True)])
def test_only_a_long_request_in_doubt_holds_back_what_is_sent_again(size, is_answered):
    requests = RequestQueue()
    first = requests.mutate(ops.SET, ("/a", bytes(size), -1, []), record([]))
    requests.mutate(ops.CLOSE, (), record([]))
    sent(requests)
    if is_answered:
        requests.close(first)
    requests.requeue()
    assert len(sent(requests)) == len(requests.open)


def test_a_ping_may_exceed_the_window():
    requests = RequestQueue()
    for _ in range(WINDOW + 1):
        requests.read(ops.GET, ("/a",), record([]))
    assert len(sent(requests)) == WINDOW
    requests.read(ops.PING, (), record([]))
    requests.put_first()
    assert [request[0] for request in sent(requests)] == [ops.PING]


def test_the_floor_is_found_at_once_however_much_was_given_up_meanwhile():
    requests = RequestQueue()
    first = requests.mutate(ops.CLOSE, (), record([]))
    requests._serial = 10**12  # to count up to it would not end
    last = requests.mutate(ops.CLOSE, (), record([]))
    requests.close(first)
    assert sent(requests) == [[ops.CLOSE, last.serial, last.serial]]


def test_the_floor_is_found_without_a_walk_across_the_places_of_a_burst():
    class NotWalked(dict):
        __iter__ = values = None

    requests = RequestQueue()
    requests.open = NotWalked()
    for _ in range(3):
        read = requests.read(ops.GET, ("/a",), record([]))
        write = requests.mutate(ops.CLOSE, (), record([]))
        assert sent(requests)[1] == [ops.CLOSE, write.serial, write.serial]
        requests.close(read)
        requests.close(write)


def test_the_floor_stays_when_a_later_mutation_is_answered():
    requests = RequestQueue()
    asked = [requests.mutate(ops.CLOSE, (), record([])) for _ in range(3)]
    sent(requests)
    requests.close(asked[-1])
    requests.mutate(ops.CLOSE, (), record([]))
    assert sent(requests) == [[ops.CLOSE, 4, 1]]


def test_the_floor_passes_over_reads_and_what_was_answered_out_of_turn():
    requests = RequestQueue()
    first = requests.mutate(ops.CLOSE, (), record([]))
    requests.read(ops.GET, ("/a",), record([]))
    third = requests.mutate(ops.CLOSE, (), record([]))
    requests.mutate(ops.CLOSE, (), record([]))
    sent(requests)
    requests.close(third)
    requests.mutate(ops.CLOSE, (), record([]))
    assert sent(requests) == [[ops.CLOSE, 5, 1]]
    requests.close(first)
    requests.mutate(ops.CLOSE, (), record([]))
    assert sent(requests) == [[ops.CLOSE, 6, 4]]


@given(
    st.lists(st.sampled_from(["ask", "send", "answer", "break", "withdraw"]), max_size=60),
    st.randoms(use_true_random=False),
)
def test_the_floor_is_the_lowest_open_mutation_and_never_goes_back(steps, chance):
    requests = RequestQueue()
    open_ones, floors, wire = [], [], []
    for step in steps:
        if step == "ask":
            open_ones.append(requests.mutate(ops.CLOSE, (), record([])))
        elif step == "send":
            lowest = min((request.serial for request in open_ones), default=0)
            for _, serial, floor in sent(requests):
                assert floor == lowest <= serial
                floors.append(floor)
                wire.append(serial)
        elif step == "answer" and wire:
            serial = wire.pop(chance.randrange(len(wire)))
            request = requests.open[serial]
            requests.close(request)
            open_ones.remove(request)
        elif step == "withdraw" and open_ones:
            request = chance.choice(open_ones)
            requests.withdraw(request)
            if not request.open:
                assert request.serial not in wire
                open_ones.remove(request)
        elif step == "break":
            requests.requeue()
            wire.clear()
    assert floors == sorted(floors)


def test_after_a_break_open_requests_are_sent_again_in_order_and_bound_ones_are_not():
    requests = RequestQueue()
    first = requests.mutate(ops.CLOSE, (), record([]))
    requests.read(ops.PING, (), record([])).bound = True
    requests.read(ops.GET, ("/a",), record([]))
    sent(requests)
    requests.retry(first, codes.NO_QUORUM, 0)
    requests.requeue()
    assert [request[1] for request in sent(requests)] == [1, 3]
    assert not first.maybe, "the refused copy was not on the wire when it broke"


def test_what_was_on_the_wire_is_in_doubt_and_what_was_refused_is_not():
    requests = RequestQueue()
    answers = []
    requests.mutate(ops.CLOSE, (), record(answers), deadline=100)
    sent(requests)
    requests.refused()
    requests.requeue()
    requests.wake(100)
    assert answers == [codes.TIMED_OUT]
    requests.mutate(ops.CLOSE, (), record(answers), deadline=200)
    sent(requests)
    requests.requeue()
    requests.wake(200)
    assert answers[1:] == [codes.OUTCOME_UNKNOWN]


def test_a_server_that_does_not_know_leaves_the_outcome_open():
    requests = RequestQueue()
    answers = []
    request = requests.mutate(ops.CLOSE, (), record(answers), deadline=100)
    sent(requests)
    requests.retry(request, codes.OUTCOME_UNKNOWN, 0)
    requests.withdraw(request)
    assert request.open, "a copy may have taken effect, so the answer is awaited"
    requests.wake(100)
    assert answers == [codes.OUTCOME_UNKNOWN]


def test_the_refusal_of_a_copy_does_not_tell_what_became_of_the_first():
    requests = RequestQueue()
    answers = []
    request = requests.mutate(ops.CLOSE, (), record(answers), deadline=100)
    sent(requests)
    requests.requeue()
    sent(requests)
    requests.retry(request, codes.NO_QUORUM, 0)
    requests.wake(100)
    assert answers == [codes.OUTCOME_UNKNOWN]


def test_retries_wait_longer_each_time_up_to_a_bound():
    requests = RequestQueue()
    request = requests.read(ops.PING, (), record([]))
    waits, now = [], 0
    for _ in range(12):
        assert len(sent(requests)) == 1
        requests.retry(request, codes.NO_QUORUM, now)
        assert requests.in_flight == 0
        waits.append(requests.due - now)
        requests.wake(now)
        assert sent(requests) == []
        now = requests.due
        requests.wake(now)
    assert waits == sorted(waits)
    assert (waits[0], waits[-1]) == (40, 500)


def test_the_next_deadline_is_that_of_the_first_to_be_late():
    requests = RequestQueue()
    answers = []
    assert requests.due == NEVER
    requests.read(ops.PING, (), record(answers), deadline=300)
    requests.read(ops.PING, (), record(answers), deadline=200)
    assert requests.due == 200
    requests.wake(200)
    assert answers == [codes.TIMED_OUT]
    assert requests.due == 300


def test_the_end_of_a_session_ends_mutations_and_leaves_reads():
    requests = RequestQueue()
    answers = []
    requests.mutate(ops.CLOSE, (), record(answers))
    requests.read(ops.PING, (), record(answers))
    sent(requests)
    requests.mutate(ops.CLOSE, (), record(answers))
    requests.fail_mutations("over")
    assert answers == [codes.OUTCOME_UNKNOWN, codes.SESSION_EXPIRED]
    requests.fail_all(codes.STOPPING, "closed")
    assert answers[2:] == [codes.STOPPING]


def test_a_copy_of_a_mutation_counts_from_the_first_sending_and_a_read_from_the_last():
    requests = RequestQueue()
    mutation = requests.mutate(ops.CREATE, ("/a",), record([]))
    read = requests.read(ops.GET, ("/a",), record([]))
    sent(requests, now=100)
    requests.requeue()
    sent(requests, now=900)
    assert (mutation.sent_at, read.sent_at) == (100, 900)


def test_what_is_given_up_without_a_connection_leaves_nothing_behind():
    queue = RequestQueue()
    answers = []
    for number in range(10_000):
        queue.mutate(ops.CLOSE, (), lambda *answer: answers.append(answer), deadline=number)
        queue.withdraw(queue.read(ops.PING, (), lambda *_: None))
        queue.wake(number)
    assert len(answers) == 10_000
    assert len(queue.open) + len(queue.unsent) < 1_000


class Hollow(dict):
    def items(self):
        raise RuntimeError("a proxy of nothing")


@pytest.mark.parametrize("wrong", [object(), 2**70, "\ud800", {1}, Hollow()])
def test_what_cannot_be_put_into_words_is_refused_and_holds_nothing_up(wrong):
    queue, answers = RequestQueue(), []
    queue.mutate(ops.PUT, (wrong,), record(answers))
    queue.mutate(ops.CLOSE, (), record(answers))
    queue.read(ops.GET, (wrong,), record(answers))
    queue.read(ops.PING, (), record(answers))
    assert [frame[:2] for frame in sent(queue)] == [[ops.CLOSE, 2], [ops.PING, 4]]
    queue.wake(queue.due)
    assert answers == [codes.BAD_ARGUMENTS] * 2
    assert queue.in_flight == 2
    assert sent(queue) == []


def test_what_no_server_would_take_is_not_sent_again_and_again():
    queue, answers = RequestQueue(), []
    queue.mutate(ops.PUT, ("/a", bytes(FRAME_BYTES_MAX)), record(answers))
    queue.read(ops.PING, (), record(answers))
    assert [frame[0] for frame in sent(queue)] == [ops.PING]
    queue.requeue()
    assert queue.due == 0
    assert [frame[0] for frame in sent(queue)] == [ops.PING]
    queue.wake(0)
    assert answers == [codes.TOO_LARGE]


def test_who_is_refused_and_asks_again_keeps_nothing_else_from_running():
    queue, answers = RequestQueue(), []

    def again(*answer):
        answers.append(answer)
        if len(answers) < 100:
            queue.mutate(ops.PUT, (object(),), again)

    queue.mutate(ops.PUT, (object(),), again)
    for turns in (1, 2):
        assert sent(queue) == []
        queue.wake(0)
        assert len(answers) == turns


def test_an_insistent_request_outlives_its_deadline_and_calls_back_once():
    requests, answers = RequestQueue(), []
    requests.mutate(ops.RELEASE, ("/l", 5), record(answers), deadline=100).insistent = True
    requests.wake(100)
    assert (answers, requests.due) == ([codes.OUTCOME_UNKNOWN], NEVER)
    assert sent(requests) == [[ops.RELEASE, 1, 1, "/l", 5]]
    requests.fail_mutations("the session has ended")
    assert (answers, requests.open) == ([codes.OUTCOME_UNKNOWN], {})


def test_many_deadlines_are_not_all_looked_at_in_each_millisecond():
    requests, answers = RequestQueue(), []
    for deadline in range(20_001):
        requests.read(ops.GET, ("/a",), record(answers), deadline=deadline)
    requests.wake(0)
    assert requests.due == 20
    requests.wake(20)
    assert answers == [codes.TIMED_OUT] * 21
