"""What the log can hold: commands, typed. `parsing` makes them of entries.

Nobody changes one. They are not frozen, which would take 1,000 instructions more for each field.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TypeAlias

from coordsvc.base.ids import Index, Millis, SessionId
from coordsvc.state.acl import Acl
from coordsvc.state.arguments import Guards


@dataclass(slots=True)
class Create:
    """Create a node; `parents` creates what is missing above it."""

    path: str
    data: bytes | None
    kind: int
    sequential: bool
    parents: bool
    ttl_ms: Millis
    guards: Guards
    acl: Acl | None = None


@dataclass(slots=True)
class Put:
    """Create a node or set its data, whichever applies."""

    path: str
    data: bytes | None
    parents: bool
    guards: Guards


@dataclass(slots=True)
class Set:
    """Set the data of a node that has `version` (-1: any)."""

    path: str
    data: bytes | None
    version: int
    guards: Guards


@dataclass(slots=True)
class Delete:
    """Delete a node that has `version` (-1: any); `recursive` with all below it."""

    path: str
    version: int
    recursive: bool
    guards: Guards


@dataclass(slots=True)
class CheckVersion:
    """The node exists and has `version` (-1: any)."""

    path: str
    version: int


@dataclass(slots=True)
class CheckExists:
    """The node exists, or does not."""

    path: str
    exists: bool


@dataclass(slots=True)
class CheckToken:
    """The token holds the lock at `path`."""

    path: str
    token: Index


@dataclass(slots=True)
class CheckData:
    """The node holds exactly these bytes."""

    path: str
    data: bytes | None


@dataclass(slots=True)
class CheckMzxid:
    """The node's data was last set at or before `revision`."""

    path: str
    revision: Index


@dataclass(slots=True)
class CheckCzxid:
    """The node was created at `revision`: it is not a later one of the same name."""

    path: str
    revision: Index


Write: TypeAlias = Create | Put | Set | Delete
Check: TypeAlias = CheckVersion | CheckExists | CheckToken | CheckData | CheckMzxid | CheckCzxid
Step: TypeAlias = Write | Check


@dataclass(slots=True)
class Transaction:
    """If all `conditions` hold do `then`, else `otherwise`: all of it or nothing."""

    conditions: list[Step]
    then: list[Step]
    otherwise: list[Step]


@dataclass(slots=True)
class Acquire:
    """Claim the lock at `path`."""

    path: str
    shared: bool
    wait: bool
    delay_ms: Millis
    note: str


@dataclass(slots=True)
class Release:
    """Give a claim up, held or waiting."""

    path: str
    request: Index


@dataclass(slots=True)
class Break:
    """Take the lock at `path` from all its holders; with a `token`, only if that holds it."""

    path: str
    note: str
    token: Index | None = None


@dataclass(slots=True)
class Close:
    """End the session that sends it."""


@dataclass(slots=True)
class OpenSession:
    """Open a session; its id will be the index of the entry."""

    password: bytes
    timeout_ms: Millis
    client_name: str
    address: str


@dataclass(slots=True)
class ExpireSession:
    """End a session whose lease ran out."""

    session: SessionId


@dataclass(slots=True)
class Tick:
    """Do what is due at the entry's stamp."""


@dataclass(slots=True)
class ProlongDelays:
    """Let every lock delay end later: the entry's stamp may have leapt so far."""

    by_ms: Millis


@dataclass(slots=True)
class BeginDelays:
    """Let pending lock delays begin: `revision` was committed before this entry was stamped."""

    revision: Index


@dataclass(slots=True)
class EndSession:
    """End a session because an operator says so."""

    session: SessionId
    note: str


Command: TypeAlias = (
    Step
    | Transaction
    | Acquire
    | Release
    | Break
    | Close
    | OpenSession
    | ExpireSession
    | Tick
    | ProlongDelays
    | BeginDelays
    | EndSession
)
