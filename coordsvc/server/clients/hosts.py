"""How many connections one address may have."""

from __future__ import annotations


class Hosts:
    """Counts connections by where they come from, if there is a limit."""

    def __init__(self, connections_max: int) -> None:
        self.connections_max = connections_max
        """Of one address; 0: any number."""
        self.connections: dict[str, int] = {}

    def admit(self, host: str) -> bool:
        """Count a connection from `host`; tell whether it may stay."""
        if not self.connections_max or not host:
            return True
        count = self.connections.get(host, 0)
        if count >= self.connections_max:
            return False
        self.connections[host] = count + 1
        return True

    def dismiss(self, host: str) -> None:
        """Count a connection from `host` no longer."""
        if host in self.connections:
            self.connections[host] -= 1
            if not self.connections[host]:
                del self.connections[host]
