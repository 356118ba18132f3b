"""The first frame of a native connection, checked."""

from __future__ import annotations

from dataclasses import dataclass, field

from coordsvc.base import limits
from coordsvc.base.ids import Index, Millis, SessionId
from coordsvc.state.sessions import ZOOKEEPER_CLIENT
from coordsvc_client.wire import codes, ops


@dataclass(frozen=True, slots=True)
class Hello:
    """What the client said of itself."""

    session: SessionId  # 0: open one; ops.NO_SESSION: only reads; else re-attach
    password: bytes = field(repr=False)
    timeout_ms: Millis
    last_revision: Index
    client_name: str
    credentials: bytes = field(default=b"", repr=False)
    """`user:password`, for access rules; empty without."""
    cluster: str = ""
    """The name of the one that has served it so far; empty if none has."""
    cluster_id: int = 0
    """The id of that one; 0 if it has told none."""


class HelloError(Exception):
    """The greeting cannot be accepted; carries the code to refuse it with."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(text)
        self.code = code
        self.text = text


def read_hello(value: object) -> Hello:
    """Return the greeting in the first frame.

    Raises:
        HelloError: it is none, or asks for what is not spoken here.

    """
    match value:
        case [
            ops.HELLO,
            ops.MAGIC,
            list(versions),
            int(session),
            bytes(password),
            int(timeout_ms),
            int(last_revision),
            str(client_name),
            *later,
        ]:
            credentials = later[0] if later else b""
            cluster = later[1] if later[1:] else ""
            cluster_id = later[2] if later[2:] else 0
        case _:
            raise HelloError(codes.BAD_FRAME, "a connection starts with HELLO")
    if ops.PROTOCOL_VERSION not in versions:
        raise HelloError(
            codes.UNSUPPORTED, f"this server speaks protocol version {ops.PROTOCOL_VERSION}"
        )
    if len(password) > limits.PASSWORD_BYTES_MAX or (session == 0 and len(password) < 8):
        raise HelloError(
            codes.BAD_ARGUMENTS, f"a password has 8 to {limits.PASSWORD_BYTES_MAX} bytes"
        )
    if len(client_name.encode()) > limits.CLIENT_NAME_BYTES_MAX:
        raise HelloError(
            codes.BAD_ARGUMENTS,
            f"a client's name has at most {limits.CLIENT_NAME_BYTES_MAX} bytes",
        )
    if client_name == ZOOKEEPER_CLIENT:
        raise HelloError(codes.BAD_ARGUMENTS, f"the name {client_name} is reserved: take another")
    if session < ops.NO_SESSION or last_revision < 0 or timeout_ms < 0:
        raise HelloError(codes.BAD_ARGUMENTS, "session, revision and timeout are not negative")
    if type(credentials) is not bytes or (credentials and b":" not in credentials):
        raise HelloError(codes.BAD_ARGUMENTS, "credentials are user:password")
    if type(cluster) is not str or type(cluster_id) is not int:
        raise HelloError(codes.BAD_ARGUMENTS, "a cluster's name is a text, and its id a number")
    return Hello(
        session, password, timeout_ms, last_revision, client_name, credentials, cluster, cluster_id
    )
