"""Overview: the facts about one server. Each is computed when it is asked for."""

from __future__ import annotations

import dataclasses
import getpass
import os
import platform
import resource
import socket
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

import coordsvc
from coordsvc.base.ids import Index
from coordsvc.protocols.zookeeper import ensemble
from coordsvc.protocols.zookeeper.conversation import ZooKeeperConversation
from coordsvc.protocols.zookeeper.operators.facts import (
    FOLLOWER,
    LEADER,
    OBSERVER,
    STANDALONE,
    VERSION_TEXT,
    ConnectionFacts,
    MemberFacts,
    Numbers,
    ServerFacts,
    SessionFacts,
)
from coordsvc.protocols.zookeeper.operators.meter import Meter
from coordsvc.protocols.zookeeper.operators.words import WORDS, answer
from coordsvc.raft.progress import Flow
from coordsvc.replica.members.members import MembersView
from coordsvc.server.clients.listening import BACKLOG
from coordsvc.server.driver import monotonic_ms, wall_ms
from coordsvc.server.overview.datasize import DataSize
from coordsvc.server.process.descriptors import open_count
from coordsvc.server.server import Server

NOT_MEASURED: Final = (-1, -1, -1)
TICKS_PER_TIMEOUT: Final = 2


class Overview:
    """A `protocols.zookeeper.operators.facts.Facts`."""

    def __init__(self, server: Server) -> None:
        self._server = server
        self._replica = server.replica
        self._started_ms = monotonic_ms()
        self._received_before = 0
        self._sent_before = 0
        self.data_size = DataSize()
        self._config: tuple[MembersView | None, str] = (None, "")
        """The last text of /zookeeper/config, and what it was made of."""

    def attach(self) -> None:
        """Have words and /zookeeper/config answered from here."""
        self._server.clients.words.answer = self._word
        self._server.zookeeper.config = lambda revision: self._config_at(revision).encode()

    def _word(self, word: str) -> str | Iterator[str] | None:
        """Return the answer to a four-letter word; None if it is no such word."""
        if word not in WORDS:
            return None
        return answer(word, self, self._server.settings.zookeeper_words)

    @property
    def is_serving(self) -> bool:
        """Whether there is a leader, or clients are served without."""
        has_leader = self._replica.raft.leader is not None
        return (has_leader or self._is_read_only) and not self._replica.health.refusal

    @property
    def _is_read_only(self) -> bool:
        return self._server.zookeeper.is_read_only

    # ------------------------------------------------------------------ numbers

    def server(self) -> ServerFacts:
        """Return the server as a whole."""
        hall, replica = self._server.zookeeper, self._replica
        return ServerFacts(
            mode=self._mode(),
            read_only=self._is_read_only,
            latency=hall.meter.latency(),
            received=hall.received - self._received_before,
            sent=hall.sent - self._sent_before,
            connections=self._server.counters.client_connections,
            outstanding=replica.desk.pending_count(),
            zxid=replica.machine.revision,
            node_count=len(replica.machine.tree),
            uptime_ms=monotonic_ms() - self._started_ms,
            proposal_sizes=NOT_MEASURED,
        )

    def _mode(self) -> str:
        membership = self._replica.raft.membership
        if len(membership.voters) + len(membership.learners) < 2:
            return STANDALONE
        if self._replica.leading:
            return LEADER
        return OBSERVER if self._replica.node in membership.learners else FOLLOWER

    def connections(self, *, secure: bool | None = None) -> Iterator[ConnectionFacts]:
        """Yield the connections of ZooKeeper clients: all, or those with TLS or without."""
        now, wall = monotonic_ms(), wall_ms()
        for talk, client in self._server.clients.connections.copy().items():
            if secure in (None, client.secure) and isinstance(talk, ZooKeeperConversation):
                yield talk.facts(now, wall)

    def sessions(self) -> Sequence[SessionFacts]:
        """Return all sessions in order of id."""
        return [
            SessionFacts(each.id, each.timeout_ms, tuple(sorted(each.ephemerals)))
            for _, each in sorted(self._replica.machine.sessions.by_id.items())
        ]

    def watches(self) -> Mapping[int, Sequence[str]]:
        """Return what ZooKeeper clients connected here watch."""
        paths = self._replica.watches.paths
        return {listener.session: paths.watched_by(listener) for listener in paths.listeners}

    def monitor(self) -> Numbers:
        """Return what `mntr` lists."""
        server, machine = self.server(), self._replica.machine
        numbers: dict[str, int | float | str] = {
            "version": VERSION_TEXT,
            "server_state": "read-only" if server.read_only else server.mode,
            "avg_latency": round(server.latency.average, 4),
            "max_latency": server.latency.most,
            "min_latency": server.latency.least,
            "packets_received": server.received,
            "packets_sent": server.sent,
            "num_alive_connections": server.connections,
            "outstanding_requests": server.outstanding,
            "znode_count": server.node_count,
            "watch_count": self._replica.watches.total(),
            "ephemerals_count": sum(len(s.ephemerals) for s in machine.sessions.by_id.values()),
            "approximate_data_size": self.data_size.of(machine),
            "open_file_descriptor_count": open_count(),
            "max_file_descriptor_count": resource.getrlimit(resource.RLIMIT_NOFILE)[0],
            "uptime": server.uptime_ms,
            "global_sessions": len(machine.sessions.by_id),
            "local_sessions": 0,
            "last_zxid": server.zxid,
        }
        return numbers | (self._of_leader() if server.mode == LEADER else {})

    def _of_leader(self) -> dict[str, int]:
        raft, now = self._replica.raft, monotonic_ms()
        up = {name: view for name, view in raft.peers().items() if view.is_up(now)}
        synced = [name for name, view in up.items() if view.flow == Flow.REPLICATE.value]
        voters = raft.membership.voters
        return {
            "followers": sum(name in voters for name in up),
            "learners": len(up),
            "synced_followers": sum(name in voters for name in synced),
            "synced_observers": sum(name not in voters for name in synced),
            "pending_syncs": len(up) - len(synced),
        }

    # ------------------------------------------------------------------ the ensemble

    def members(self) -> Sequence[MemberFacts]:
        """Return the ensemble; nobody if this server is alone."""
        found = self._members_of(self._replica.members.view())
        return found if len(found) > 1 else []

    def _members_of(self, view: MembersView) -> list[MemberFacts]:
        book = self._server.book
        places = {each.info.name: book.places_of(each.info) for each in view.members}
        return ensemble.members_of(view, places)

    def _member(self, name: str | None) -> MemberFacts | None:
        view = self._replica.members.view()
        numbers = ensemble.numbers_of([each.info.name for each in view.members])
        wanted = numbers.get(name) if name is not None else None
        return next((each for each in self.members() if each.number == wanted), None)

    def leader(self) -> MemberFacts | None:
        """Return who leads."""
        return self._member(self._replica.raft.leader)

    def own(self) -> MemberFacts | None:
        """Return this server; None if it is alone."""
        return self._member(self._replica.node)

    def config_text(self) -> str:
        """Return what /zookeeper/config says."""
        return self._config_at(self._replica.applied)

    def _config_at(self, revision: Index) -> str:
        """Return what it says at `revision`. That is asked for with each read of it."""
        view = self._replica.members.view_at(revision)
        if self._config[0] != view:
            members, settings = self._members_of(view), self._server.settings
            # Curator goes to the addresses that it finds here, also from a port with TLS.
            if settings.zookeeper_hide_addresses or settings.tls_client_address is not None:
                members = [replace(each, client="") for each in members]
            self._config = view, ensemble.config_text(members, view.revision)
        return self._config[1]

    # ------------------------------------------------------------------ settings, machine, disk

    def configuration(self) -> Numbers:
        """Return what `conf` lists."""
        settings, own = self._server.settings, self.own()
        least, secure = settings.zookeeper_timeout_min_ms, settings.tls_client_address
        data_bytes, log_bytes = self.folder_sizes()
        return {
            "clientPort": settings.client_address.port,
            "secureClientPort": secure.port if secure is not None else -1,
            "dataDir": str(settings.data_dir),
            "dataDirSize": data_bytes,
            "dataLogDir": str(settings.data_dir),
            "dataLogSize": log_bytes,
            "tickTime": least // TICKS_PER_TIMEOUT,
            "maxClientCnxns": settings.connections_per_host_max,
            "minSessionTimeout": least,
            "maxSessionTimeout": settings.zookeeper_timeout_max_ms,
            "clientPortListenBacklog": BACKLOG,
            "serverId": own.number if own is not None else 0,
            "peerType": int(own is not None and own.role == ensemble.OBSERVER),
        }

    def environment(self) -> Mapping[str, str]:
        """Return what `envi` lists."""
        return {
            "zookeeper.version": VERSION_TEXT,
            "host.name": socket.gethostname(),
            "coordsvc.version": coordsvc.__version__,
            "python.version": platform.python_version(),
            "os.name": platform.system(),
            "os.arch": platform.machine(),
            "os.version": platform.release(),
            "user.name": _user_name(),
            "user.home": os.environ.get("HOME", "?"),
            "user.dir": str(Path.cwd()),
        }

    def folder_sizes(self) -> tuple[int, int]:
        """Return the bytes of the snapshots and of the log."""
        return self._server.store.bytes_on_disk, self._server.wal.bytes_on_disk

    def last_snapshot(self) -> tuple[int, int]:
        """Return revision and time (s since 1970) of the latest snapshot."""
        latest = self._replica.raft.snapshot
        return latest.index, latest.stamp_ms // 1000

    def initial_configuration(self) -> str:
        """Return the settings this server was started with, without secrets."""
        settings = self._server.settings
        shown = [each.name for each in dataclasses.fields(settings) if each.repr]
        return "".join(f"{name.replace('_', '-')} = {getattr(settings, name)}\n" for name in shown)

    # ------------------------------------------------------------------ beginning anew

    def reset_connections(self) -> None:
        """Begin the numbers of the connections anew."""
        for talk in self._server.clients.connections:
            if isinstance(talk, ZooKeeperConversation):
                talk.tally.reset()

    def reset_server(self) -> None:
        """Begin the numbers of the server anew."""
        hall = self._server.zookeeper
        hall.meter = Meter()
        self._received_before, self._sent_before = hall.received, hall.sent


def _user_name() -> str:
    try:
        return getpass.getuser()
    except (KeyError, OSError):  # a number without a name, as containers run under
        return str(os.getuid())
