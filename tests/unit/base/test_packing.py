"""Whichever library packs, the bytes are the same: logs, images and peers do not notice."""

import msgpack
import pytest
from hypothesis import given
from hypothesis import strategies as st

from coordsvc.base.packing import pack

SCALARS = st.one_of(
    st.none(), st.booleans(), st.integers(-(2**63), 2**64 - 1), st.floats(), st.text(), st.binary()
)


class Text(str):
    __slots__ = ()


@pytest.mark.slow
@given(st.recursive(SCALARS, lambda inner: st.lists(inner) | st.lists(inner).map(tuple)))
def test_any_value_has_the_bytes_that_msgpack_gives_it(value):
    assert pack(value) == msgpack.packb(value)


def test_so_it_is_where_one_format_ends_and_the_next_begins():
    numbers = [sign * 2**bits + off for bits in range(63) for sign in (1, -1) for off in (-1, 0)]
    sizes = (15, 16, 31, 32, 255, 256, 65_535, 65_536)
    for value in (*numbers, *(item * size for item in ("x", b"x", [0]) for size in sizes)):
        assert pack(value) == msgpack.packb(value)


@pytest.mark.parametrize("odd", [msgpack.Timestamp(1, 2), Text("x"), bytearray(b"x")])
def test_so_it_is_with_what_is_not_quite_plain(odd):
    assert pack([1, odd, 2]) == msgpack.packb([1, odd, 2])


@pytest.mark.parametrize(
    ("value", "error"),
    [(2**64, OverflowError), ("\ud800", UnicodeEncodeError), (object(), TypeError)],
    ids=["number", "text", "object"],
)
def test_what_cannot_be_packed_is_refused_and_leaves_nothing_behind(value, error):
    with pytest.raises(error):
        pack([1, value])
    assert pack(1) == b"\x01"
