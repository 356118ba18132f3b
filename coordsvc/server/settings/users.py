"""Users and their passwords, from a file: lines of `user:password`, or Java's JAAS."""

from __future__ import annotations

import re
from typing import Final

_QUOTED: Final = r'"((?:\\.|[^"\\])*)"'
_JAAS_COMMENT: Final = re.compile(rf"({_QUOTED})|(?://|#)[^\n]*|/\*.*?(?:\*/|\Z)", re.DOTALL)
_JAAS_SERVER: Final = re.compile(rf'\bServer\s*\{{((?:{_QUOTED}|[^"}}])*)\}}\s*;')
_JAAS_USER: Final = re.compile(rf"\buser_(\S+?)\s*=\s*{_QUOTED}")


def users_of(text: str) -> dict[str, str]:
    """Return the passwords by user.

    Of a JAAS file the section `Server` counts, with its `user_NAME="PASSWORD"` outside of comments.
    Otherwise each line is `user:password`; empty ones and those that begin with # are passed over.

    Raises:
        ValueError: with the line that is wrong.

    """
    section = _JAAS_SERVER.search(_JAAS_COMMENT.sub(lambda found: found[1] or " ", text))
    if section is not None:
        return {
            name: re.sub(r"\\(.)", r"\1", password)
            for name, password in _JAAS_USER.findall(section[1])
        }
    users: dict[str, str] = {}
    for number, raw in enumerate(text.splitlines(), 1):
        line = raw.strip()
        if not line or line.startswith("#"):
            continue
        name, colon, password = line.partition(":")
        if not colon or not name or not password:
            raise ValueError(f"line {number} is not user:password")
        if name in users:
            raise ValueError(f"line {number}: {name} is there twice")
        users[name] = password
    return users
