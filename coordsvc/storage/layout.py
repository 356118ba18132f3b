"""DataFolder: one replica's folder on disk, locked, and checked to be the right one.

::

    LOCK            locked while a process uses the folder; holds its pid
    identity.json   format version, cluster, node, salt, whether the log is begun, ...
    log/            the write-ahead log
    snapshots/      the snapshots
"""

from __future__ import annotations

import errno
import fcntl
import json
import os
import secrets
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from coordsvc.base.errors import DiskFailed, NotNow, SetupError
from coordsvc.base.ids import Millis, NodeId
from coordsvc.storage.os_files import NO_ROOM, OsFiles

FORMAT: Final = 1
_LOCK: Final = "LOCK"
_IDENTITY: Final = "identity.json"
_DRAFT: Final = "identity.json.tmp"
_LOG: Final = "log"
_SNAPSHOTS: Final = "snapshots"
_FOLDER_MODE: Final = 0o700
_FILE_MODE: Final = 0o600
# What may lie in a folder that is not ours yet: the rest of an interrupted first start, and what
# a file system puts into its root.
_HARMLESS: Final = frozenset({_LOCK, _DRAFT, "lost+found"})
_OF_THE_DISK: Final = frozenset({errno.EIO, errno.ENOLCK, errno.ESTALE})
"""Faults that may pass; the last two are a file server's."""
_AFRESH: Final = (
    "move the data folder away, start with an empty one and --join, and have the others take the "
    "node in afresh: coordctl members replace NODE."
)
_BRING_BACK: Final = (
    "If it was moved, put it back. An older copy will not do: it has forgotten votes and writes "
    f"that the others count on, and these would be lost. Else {_AFRESH}"
)


@dataclass(frozen=True, slots=True)
class Identity:
    """Whose folder it is. `salt` is a random number that enters the checksums of the log."""

    cluster: str
    node: NodeId
    salt: int
    log_is_begun: bool = False
    """From then on a log without segments is one that was lost."""
    decides_alone: bool = True
    """Whether it began as a cluster of one, or from a backup."""
    joined: bool = False
    """Whether it began by waiting to be added to a cluster."""
    sticky_ms: Millis = 0
    """For how long after its end a leader's lease may count on this node's silence."""

    @property
    def number(self) -> int:
        """The number by which other members tell this folder from an empty one; never 0."""
        return self.salt + 1


class DataFolder:
    """An open data folder. The lock is held until `close` or the end of the process."""

    def __init__(
        self, path: Path, identity: Identity, lock: int, *, only_to_read: bool = False
    ) -> None:
        self._lock = lock
        self.path = path
        self.identity = identity
        self.log = OsFiles(path / _LOG, only_to_read=only_to_read)
        self.snapshots = OsFiles(path / _SNAPSHOTS, only_to_read=only_to_read)

    @classmethod
    def open(
        cls,
        path: Path,
        *,
        cluster: str,
        node: NodeId,
        decides_alone: bool = True,
        joined: bool = False,
    ) -> DataFolder:
        """Open the folder of `node` of `cluster`; create it if it is not there or empty.

        `decides_alone` and `joined` are noted in a new one.

        Raises:
            SetupError: it is in use, belongs to another node or cluster, was written by a newer
                program, or cannot be written; says what to do.

        """
        try:
            _make_folder(path)
        except OSError as error:
            raise _unusable(path, error) from error

        def created() -> Identity:
            new = _prepared(path, cluster, node)
            identity = replace(new, decides_alone=decides_alone, joined=joined)
            _settled(path, identity)  # last: without it the rest counts for nothing
            return identity

        return cls._opened(path, lambda: _checked(path, cluster, node) or created())

    @classmethod
    def open_existing(cls, path: Path, *, only_to_read: bool = False) -> DataFolder:
        """Open a folder that is there, whoever it belongs to: its `identity` says.

        With `only_to_read` it need not be writable: a disk that has failed often is not.

        Raises:
            SetupError: it is no data folder, is in use, or was written by a newer program.

        """
        try:
            if not (path / _IDENTITY).is_file():
                raise SetupError(f"{path}: is no data folder: there is no {_IDENTITY}")
        except OSError as error:
            raise _unusable(path, error) from error
        return cls._opened(path, lambda: _present(path), only_to_read=only_to_read)

    @classmethod
    def _opened(
        cls, path: Path, identity_of: Callable[[], Identity], *, only_to_read: bool = False
    ) -> DataFolder:
        """Lock the folder and look whose it is; if that fails it is not locked any more."""
        try:
            lock = _locked_to_read(path) if only_to_read else _locked(path)
            try:
                return cls(path, identity_of(), lock, only_to_read=only_to_read)
            except (OSError, SetupError):
                os.close(lock)
                raise
        except OSError as error:
            raise _unusable(path, error) from error

    @classmethod
    def make(
        cls, path: Path, *, cluster: str, node: NodeId, fill: Callable[[DataFolder], None]
    ) -> None:
        """Make a new folder that holds what `fill` puts into its log and its snapshots.

        It has no identity before `fill` has returned, so what a crash leaves is never opened.
        After `sudo` all belongs to whom the empty folder did.

        Raises:
            SetupError: there is something at `path` already, or it cannot be written.

        """
        try:
            _make_folder(path)
            lock = _locked(path)
        except OSError as error:
            raise _unusable(path, error) from error
        try:
            if (path / _IDENTITY).exists():
                raise SetupError(
                    f"{path}: is a data folder already. Choose an empty one, or move it away."
                )
            _refuse_foreign(path)
            identity = _prepared(path, cluster, node)
            fill(cls(path, identity, lock))
            _settled(path, identity)
            _leave_to_its_user(path)
        except OSError as error:
            raise _unusable(path, error) from error
        finally:
            os.close(lock)

    def log_of_its_user(self) -> OsFiles:
        """Return the log so that after `sudo` the node's own user still has all its files.

        Parts of the folder may be root's, and the user's only by their group or mode.
        """
        if os.geteuid() != 0:
            return self.log
        parts = [(self.path / name).stat() for name in (_IDENTITY, _LOG, "")]
        found = next((each for each in parts if each.st_uid), parts[0])
        return OsFiles(self.path / _LOG, owner=(found.st_uid, found.st_gid))

    def note_log(self) -> None:
        """Note that the log has its first segment, if that is not noted yet.

        Folders of older versions get the note at their next start. Without room it has to wait.
        """
        if not self.identity.log_is_begun:
            noted = replace(self.identity, log_is_begun=True)
            with suppress(OSError):
                _settled(self.path, noted)
                self.identity = noted

    def note_founder(self) -> None:
        """Note that it waits no longer to be added to a cluster, but is to begin one.

        Raises:
            SetupError: that cannot be written.

        """
        noted = replace(self.identity, joined=False)
        try:
            _settled(self.path, noted)
        except OSError as error:
            raise _unusable(self.path, error) from error
        self.identity = noted

    def note_sticky(self, sticky_ms: Millis) -> None:
        """Note what the node promises to leaders from now on. Without room a longer promise stays.

        Raises:
            NotNow: it is longer than the one before, and cannot be written.

        """
        if sticky_ms == self.identity.sticky_ms:
            return
        noted = replace(self.identity, sticky_ms=sticky_ms)
        try:
            _settled(self.path, noted)
            self.identity = noted
        except OSError as error:
            if sticky_ms > self.identity.sticky_ms:
                raise NotNow(
                    f"{self.path / _IDENTITY}: cannot be written: {error.strerror or error}. "
                    "Make room on its disk, or start without lease-reads for now."
                ) from error

    def close(self) -> None:
        """Release the lock."""
        os.close(self._lock)


def check_disposable(path: Path, cluster: str) -> None:
    """Raise SetupError unless a folder is in nobody's use, and holds nothing but a node's files.

    Its identity may be missing, but must not be unreadable, nor of another cluster than this.
    """
    try:
        names = {each.name for each in path.iterdir()}
        foreign = names - {*_HARMLESS, _LOG, _SNAPSHOTS, _IDENTITY}
        owner = None
        if _IDENTITY in names:
            owner = _parsed(path / _IDENTITY, (path / _IDENTITY).read_bytes()).cluster
        if owner is None and foreign:
            raise SetupError(f"{path}: is no data folder: it holds {min(foreign)!r}")
        if owner not in (None, cluster):
            raise SetupError(f"{path}: belongs to the cluster {owner!r}, not to {cluster!r}")
        os.close(_locked_to_read(path))
    except OSError as error:
        raise _unusable(path, error) from error


def _unusable(path: Path, error: OSError) -> SetupError:
    what = f"{path}: cannot be used as a data folder: {error.strerror or error}"
    if error.errno in _OF_THE_DISK:
        return NotNow(f"{what}. Look at its disk and how it is mounted, and try again.")
    advice = "Give the user who runs this process the right to write there"
    if error.errno in NO_ROOM:
        advice = "Make room on its disk"
    elif error.errno == errno.EROFS:
        advice = "Have its disk mounted for writing (after errors the kernel may have ended that)"
    return SetupError(f"{what}. {advice}, or choose another folder for a new node.")


def _make_folder(path: Path) -> None:
    """Create the folder and those above it, durably; not what a link names, which may return."""
    missing = [each for each in (path, *path.parents) if not each.exists()]
    for each in missing:
        if each.is_symlink():
            raise SetupError(
                f"{each}: is a link to {each.readlink()}, which is not there. Mount its disk, or "
                "make that folder if the node is to begin empty."
            )
    path.mkdir(mode=_FOLDER_MODE, parents=True, exist_ok=True)
    for each in missing:
        OsFiles(each.parent).sync_names()


def _user_beside_root(path: Path) -> tuple[int, int] | None:
    """Return the user and the group of a folder, if root works there and it is not root's."""
    folder = path.stat()
    return (folder.st_uid, folder.st_gid) if os.geteuid() == 0 and folder.st_uid else None


def _leave_to_its_user(path: Path) -> None:
    """Give what root has made in a folder to the user whose folder it is."""
    owner = _user_beside_root(path)
    if owner is None:
        return

    def give(name: str | Path, within: int | None = None) -> None:
        # No link is followed, or that user could have any file given to it.
        os.chown(name, *owner, dir_fd=within, follow_symlinks=False)

    with suppress(PermissionError):  # a file server need not take root for root
        for part in (_LOG, _SNAPSHOTS):
            for _, _, names, within in os.fwalk(path / part):
                for name in names:
                    give(name, within)
        for part in (_LOG, _SNAPSHOTS, _LOCK, _IDENTITY):
            give(path / part)


def _locked(path: Path) -> int:
    """Return the descriptor that holds the lock; the system releases it when the process ends."""
    # No link is followed: after `sudo` the folder's user could have any file emptied.
    flags = os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW
    descriptor = os.open(path / _LOCK, flags, _FILE_MODE)
    _take(path, descriptor, fcntl.LOCK_EX)
    with suppress(OSError):  # also what is refused is to leave nothing in that user's way
        if os.fstat(descriptor).st_uid == os.geteuid() and (owner := _user_beside_root(path)):
            os.fchown(descriptor, *owner)
    with suppress(OSError):  # people read it; without room for it the lock holds all the same
        os.ftruncate(descriptor, 0)
        os.pwrite(descriptor, f"{os.getpid()}\n".encode(), 0)
    return descriptor


def _locked_to_read(path: Path) -> int:
    """Keep writers out, also where nothing can be written."""
    with suppress(OSError):
        return _locked(path)
    try:
        descriptor = os.open(path / _LOCK, os.O_RDONLY | os.O_CLOEXEC)
    except FileNotFoundError:  # a copy: whoever used it would have made one
        return os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    _take(path, descriptor, fcntl.LOCK_SH)  # NFS grants no other to who may not write
    return descriptor


def _take(path: Path, descriptor: int, kind: int) -> None:
    try:
        fcntl.flock(descriptor, kind | fcntl.LOCK_NB)
    except BlockingIOError:
        pid = os.pread(descriptor, 32, 0).decode("ascii", "replace").strip() or "unknown"
        os.close(descriptor)
        raise SetupError(
            f"{path}: another process (pid {pid}) uses this data folder. Stop it first, or give "
            "this node a folder of its own."
        ) from None


def _checked(path: Path, cluster: str, node: NodeId) -> Identity | None:
    """Return the identity of the folder if it has one, and it is ours."""
    try:
        data = (path / _IDENTITY).read_bytes()
    except FileNotFoundError:
        _refuse_foreign(path)
        return None
    identity = _parsed(path / _IDENTITY, data)
    _refuse_another_owner(path, identity, cluster, node)
    _refuse_missing(path)
    if identity.log_is_begun and not any((path / _LOG).glob("*.log")):
        raise SetupError(f"{path / _LOG}: is empty, the log is gone. {_BRING_BACK}")
    return identity


def _present(path: Path) -> Identity:
    """Return the identity of a whole folder, whoever it belongs to."""
    identity = _parsed(path / _IDENTITY, (path / _IDENTITY).read_bytes())
    _refuse_missing(path)
    return identity


def _refuse_missing(path: Path) -> None:
    for name in (_LOG, _SNAPSHOTS):
        if not (path / name).is_dir():
            raise SetupError(f"{path / name}: is missing. {_BRING_BACK}")


def _refuse_another_owner(path: Path, identity: Identity, cluster: str, node: NodeId) -> None:
    if identity.cluster != cluster:
        raise SetupError(
            f"{path}: belongs to cluster {identity.cluster!r}, not {cluster!r}. Correct the name "
            "of the cluster in the configuration, or choose another folder."
        )
    if identity.node != node:
        raise SetupError(
            f"{path}: belongs to node {identity.node!r}, not {node!r}. Correct the name of the "
            "node in the configuration, or choose another folder."
        )


def _refuse_foreign(path: Path) -> None:
    foreign = sorted(each.name for each in path.iterdir() if not _is_harmless(each))
    if foreign:
        raise SetupError(
            f"{path}: is not empty ({foreign[0]!r}, ...) and has no {_IDENTITY}, so it is not a "
            "data folder. Choose an empty folder, or bring its identity file back. What a restore "
            "that failed has left there can be removed."
        )


def _is_harmless(entry: Path) -> bool:
    if entry.name in (_LOG, _SNAPSHOTS):
        return not any(entry.iterdir())
    return entry.name in _HARMLESS


def _parsed(place: Path, data: bytes) -> Identity:
    try:
        fields: object = json.loads(data)
    except ValueError:  # also where it is no text
        fields = None
    match fields:
        case {"format": int(version)} if version > FORMAT:
            raise SetupError(
                f"{place}: format {version} was written by a newer program; this one knows "
                f"format {FORMAT}. Start the version that wrote it."
            )
        case {"format": 1, "cluster": str(cluster), "node": str(node), "salt": int(salt), **more}:
            is_begun, alone = more.get("log_is_begun") is True, more.get("decides_alone")
            joined, sticky = more.get("joined") is True, more.get("sticky_ms")
            sticky_ms = sticky if isinstance(sticky, int) else 0
            return Identity(cluster, node, salt, is_begun, alone is not False, joined, sticky_ms)
        case _:
            raise SetupError(f"{place}: cannot be read. Bring it back from a copy, or {_AFRESH}")


def _prepared(path: Path, cluster: str, node: NodeId) -> Identity:
    for name in (_LOG, _SNAPSHOTS):
        (path / name).mkdir(mode=_FOLDER_MODE, exist_ok=True)
    with suppress(DiskFailed):  # the folder above need not be ours to read, or to sync
        OsFiles(path.absolute().parent).sync_names()  # whoever made this one may not have done so
    return Identity(cluster, node, secrets.randbits(32))


def _settled(path: Path, identity: Identity) -> None:
    """Write the identity, durably."""
    fields = {
        "format": FORMAT,
        "cluster": identity.cluster,
        "node": identity.node,
        "salt": identity.salt,
        "log_is_begun": identity.log_is_begun,
        "decides_alone": identity.decides_alone,
        "joined": identity.joined,
        "sticky_ms": identity.sticky_ms,
    }
    draft = path / _DRAFT
    draft.unlink(missing_ok=True)  # it may be a link
    with draft.open("x", encoding="utf-8") as file:
        file.write(json.dumps(fields, indent=2) + "\n")
        file.flush()
        os.fsync(file.fileno())
    draft.replace(path / _IDENTITY)
    OsFiles(path).sync_names()
