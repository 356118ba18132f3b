"""Access control lists: who may do what with a node. The rules are ZooKeeper's.

Nearly every node is open to everyone; that is `None`, so that the check of such a node is one
look at an attribute. All nodes with equal entries share one `Acl`.
"""

from __future__ import annotations

import re
from functools import lru_cache
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network
from typing import Final, TypeAlias
from weakref import WeakValueDictionary

from coordsvc.base.vocabulary import codes
from coordsvc.state.arguments import MalformedCommand

READ: Final = 1
WRITE: Final = 2
CREATE: Final = 4
DELETE: Final = 8
ADMIN: Final = 16
ALL: Final = 31

ENTRIES_MAX: Final = 256
IDENTITIES_MAX: Final = 64
WORD_BYTES_MAX: Final = 1_024
_ENTRY_BYTES: Final = 64

Entry: TypeAlias = tuple[int, str, str]
"""Permissions, scheme, id."""
Identity: TypeAlias = tuple[str, str]
"""Scheme and id of what somebody has shown to be."""
Who: TypeAlias = tuple[Identity, ...]

SUPER: Final[Identity] = ("super", "")
"""Whoever has this may do everything."""
OPERATOR: Final[Who] = (SUPER,)
"""Who comes over the service's own HTTP door."""
OPEN: Final[tuple[Entry, ...]] = ((ALL, "world", "anyone"),)
_ANYONE: Final[Identity] = ("world", "anyone")

# Two bits before those of an address: so the beginning of its number tells family and length too.
_IPV4: Final = 0b10 << 32
_IPV6: Final = 0b11 << 128
_NOBODY: Final = -1

_NET: Final = re.compile(r"[0-9a-fA-F:.]+(?:/[0-9]{1,3})?")
_BYTE: Final = r"(?:25[0-5]|2[0-4][0-9]|1[0-9]{2}|[1-9]?[0-9])"
_PLAIN_NET: Final = re.compile(rf"{_BYTE}(?:\.{_BYTE}){{3}}(?:/(?:3[0-2]|[12]?[0-9]))?")
"""Nearly every network, told in a thirtieth of the time that it takes to make one."""


class Acl:
    """The entries of a node that is not open to everyone. Make it with `acl_of`."""

    __slots__ = ("__weakref__", "_granted", "_grants", "_who", "entries", "size")

    def __init__(self, entries: tuple[Entry, ...]) -> None:
        self.entries = entries
        self.size = sum(_ENTRY_BYTES + len(name.encode()) for _, _, name in entries)
        """For how many bytes it counts in the history."""
        self._grants: _Grants | None = None
        # The last one who came, and what it may do: a multi or a listing asks thousands of times.
        self._who: Who | None = None
        self._granted = 0

    def allows(self, who: Who, wanted: int) -> bool:
        """Tell whether any entry gives `wanted` (one or several permissions: any of them)."""
        if who != self._who:
            if self._grants is None:
                self._grants = _Grants(self.entries)
            self._who, self._granted = who, self._grants.to(who)
        return self._granted & wanted != 0


class _Grants:
    """Permissions by whom they are for: one event is checked for each of thousands of watchers."""

    __slots__ = ("_perms", "_shifts")

    def __init__(self, entries: tuple[Entry, ...]) -> None:
        self._perms: dict[Identity | int, int] = {}
        """By identity; for a network, by what its numbers begin with."""
        shifts: set[int] = set()
        for perms, scheme, name in entries:
            key: Identity | int = _ANYONE if scheme == "world" else (scheme, name)
            if scheme == "ip":
                number, shift = _span(name)
                key = number >> shift
                shifts.add(shift)
            self._perms[key] = self._perms.get(key, 0) | perms
        self._shifts = tuple(shifts)

    def to(self, who: Who) -> int:
        """Return all permissions that somebody has."""
        if SUPER in who:
            return ALL
        perms = self._perms
        granted = perms.get(_ANYONE, 0)
        for identity in who:
            if identity[0] != "ip":
                granted |= perms.get(identity, 0)
            elif self._shifts and (number := _number_of(identity[1])):
                for shift in self._shifts:
                    granted |= perms.get(number >> shift, 0)
        return granted


_shared: Final[WeakValueDictionary[tuple[Entry, ...], Acl]] = WeakValueDictionary()


def acl_of(entries: tuple[Entry, ...]) -> Acl | None:
    """Return the one Acl of these entries; None if they open a node to everyone."""
    if entries == OPEN:
        return None
    acl = _shared.get(entries)
    if acl is None:
        acl = _shared[entries] = Acl(entries)
    return acl


def entries_of(acl: Acl | None) -> tuple[Entry, ...]:
    """Return what `acl_of` was given."""
    return OPEN if acl is None else acl.entries


def shown(entries: tuple[Entry, ...], *, admin: bool) -> tuple[Entry, ...]:
    """Return entries as they are told: the hashes of passwords only to an `admin` of the node."""
    return tuple(
        (perms, scheme, name if admin or scheme != "digest" else name.partition(":")[0] + ":x")
        for perms, scheme, name in entries
    )


def who_at(address: str) -> Who:
    """Return the identity that comes with an address, `host:port` or empty."""
    host = address.rpartition(":")[0]
    return (("ip", host),) if host else ()


def fault_of(entries: tuple[Entry, ...]) -> str:
    """Return what is wrong with entries; the empty string if a node can have them."""
    if not entries:
        return "an ACL has an entry at least"
    if len(entries) > ENTRIES_MAX:
        return f"an ACL has at most {ENTRIES_MAX} entries"
    for perms, scheme, name in entries:
        if not -(2**31) <= perms < 2**31:
            return "permissions are 32 bits"
        if len(name.encode()) > WORD_BYTES_MAX:
            return f"the id in an ACL has at most {WORD_BYTES_MAX} bytes"
        if not _is_valid(scheme, name):
            return f"{scheme}:{name} names nobody"
    return ""


def read_acl(value: object) -> Acl | None:
    """Return the ACL in an argument, [[permissions, scheme, id], ...].

    Raises:
        MalformedCommand: it is none.

    """
    if type(value) is not list:
        raise MalformedCommand(codes.MALFORMED, "an ACL is an array")
    entries = tuple(map(_read_entry, value))
    fault = fault_of(entries)
    if fault:
        raise MalformedCommand(codes.INVALID_ACL, fault)
    return acl_of(entries)


def _read_entry(value: object) -> Entry:
    match value:
        case [perms, str() as scheme, str() as name] if type(perms) is int:
            return perms, scheme, name
        case _:
            raise MalformedCommand(codes.MALFORMED, "an entry is [permissions, scheme, id]")


def _is_valid(scheme: str, name: str) -> bool:
    match scheme:
        case "world":
            return name == "anyone"
        case "digest":
            return name.count(":") == 1 and not name.endswith(":")
        case "ip":
            return _PLAIN_NET.fullmatch(name) is not None or _net(name) is not None
        case "x509" | "sasl":
            return bool(name)
        case _:
            return False


@lru_cache(1_024)
def _net(name: str) -> IPv4Network | IPv6Network | None:
    if _NET.fullmatch(name) is None:
        return None
    try:
        return ip_network(name, strict=False)
    except ValueError:
        return None


def _span(name: str) -> tuple[int, int]:
    """Return the number of an address in a network, and how many of its last bits are free."""
    if _PLAIN_NET.fullmatch(name) is not None:
        address, _, length = name.partition("/")
        number = int.from_bytes(bytes(map(int, address.split("."))))
        return _IPV4 | number, 32 - int(length or "32")
    net = _net(name)
    if net is None:
        return _NOBODY, 0
    return _marked(net.network_address), net.max_prefixlen - net.prefixlen


@lru_cache(32_768)  # more than a node has connections
def _number_of(address: str) -> int:
    """Return the number of an address; 0 if it is none."""
    try:
        return _marked(ip_address(address))
    except ValueError:
        return 0


def _marked(address: IPv4Address | IPv6Address) -> int:
    return (_IPV4 if isinstance(address, IPv4Address) else _IPV6) | int(address)
