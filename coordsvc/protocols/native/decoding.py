"""What a client has sent, as values: at a cost that has a bound, whoever the client is.

One byte can be an array, and five announce millions of them. So a frame that is not small is
counted through before anything is made of it.
"""

from __future__ import annotations

from typing import Final

import msgpack

from coordsvc.base import limits
from coordsvc.base.ids import Serial
from coordsvc_client.wire import codes
from coordsvc_client.wire.framing import FrameError, decode

UNCOUNTED_BYTES: Final = 2 * limits.KIB
"""A frame of no more is decoded as it is: the worst takes some milliseconds."""

_SHORT_ARRAY: Final = 64
"""Items. A request with one long value has no longer arrays, and is spared the counting."""
_ARRAYS: Final = frozenset({*range(0x90, 0xA0), 0xDC, 0xDD})
_MAPS: Final = frozenset({*range(0x80, 0x90), 0xDE, 0xDF})
"""Their first bytes (the MessagePack specification, "Formats")."""


class TooManyValues(FrameError):
    """A frame has, or announces, more than limits.FRAME_VALUES_MAX."""


def decode_counted(body: bytes) -> object:
    """Return the value in a frame of any size.

    Raises:
        FrameError: as `decode`, or TooManyValues.

    """
    if len(body) <= limits.FRAME_VALUES_MAX:  # it has no more values than bytes
        try:
            return msgpack.unpackb(
                body, max_array_len=_SHORT_ARRAY, object_pairs_hook=_refuse, ext_hook=_refuse
            )
        except (ValueError, msgpack.UnpackException, RecursionError):
            pass  # it announces long arrays, or it is wrong: counting tells which
    _count(body)
    return decode(body)


def _refuse(*_found: object) -> object:
    raise ValueError


def _count(body: bytes) -> None:
    reader, read, announced = _reader_of(body), 0, 1
    try:
        while read < announced:
            read += 1
            first = body[reader.tell()]
            if first in _MAPS:
                raise FrameError("maps are not part of the protocol")
            if first not in _ARRAYS:
                reader.skip()
                continue
            announced += reader.read_array_header()
            if announced > limits.FRAME_VALUES_MAX:
                raise TooManyValues(f"a request has at most {limits.FRAME_VALUES_MAX} values")
    except (IndexError, ValueError, msgpack.UnpackException) as error:
        raise FrameError("cannot be decoded: it is no MessagePack value") from error


def refusal_of(body: bytes, error: FrameError) -> tuple[Serial, int, str]:
    """Return serial, code and text that answer a request whose arguments could not be decoded.

    To end the connection instead would have its client send the same again, for ever.

    Raises:
        FrameError: it is not even one MessagePack array that begins as a request. A new one:
            `error` and this call would keep each other in memory, and `body` with them.

    """
    head = _reader_of(body)
    try:
        is_whole = _is_one_value(body)
        length, op, serial = head.read_array_header(), head.unpack(), head.unpack()
    except (ValueError, msgpack.UnpackException, RecursionError):
        raise FrameError(str(error)) from None
    is_request = length >= 3 and type(op) is int and type(serial) is int and serial >= 1
    if not is_request or not is_whole:
        raise FrameError(str(error))
    return (
        serial,
        codes.TOO_MANY if isinstance(error, TooManyValues) else codes.MALFORMED,
        str(error),
    )


def _is_one_value(body: bytes) -> bool:
    reader = _reader_of(body)
    try:
        reader.skip()
    except msgpack.StackError:  # deeper than can be followed, but a client can pack it
        return True
    return reader.tell() == len(body)


def _reader_of(body: bytes) -> msgpack.Unpacker:
    """Return one that steps over anything, and makes no array or map that has something in it."""
    reader = msgpack.Unpacker(max_buffer_size=len(body), max_array_len=0, max_map_len=0)
    reader.feed(body)
    return reader
