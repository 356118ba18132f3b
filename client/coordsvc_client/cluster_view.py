"""What servers have told a client of their cluster: its name, who leads, where the members are."""

from __future__ import annotations

from collections.abc import Callable

from coordsvc_client.wire import codes
from coordsvc_client.wire.framing import FrameError


class OtherCluster(Exception):
    """A server belongs to another cluster than the ones before it."""


class ClusterView:
    """The latest word on each; empty until a server has said it."""

    __slots__ = (
        "id", "leader", "leader_address", "name", "node", "node_address", "refusal", "servers",
        "warn",
    )  # fmt: skip

    def __init__(self) -> None:
        self.name: str = ""
        self.id: int = 0
        """By which servers tell whether they are of this cluster, or of another of its name."""
        self.node: str = ""
        """The server at the other end; empty while there is none."""
        self.node_address: str = ""
        """What the server of the last welcome calls its own address; it may have others."""
        self.leader: str = ""
        self.leader_address: str = ""
        self.servers: tuple[str, ...] = ()
        """Where the members are."""
        self.warn: Callable[[str], None] | None = None
        """Tells a person that another cluster was met: a mere watcher has no call to fail."""
        self.refusal: str | None = None
        """What the first server of another cluster has said since the last welcome."""

    @property
    def is_alone(self) -> bool:
        """Tell whether the last server is the only member: then its address is not to be learned.

        A way to it is known already. Seen through a tunnel, its 127.0.0.1 may be somebody else.
        """
        return self.servers == (self.node_address,)

    def receive_welcome(self, fields: list[object]) -> int:
        """Take a WELCOME from its revision on (docs/protocol.md), and return that revision.

        Raises:
            FrameError: the fields have no known shape.
            OtherCluster: nothing was taken over.

        """
        match fields:
            case [int(revision), str(node), str(leader), str(address), str(name), *more]:
                formerly = more[0] if more and isinstance(more[0], list) else []
            case _:
                raise FrameError("a welcome of no known shape")
        if self.name not in ("", name) and self.name not in formerly:
            raise OtherCluster(f"this server belongs to cluster {name}, not {self.name}")
        self.name, self.node, self.refusal = name, node, None
        self.node_address = more[2] if more[2:] and isinstance(more[2], str) else ""
        # Also none: the cluster may have been restored from a backup that is older than its id.
        self.id = more[3] if more[3:] and isinstance(more[3], int) else 0
        self.receive_news(leader, address, more[1:2])
        return revision

    def receive_refusal(self, code: int, text: str) -> None:
        """Take a GOODBYE in place of a welcome; warn of the first that is another cluster's."""
        if code == codes.BAD_ARGUMENTS and self.name and self.refusal is None:
            self.refusal = text
            if self.warn:
                self.warn(f"refused: {text}")

    def receive_news(self, leader: str, address: str, rest: list[object]) -> None:
        """Take who leads, where the members are, and the id; a server of before says less."""
        self.leader, self.leader_address = leader, address
        match rest:
            case [list(servers), *_] if servers:
                self.servers = tuple(server for server in servers if isinstance(server, str))
            case _:
                pass
        if rest[1:] and isinstance(rest[1], int) and rest[1]:
            self.id = rest[1]
