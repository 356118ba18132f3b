"""How far a client's session can be relied on, and what is given up when it no longer can."""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum
from typing import Final, NamedTuple

from coordsvc_client.claims import ClaimTable
from coordsvc_client.lease import Lease
from coordsvc_client.requests import RequestQueue
from coordsvc_client.wire import codes, ops


class State(Enum):
    """How far the session can be relied on."""

    CONNECTED = "connected"
    """A server answers, and the session is certainly alive."""
    SUSPENDED = "suspended"
    """No server, or no proof yet. Locks are still held until the lease ends."""
    LOST = "lost"
    """The session has expired, or may have: whatever depended on it is to be taken as gone."""


_CONNECTED: Final = State.CONNECTED  # Python 3.11 takes five times as long to find it there


class Farewell(NamedTuple):
    """Why a connection is of no more use."""

    code: int
    text: str


class Standing:
    """The session, its lease, and the requests and claims that depend on them; no bytes.

    A base of the conversation and not a part of it: that would take a look more for each request.
    """

    __slots__ = (
        "_make_password",
        "_password",
        "_session_end",
        "calm_ms",
        "claims",
        "farewell",
        "lease",
        "on_state",
        "requests",
        "session",
        "state",
        "welcomed",
    )

    def __init__(
        self,
        make_password: Callable[[], bytes],
        timeout_ms: int,
        *,
        with_session: bool,
        on_state: Callable[[State], None] | None,
    ) -> None:
        self.session = 0 if with_session else ops.NO_SESSION
        """The session's number; 0 while there is none."""
        self.state: State = State.SUSPENDED
        self.lease: Lease = Lease(timeout_ms)
        self.requests: RequestQueue = RequestQueue()
        self.claims: ClaimTable = ClaimTable(self.requests, self.lease)
        self.farewell: Farewell | None = None
        """Why the driver has to drop this connection; None while it is good."""
        self.welcomed: bool = False
        self._make_password = make_password
        self._password = make_password() if with_session else b""
        self.on_state = on_state
        self.calm_ms: int = 0
        """What begins after a call of `deadline` is due no sooner than so long after it began, but
        for what `requests.due` says: before that there is no need to ask for the deadline again.
        0 after any news but answers and events."""
        self._session_end = codes.OK

    def update_state(self, now: int) -> None:
        """Note what the lease says at `now`; if it is over, so are the locks."""
        if self.state is _CONNECTED and self.welcomed and now < self.lease.end():
            return  # nearly always
        if self.session == ops.NO_SESSION or (self.session > 0 and self.lease.holds(now)):
            self._set_state(State.CONNECTED if self.welcomed else State.SUSPENDED)
        elif self.session > 0:
            self._set_state(State.LOST)
            self.claims.lose_lease()

    def _set_state(self, state: State) -> None:
        if state is not self.state:
            self.state = state
            self.calm_ms = 0
            if self.on_state is not None:
                self.on_state(state)

    def _lose_session(self, code: int) -> None:
        """Give the session up for ever; the next connection opens another one."""
        self._session_end = codes.OK
        self.calm_ms = 0
        if self.farewell is None:
            self.farewell = Farewell(code, "the session has ended")
        self.session = 0
        self._password = self._make_password()
        self.lease.reset()
        self._set_state(State.LOST)
        self.claims.lose_session()
        self.requests.fail_mutations("the session has ended")

    def _ping(self, now: int) -> None:
        """Ask for a proof of the lease, ahead of everything that waits to be sent."""
        self.requests.read(ops.PING, (), self.requests.go_on).bound = True
        self.requests.put_first()
        self.lease.pinged(now)
