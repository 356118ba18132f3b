"""Frames that would cost much, and requests that cannot be decoded."""

import tracemalloc

import msgpack
import pytest
from hypothesis import given
from hypothesis import strategies as st

from coordsvc.base import limits
from coordsvc.protocols.native import decoding
from coordsvc.protocols.native.decoding import TooManyValues, decode_counted
from coordsvc_client.wire import codes, ops
from coordsvc_client.wire.framing import FrameError, frame_of, pack
from tests.garbage import left_in_cycles

VALUES = st.recursive(
    st.none() | st.booleans() | st.integers(-(2**63), 2**64 - 1) | st.text() | st.binary(),
    st.lists,
)


@given(VALUES, st.sampled_from([0, 100]))
def test_counting_changes_no_value(value, more):
    value = [value, *range(more)]
    assert decode_counted(pack(value)) == value


@given(st.binary(min_size=1))
def test_any_bytes_are_a_value_or_no_frame(body):
    try:
        decode_counted(body)
    except FrameError:
        return
    msgpack.unpackb(body)


@pytest.mark.parametrize("width", [1, 15, 16, 1_000, 70_000])
def test_values_are_counted_exactly_however_they_are_nested(width):
    rows, rest = divmod(limits.FRAME_VALUES_MAX - 1, width + 1)
    full = [[0] * width] * rows + [0] * rest
    assert decode_counted(pack(full)) == full
    with pytest.raises(TooManyValues):
        decode_counted(pack([*full, 0]))


@pytest.mark.parametrize(
    "body",
    [
        pack([[]] * 1_000_000),
        pack([[[[]] * 64] * 64] * 64),
        b"\xdc\x10\x00" * 1_000 + bytes(2_000),
        b"\xdc\xff\xff" * 1_000 + bytes(70_000),
        pack({0: [[]] * 1_000_000}),
        pack([dict.fromkeys(range(16), 0)]),
    ],
    ids=[
        "many arrays",
        "many short ones",
        "announced in a short frame",
        "arrays that are only announced",
        "in a map",
        "a larger map",
    ],
)
def test_nothing_is_made_of_what_is_refused(body, monkeypatch):
    monkeypatch.setattr(decoding, "decode", lambda _body: pytest.fail("it was decoded"))
    tracemalloc.start()
    try:
        with pytest.raises(FrameError):
            decode_counted(body)
        assert tracemalloc.get_traced_memory()[1] < 2 * len(body) + limits.MIB
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize("value", [{}, msgpack.ExtType(5, b"")])
def test_what_is_not_of_the_protocol_is_refused_also_where_nothing_is_counted(value):
    with pytest.raises(FrameError):
        decode_counted(pack([value]))


def test_a_greeting_is_counted_too(house):
    guest = house.guest()
    guest.send([ops.HELLO, ops.MAGIC, [1], 0, b"password", 1, 0, "", b"", [[]] * 200_000])
    assert [each[:2] for each in guest.hear()] == [[ops.GOODBYE, codes.BAD_FRAME]]


def test_the_largest_transaction_is_taken(guest):
    guards = [["/", 1]] * limits.GUARDS_MAX
    branch = [[ops.CREATE, "/a", b"", 0, False, False, 0, guards]] * limits.TXN_OPS_MAX
    guest.mutate(ops.TXN, [[ops.CHECK_VERSION, "/", 0]] * limits.TXN_OPS_MAX, branch, branch)
    assert guest.hear()[0][1] not in {codes.TOO_MANY, codes.MALFORMED}


@pytest.mark.parametrize(
    ("argument", "code"),
    [
        (pack({"job": 7}), codes.MALFORMED),
        (pack([bytes(5_000), {"job": 7}]), codes.MALFORMED),
        (pack(msgpack.ExtType(5, b"x")), codes.MALFORMED),
        (b"\xa1\xff", codes.MALFORMED),
        (pack([[]] * 200_000), codes.TOO_MANY),
        (pack([bytes(5_000), msgpack.ExtType(5, b"x")]), codes.MALFORMED),
        (b"\x91" * 1_024 + b"\0", codes.MALFORMED),
    ],
    ids=[
        "a map",
        "a map in a long one",
        "an extension",
        "no UTF-8",
        "too many values",
        "an extension in a long one",
        "too deep",
    ],
)
def test_an_argument_that_cannot_be_decoded_costs_only_its_request(house, guest, argument, code):
    body = pack([ops.ACQUIRE, 7, 1, "/", False, False, 0, None])[:-1] + argument
    guest.talk.receive_data(frame_of(body), house.now)
    guest.serial = 7
    guest.put("/after")
    assert [each[:2] for each in guest.hear()] == [[7, code], [8, codes.OK]]


@pytest.mark.parametrize(
    "body",
    [
        pack([ops.GET, 1, {}]) + b"\0",
        pack([ops.GET, 1, {}, 0])[:-1],
        pack([{}, 1, 0]),
        pack([ops.GET, {1: 1}, 0]),
        pack([ops.GET, True, {}]),
        pack([ops.GET, 0, {}]),
        pack({ops.GET: 1, 2: 3, 4: 5}),
    ],
)
def test_without_a_whole_request_around_it_there_is_nobody_to_answer(house, guest, body):
    guest.talk.receive_data(frame_of(body), house.now)
    assert [each[:2] for each in guest.hear()] == [[ops.GOODBYE, codes.BAD_FRAME]]


@pytest.mark.parametrize("body", [b"\xc1", pack([1, "no serial", {}])])
def test_a_broken_frame_is_freed_without_the_collector(house, body):
    guest = house.guest()
    guest.hello()
    with left_in_cycles() as left:
        guest.talk.receive_data(frame_of(body), house.now)
    assert guest.talk.closed
    assert "FrameError" not in left
