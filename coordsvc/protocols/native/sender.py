"""Who a native client is, and its writes as the log has them if it is more than an address."""

from __future__ import annotations

from typing import Final

from coordsvc.base.packing import pack
from coordsvc.protocols.identity import authenticate
from coordsvc.protocols.native.greeting import HelloError
from coordsvc.state import versions
from coordsvc.state.acl import Who, who_at
from coordsvc.state.sessions import Session
from coordsvc_client.wire import codes, ops

_FREE: Final = frozenset({ops.RELEASE, ops.CLOSE})
"""What a session may always do with its own."""
_LATER: Final = frozenset({ops.TXN, ops.ACQUIRE, ops.BREAK})
"""What an older state takes from an address only."""


def authenticated(who: Who, credentials: bytes, super_digest: str) -> Who:
    """Return `who` with what `user:password` adds.

    Raises:
        HelloError: nobody can have such a name.

    """
    found = authenticate(who, "digest", credentials, super_digest)
    if found is None:
        raise HelloError(codes.BAD_ARGUMENTS, "the name of a user is too long")
    return found


def has_moved(session: Session | None, address: str) -> bool:
    """Tell whether a session was opened from another host: the state knows only that one."""
    return session is not None and who_at(session.address) != who_at(address)


def signed(who: Who, request: list[object], version: int) -> bytes:
    """Return a mutation with the identities of its sender, for a state of `version`."""
    op, serial, floor, *arguments = request
    since = versions.AS_ANYTHING if op in _LATER else versions.SINCE[ops.AS]
    if op in _FREE or version < since:
        return pack(request)
    return pack([ops.AS, serial, floor, who, [op, *arguments]])
