"""A child process that runs only while a claim is held.

The child has a process group of its own, and the terminal if there is one. When the claim is
gone, it gets SIGTERM and GRACE_MS later SIGKILL. When the lease cannot be renewed, SIGTERM comes
so early that the child is certainly dead before anybody else can be given the lock. If this process
is killed, a shell that waits for nothing else does the same. What a child that was ended has
started does not outlive the claim either: a shell dies at once, and its job may clean up.
"""

from __future__ import annotations

import contextlib
import os
import signal
import socket
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from types import FrameType
from typing import Final

from coordsvc.cli.child import CannotRunError, Child, given_environment
from coordsvc.cli.descendants import with_descendants
from coordsvc.cli.streams import tell
from coordsvc.cli.terminal import STOPS, Terminal, terminal_for
from coordsvc_client.blocking import Connection
from coordsvc_client.claims import Claim, ClaimState
from coordsvc_client.clock import clock_ms
from coordsvc_client.silence import NEVER

GRACE_MS: Final = 5_000
"""Between SIGTERM and SIGKILL; at most a third of the session's timeout."""
LOOK_MS: Final = 20
"""Between looks at processes that are no children of ours: no signal tells of their end."""
SURVEY_MS: Final = 1_000
"""At most between looks at a terminal, and at what is started in it: no signal tells of `fg`."""
FORWARDED: Final = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT)
OF_KEYS: Final = (signal.SIGINT, signal.SIGQUIT)
CAUGHT: Final = (*FORWARDED, *STOPS, signal.SIGCHLD)
"""The stops do nothing: stopped, we could neither renew the lease nor end the child."""
HEIR: Final = """
read -r child && {
  grace=$1; while read -r _; do grace=0; done
  kill -TERM "-$child"; kill -CONT "-$child"; sleep "$grace"; kill -KILL "-$child"
}
"""
"""What ends the child if we cannot: its input ends when we do, however that comes about. A second
line says that the grace has begun already."""
OUT_OF_REACH: Final = (
    "the command runs as another user and cannot be ended: it goes on without the lock. "
    "End it by hand, and next time run coordctl itself as that user"
)


class NotHeldError(Exception):
    """The claim was gone, or its lease all but over, when the command was to start."""


class GuardedChild:
    """A command, and the claim without which it must not run."""

    def __init__(
        self,
        connection: Connection,
        claim: Claim,
        command: Sequence[str],
        environment: Mapping[str, str],
    ) -> None:
        self.lost = False
        """Whether the child had to be ended."""
        self.out_of_reach = False
        """Whether something that had to be ended may not be signalled: it is another user's."""
        self._connection = connection
        self._claim = claim
        self._grace_ms = min(GRACE_MS, connection.conversation.lease.timeout_ms // 3)
        self._kill_at = NEVER
        self._forward: list[int] = []
        self._sent: set[int] = set()  # signals, to the group of the child
        self._to_heir: int | None = None
        self._groups: set[int] = set()  # of the child and of what it has started
        self._surveyed: set[int] = set()  # which count among those if the child is cut off
        self._command = command
        self._environment = {**given_environment(), **environment}

    def run(self) -> int:
        """Run the child; return its exit code as a shell gives it, when it has ended.

        Signals are caught before there is a child: one that ended this process in between would
        leave the child running without the lock.

        Raises:
            CannotRunError: there is no such command, or it may not be run.
            NotHeldError: it starts under the lock or not at all.

        """
        self._await_renewal()
        with self._signals() as woken, self._heir():
            child = self._start()
            self._groups.add(child.pid)
            try:
                with terminal_for(child.pid, self._is_foreign) as terminal:
                    code = self._wait(child, woken, terminal)
            except BaseException:
                self._kill_all()  # nobody is left to end it in time
                child.wait()
                raise
        return code if code >= 0 else 128 - code

    def _await_renewal(self) -> None:
        """Wait for a newer lease if, as after a standstill, the child would be ended at once."""
        until = self._connection.conversation.lease.end()
        while self._claim.state is ClaimState.HELD and (
            self._doubtful_at() - self._grace_ms // 2 <= clock_ms() < until
        ):
            self._connection.turn(until)

    def _start(self) -> Child:
        if self._claim.state is not ClaimState.HELD or clock_ms() >= self._doubtful_at():
            raise NotHeldError  # the heir's shell may have been slow to load
        try:
            return Child(self._command, self._environment, self._report_to_heir)
        except OSError as error:
            raise CannotRunError(error) from error

    @contextlib.contextmanager
    def _heir(self) -> Iterator[None]:
        """Have a shell end the child if this process is killed meanwhile.

        The child itself tells it whom to end, before it becomes the command: told by us, the shell
        would not know if we were killed in between.
        """
        try:
            heir = subprocess.Popen(  # noqa: S603
                # Not by our name: who kills all that have it must leave this one.
                ["/bin/sh", "-c", HEIR, "sh", f"{self._grace_ms / 1000:.3f}"],
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                process_group=0,
            )
        except OSError:  # a system without a shell
            yield
            return
        assert heir.stdin is not None
        self._to_heir = heir.stdin.fileno()
        with heir:
            try:
                yield
            finally:
                heir.kill()

    def _report_to_heir(self) -> None:
        """In the child. While that is being loaded, it must not keep the heir's input open."""
        self._tell_heir(os.getpid())
        if self._to_heir is not None:
            os.close(self._to_heir)

    def _tell_heir(self, child: int) -> None:
        if self._to_heir is not None:
            with contextlib.suppress(BrokenPipeError):  # somebody has killed it
                os.write(self._to_heir, f"{child}\n".encode())

    def _wait(self, child: Child, woken: socket.socket, terminal: Terminal) -> int:
        began = survey_at = clock_ms()
        while (code := child.poll()) is None:
            terminal.keep_going()
            if (now := clock_ms()) >= survey_at:
                survey_at = now + min(max(LOOK_MS, now - began), SURVEY_MS)
                self._survey(terminal)
            is_watched = terminal.is_there or self._surveyed
            self._turn(child, woken, survey_at if is_watched else NEVER)
        if self._sent or code < 0 or terminal.has_hung_up:  # a shell's 130 may be that of a job
            self._count_surveyed()
        is_by_key = code - 128 in OF_KEYS and terminal.holder == child.pid
        is_by_hang_up = code - 128 == signal.SIGHUP and terminal.has_hung_up
        if self.lost or self._sent or code < 0 or is_by_key or is_by_hang_up:  # these pass us by
            self._see_off(child, woken)
        return code

    def _survey(self, terminal: Terminal) -> None:
        """Keep track of what is started in the terminal, whose signals end parents unannounced."""
        surveyed = set(filter(_lives, self._surveyed))
        if terminal.has_hung_up:
            self._groups, self._surveyed = self._groups | surveyed, set()
        elif terminal.was_lent and not self.lost:
            self._surveyed = with_descendants(self._groups | surveyed)

    def _count_surveyed(self) -> None:
        """Have those end with the child that were seen earlier: their parents may be gone."""
        self._groups |= set(filter(_lives, self._surveyed))

    def _is_foreign(self, group: int) -> bool:
        return group not in self._groups | self._surveyed and _lives(group)

    def _turn(self, child: Child, woken: socket.socket, until: int) -> None:
        """Keep the lease until something happens; pass signals on; end the child if need be."""
        due = self._kill_at if self.lost else self._doubtful_at()
        self._connection.turn(min(until, due), also=[woken.fileno()])
        with contextlib.suppress(BlockingIOError):
            woken.recv(4096)
        self._groups = set(filter(_lives, self._groups))  # the number may be given to another
        while self._forward:
            number = self._forward.pop(0)
            self._sent.add(number)
            self._groups = with_descendants(self._groups)  # while their parents live
            _signal(child.pid, number)
            _signal(child.pid, signal.SIGCONT)  # stopped, it would not hear of it
        self._end_if_unsafe(child, clock_ms())

    def _see_off(self, child: Child, woken: socket.socket) -> None:
        """Give what the child has left behind its grace, and kill what is left of it then."""
        until = clock_ms() + self._grace_ms

        def outwait(groups: set[int], until: int) -> None:
            while groups & self._groups and clock_ms() < until:
                self._turn(child, woken, min(until, clock_ms() + LOOK_MS))
                for group in self._groups:  # the first process of a container inherits orphans
                    with contextlib.suppress(ChildProcessError):
                        os.waitpid(-group, os.WNOHANG)

        self._groups = set(filter(_lives, self._groups))
        outwait({child.pid}, until - self._grace_ms // 2)
        self._terminate(child)  # what a shell runs in the background does not hear SIGINT
        outwait({child.pid}, until)
        for group in self._groups - {child.pid}:  # nobody is left to pass the word on to them
            _signal(group, signal.SIGTERM)
        outwait(self._groups, until)
        self._kill_all()

    def _doubtful_at(self) -> int:
        """Return from when the child could not be ended in time any more."""
        return self._connection.conversation.lease.end() - self._grace_ms

    def _end_if_unsafe(self, child: Child, now: int) -> None:
        if now >= self._kill_at:
            self._kill_all()
            self._kill_at = NEVER
        elif not self.lost and (
            self._claim.state is not ClaimState.HELD or now >= self._doubtful_at()
        ):
            self.lost = True
            # The lease ends sooner, or has ended, if we stood still meanwhile.
            self._kill_at = min(now + self._grace_ms, self._connection.conversation.lease.end())
            self._tell_heir(child.pid)
            self._count_surveyed()
            self._find_groups()  # now, for the child may end before what it has started
            self._terminate(child)  # to pass it on is its business
            for group in self._groups:
                _signal(group, signal.SIGCONT)

    def _terminate(self, child: Child) -> None:
        """Send the child's group SIGTERM, unless it has had that: twice cuts short."""
        if signal.SIGTERM not in self._sent:
            self._sent.add(signal.SIGTERM)
            _signal(child.pid, signal.SIGTERM)

    def _find_groups(self) -> None:
        """Stop the groups that are known, for it takes time, and add those they have started."""
        for group in self._groups:
            _signal(group, signal.SIGSTOP)
        self._groups = with_descendants(self._groups)

    def _kill_all(self) -> None:
        self._find_groups()
        has_survivors = any(isinstance(_refusal_of(each), PermissionError) for each in self._groups)
        for group in self._groups:
            _signal(group, signal.SIGKILL)
        if has_survivors and not self.out_of_reach:  # told last: a full pipe must not delay a kill
            self.out_of_reach = True
            tell(f"coordctl: {self._claim.path}: {OUT_OF_REACH}")

    @contextlib.contextmanager
    def _signals(self) -> Iterator[socket.socket]:
        """Have signals wake the loop; those of FORWARDED go on to the child.

        One of these that is ignored, as by `nohup`, stays so, and the child inherits that.
        """

        def keep(number: int, _frame: FrameType | None) -> None:
            if number in FORWARDED:
                self._forward.append(number)

        woken, waker = socket.socketpair()
        woken.setblocking(False)
        waker.setblocking(False)
        ignored = [each for each in FORWARDED if signal.getsignal(each) is signal.SIG_IGN]
        before = {each: signal.signal(each, keep) for each in CAUGHT if each not in ignored}
        wakeup_before = signal.set_wakeup_fd(waker.fileno(), warn_on_full_buffer=False)
        try:
            yield woken
        finally:
            signal.set_wakeup_fd(wakeup_before)
            for number, handler in before.items():
                signal.signal(number, handler)
            woken.close()
            waker.close()


def _signal(group: int, number: int) -> None:
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(group, number)


def _refusal_of(group: int) -> OSError | None:
    """Return why no process of the group can be signalled; None if one can."""
    try:
        os.killpg(group, 0)
    except OSError as error:
        return error
    return None


def _lives(group: int) -> bool:
    """Tell whether a process of the group is left, be it another user's, as behind sudo."""
    return isinstance(_refusal_of(group), PermissionError | None)
