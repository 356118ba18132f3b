"""Portions, by a clock that moves only when one is taken."""

import asyncio

import pytest

from coordsvc.server.intake import (
    AT_ONCE_BYTES,
    FEW_AT_ONCE,
    FEW_BYTES,
    LAP_BYTES,
    LITTLE_BYTES,
    PORTION_BYTES,
    SHARE_MS,
    SHARE_MS_MIN,
    SIGN_OF_LIFE_MS,
    SIGNS_PER_MS_MAX,
    Intake,
)
from coordsvc_client.wire.framing import FrameSplitter, frame_of


class Stand:
    def __init__(self):
        self.now = 0
        self.order = ""
        self.intake = Intake(lambda: self.now)


class Source:
    """Takes `cost_ms` for each portion."""

    missing_bytes = signs = 0

    def __init__(self, stand, name, cost_ms=SHARE_MS):
        self.stand, self.name, self.cost_ms = stand, name, cost_ms
        self.taken, self.held, self.closed = b"", False, False

    def send(self, data):
        self.stand.intake.offer(self, data)

    def data_received(self, data, is_portion):
        assert is_portion
        assert type(data) is bytes
        assert 0 < len(data) <= PORTION_BYTES
        if data.startswith(b"wrong"):
            raise RuntimeError(self.name)
        self.taken += data
        self.stand.now += self.cost_ms
        self.stand.order += self.name

    def hold(self, is_so, reads_on=False):
        self.held, self.reads_on = is_so, reads_on

    def show_life(self):
        self.signs += 1

    def close(self):
        self.closed = True


class Framed(Source):
    """Takes `cost_ms` for each frame, when it is whole."""

    def __init__(self, stand, name, cost_ms=SHARE_MS):
        super().__init__(stand, name, cost_ms)
        self.splitter, self.bodies = FrameSplitter(), []

    def data_received(self, data, is_portion):
        bodies = self.splitter.split(data)
        self.missing_bytes = self.splitter.missing_bytes
        self.bodies += bodies
        self.stand.now += self.cost_ms * len(bodies)
        self.stand.order += self.name * len(bodies)


@pytest.fixture
async def stand():
    return Stand()


def portions(*beginnings):
    return b"".join(each.ljust(PORTION_BYTES) for each in beginnings)


async def rounds(count):
    for _ in range(count):
        await asyncio.sleep(0)


async def test_all_who_wait_get_signs_of_life_also_before_their_first_turn(stand):
    stand.now = 10_000
    sources = [Source(stand, "a", cost_ms=SIGN_OF_LIFE_MS / 2) for _ in range(7)]
    for source in sources:
        source.send(portions(b"1"))
    await rounds(10)
    assert [source.signs for source in sources] == [0, 0, 0, 1, 1, 2, 2]


async def test_thousands_get_them_more_seldom(stand):
    count = 3 * SIGN_OF_LIFE_MS * SIGNS_PER_MS_MAX
    sources = [Source(stand, "a", cost_ms=SIGN_OF_LIFE_MS) for _ in range(count)]
    for source in sources:
        source.send(b"little")
    await rounds(9)
    assert sources[-1].signs == 3


async def test_what_costs_little_is_taken_at_once(stand):
    source, data = Source(stand, "a", cost_ms=1), portions(b"1", b"2", b"3") + b"rest"
    source.send(data)
    assert (source.taken, source.held) == (data, False)


async def test_each_round_of_the_loop_has_its_share_and_all_comes_in_order(stand):
    source = Source(stand, "a")
    source.send(portions(b"1", b"2", b"3"))
    source.send(b"what came although it is held")
    for taken in range(1, 4):
        assert (len(stand.order), source.held) == (taken, True)
        await rounds(1)
    assert source.taken == portions(b"1", b"2", b"3") + b"what came although it is held"
    assert not source.held


async def test_the_share_is_one_for_all_and_they_take_turns(stand):
    for name in "ab":
        Source(stand, name).send(portions(b"1", b"2", b"3"))
    assert stand.order == "a"
    await rounds(6)
    assert stand.order == "aababb"


@pytest.mark.parametrize(
    ("count", "size", "portion"),
    [
        (64, PORTION_BYTES, LAP_BYTES // 64),
        (512, LITTLE_BYTES, LAP_BYTES // 512),
        (4_096, 2 * FEW_BYTES, FEW_BYTES),
    ],
)
async def test_the_more_wait_the_less_of_each_is_taken_before_all_have_been_heard(
    stand, count, size, portion
):
    data = b"".join(b"%8d" % number for number in range(size // 8))
    Source(stand, "a").send(data)
    crowd = [Source(stand, "") for _ in range(count)]
    for source in crowd:
        source.send(data)
    await rounds(count)
    assert {source.taken for source in crowd} == {data[:portion]}
    await rounds(count * size // portion)
    assert {(source.taken, source.held) for source in crowd} == {(data, False)}


@pytest.mark.parametrize(("cost_ms", "taken"), [(0, PORTION_BYTES), (0.3, 3 * LAP_BYTES // 128)])
async def test_bytes_that_cost_little_are_not_held_to_the_pace_of_a_crowd(stand, cost_ms, taken):
    data = b"".join(b"%8d" % number for number in range(PORTION_BYTES))
    cheap = Source(stand, "b", cost_ms)
    queue_before_a_crowd(stand, cheap, data)
    await rounds(1)
    assert cheap.taken == data[:taken]


def queue_before_a_crowd(stand, source, data):
    """Have it be the first of 128 that wait with bulk, so that each has 0.8 ms."""
    Source(stand, "").send(portions(b"1"))
    source.send(data)
    for _ in range(127):
        Source(stand, "").send(portions(b"1"))


async def test_a_long_frame_waits_behind_bulk_once_in_however_many_reads_it_comes(stand):
    source, body, read = Framed(stand, "b"), bytes(range(250)) * 4_000, 256_000
    data = frame_of(body) + frame_of(b"ping")
    queue_before_a_crowd(stand, source, data[:read])
    await rounds(1)
    for at in range(read, len(data), read):
        assert not source.held
        source.send(data[at : at + read])
    assert source.bodies == [body, b"ping"]


async def test_bulk_does_not_pass_a_crowd_as_the_rest_of_a_frame(stand):
    source, data = Framed(stand, "b"), frame_of(bytes(20_000)) + frame_of(b"read") * 100
    queue_before_a_crowd(stand, source, data[:10_000])
    await rounds(1)
    source.send(data[10_000:])
    assert (source.bodies, source.held) == ([], True)


async def test_a_turn_that_is_used_up_ends_with_its_long_frame(stand):
    source = Framed(stand, "b")
    queue_before_a_crowd(stand, source, frame_of(b"read") + frame_of(bytes(9_000)) * 3)
    await rounds(1)
    assert source.bodies == [b"read", bytes(9_000)]


async def test_a_cheap_value_earns_no_larger_portion_of_the_requests_behind_it(stand):
    source, request = Framed(stand, "b", cost_ms=0.1), frame_of(b"read")
    queue_before_a_crowd(stand, source, frame_of(bytes(33_000)) + request * 5_000)
    await rounds(1)
    assert len(source.bodies) == 1 + LAP_BYTES // 128 // len(request)


async def test_the_rests_of_many_frames_take_turns_too_and_nothing_overtakes_them(stand):
    crowd, data = [Framed(stand, name) for name in "abc"], frame_of(bytes(9_000))
    for source in crowd:
        source.send(data[:10])
    for source in crowd:
        source.send(data[10:])
    crowd[-1].send(frame_of(b"late"))
    assert stand.order == "a"
    await rounds(2)
    assert stand.order == "abcc"
    assert crowd[-1].bodies == [bytes(9_000), b"late"]


async def test_its_own_clock_tells_milliseconds(stand, monkeypatch):
    monkeypatch.setattr("time.monotonic", lambda: stand.now / 1000)
    stand.intake = Intake()
    Source(stand, "a", cost_ms=0.6 * SHARE_MS).send(portions(b"1", b"2", b"3"))
    monkeypatch.undo()
    assert stand.order == "aa"


async def test_time_that_passed_in_quiet_takes_nothing_from_the_next_share(stand):
    source = Source(stand, "a")
    source.send(b"one")
    await rounds(1)
    stand.now += 1_000
    source.send(b"two")
    assert source.taken == b"onetwo"


async def test_nothing_comes_to_a_connection_that_is_gone(stand):
    source = Source(stand, "a")
    source.send(portions(b"1", b"2"))
    stand.intake.forget(source)
    await rounds(2)
    assert source.taken == portions(b"1")


async def test_an_error_ends_its_connection_and_the_others_go_on(stand):
    errors = []
    asyncio.get_running_loop().set_exception_handler(lambda _loop, said: errors.append(said))
    broken, other = Source(stand, "a"), Source(stand, "b")
    broken.send(portions(b"1", b"wrong", b"3"))
    other.send(b"well")
    await rounds(4)
    assert (broken.taken, broken.closed, len(errors)) == (portions(b"1"), True, 1)
    assert (other.taken, other.held) == (b"well", False)


async def test_some_bytes_need_no_look_at_the_clock_but_none_while_others_wait(stand):
    intake, fit = stand.intake, AT_ONCE_BYTES // LITTLE_BYTES
    assert not intake.admits(LITTLE_BYTES + 1)
    assert [intake.admits(LITTLE_BYTES) for _ in range(fit + 1)] == [*[True] * fit, False]
    for name in "abc":
        Source(stand, name).send(bytes(LITTLE_BYTES))
    await rounds(1)
    assert not intake.admits(1)
    await rounds(1)
    assert [intake.admits(LITTLE_BYTES) for _ in range(fit + 1)] == [*[True] * fit, False]


async def test_who_sends_little_and_who_sends_bulk_do_not_wait_for_one_another(stand):
    for name in "ABCD":
        Source(stand, name).send(bytes(LITTLE_BYTES + 1))
    for name in "abcd":
        Source(stand, name).send(bytes(LITTLE_BYTES))
    await rounds(3)
    assert stand.order == "AaBbCcDd"


@pytest.mark.parametrize(
    "sizes", [(1, 1), (FEW_BYTES + 1, LITTLE_BYTES + 1), (LITTLE_BYTES + 1, 1)]
)
async def test_nothing_overtakes_by_the_other_queue(stand, sizes):
    first, second = b"1" * sizes[0], b"2" * sizes[1]
    Source(stand, "a").send(first)
    source = Source(stand, "b")
    source.send(first)
    source.send(second)
    assert (source.taken, source.held) == (b"", True)
    await rounds(2)
    assert source.taken == first + second


def send_few(stand, count, cost_ms=1):
    crowd = [Source(stand, "a", cost_ms) for _ in range(count)]
    for source in crowd:
        source.send(b"few")
    return crowd


@pytest.mark.parametrize(("other_ms", "share_ms"), [(0, SHARE_MS_MIN), (14, 7), (900, SHARE_MS)])
async def test_while_some_wait_their_share_goes_by_the_rest_of_the_round(stand, other_ms, share_ms):
    send_few(stand, 100)
    for number in (1, 2, 3):
        stand.now += other_ms
        await rounds(1)
        assert len(stand.order) == SHARE_MS + number * share_ms


async def test_once_nobody_waits_the_share_is_whole_again(stand):
    send_few(stand, SHARE_MS + 1)
    await rounds(1)
    assert not any(source.held for source in send_few(stand, SHARE_MS - 1))


@pytest.mark.parametrize(("cost_ms", "more"), [(1, FEW_AT_ONCE), (SHARE_MS, 0)])
async def test_few_bytes_pass_by_number_and_more_do_while_there_is_time(stand, cost_ms, more):
    stand.intake.few.room -= FEW_AT_ONCE
    send_few(stand, 1, cost_ms)
    assert stand.intake.few.room == more


@pytest.mark.parametrize("bulk_waits", [False, True])
async def test_who_waits_with_few_bytes_is_read_on_until_they_are_many(stand, bulk_waits):
    *_, source = send_few(stand, 2, SHARE_MS)
    assert (source.held, source.reads_on) == (True, True)
    if bulk_waits:
        Source(stand, "").send(portions(b"1"))
    source.send(bytes(LITTLE_BYTES))
    assert (source.held, source.reads_on) == (bulk_waits, False)
    await rounds(2)
    assert source.taken == b"few" + bytes(LITTLE_BYTES)


async def test_few_last_words_are_taken_once_however_little_time_there_is(stand):
    crowd = send_few(stand, 5, SHARE_MS)
    for source in crowd:
        stand.intake.forget(source)
    await rounds(5)
    assert {source.taken for source in crowd} == {b"few"}


async def test_a_queue_that_is_never_empty_but_quick_sends_no_signs_of_life(stand):
    crowd = send_few(stand, 3, SHARE_MS)
    while stand.now < 4 * SIGN_OF_LIFE_MS:
        crowd += send_few(stand, 1, SHARE_MS)
        await rounds(1)
    assert crowd[-1].held
    assert not any(source.signs for source in crowd)
