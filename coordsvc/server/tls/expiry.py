"""When a certificate expires: Python's ssl tells it of other people's only."""

from __future__ import annotations

import re
from base64 import b64decode
from datetime import datetime
from math import inf
from pathlib import Path
from typing import Final

_PEM: Final = re.compile(r"-----BEGIN (?:\w+ )?CERTIFICATE-----([^-]+)")
_VERSION: Final = 0xA0
_FORMS: Final = {0x17: "%y%m%d%H%M%S%z", 0x18: "%Y%m%d%H%M%S%z"}
"""How a moment is written, by its tag: UTCTime until 2049, GeneralizedTime from then on."""


def end_of(file: Path) -> float:
    """Return when the first certificate of a PEM file expires, in s since 1970.

    Those behind it are its signers', and outlive it as a rule. inf: it cannot be told; whether the
    certificate can be used is not judged here.
    """
    try:
        found = _PEM.search(file.read_text(encoding="latin-1"))
        return _end_in(b64decode(found[1])) if found else inf
    except (OSError, ValueError, LookupError):
        return inf


def _end_in(der: bytes) -> float:
    """Read as far as `validity` (RFC 5280, 4.1), the fourth field behind the version."""
    at, _ = _part(der, 0)
    at, _ = _part(der, at)
    for _field in range(4 if der[at] == _VERSION else 3):
        _, at = _part(der, at)
    at, _ = _part(der, at)
    _, at = _part(der, at)  # behind the moment from which it counts
    begin, end = _part(der, at)
    text = der[begin:end].decode("ascii")
    return datetime.strptime(text, _FORMS[der[at]]).timestamp()  # noqa: DTZ007 - they have %z


def _part(der: bytes, at: int) -> tuple[int, int]:
    """Return where the content of the element at `at` begins, and where it ends."""
    length, begin = der[at + 1], at + 2
    if length > 0x7F:  # then it is how many bytes the length takes
        wide = length & 0x7F
        length, begin = int.from_bytes(der[begin : begin + wide], "big"), begin + wide
    return begin, begin + length
