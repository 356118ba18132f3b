"""The real program in a terminal of its own, below a shell that is played by a line of Python."""

import os
import pty
import select
import signal
import subprocess
import time
from shlex import quote

import pytest

from tests.unit.cli.locking import JOB, PYTHON, SOON, break_lock, coordctl_lock

SHELL = """
import fcntl, os, signal, sys, termios, time
fcntl.ioctl(0, termios.TIOCSCTTY, 0)
signal.signal(signal.SIGHUP, signal.SIG_DFL)  # the tests may run under nohup
def give(group):
    signal.signal(signal.SIGTTOU, signal.SIG_IGN)
    os.tcsetpgrp(0, group)
    signal.signal(signal.SIGTTOU, signal.SIG_DFL)
if job := os.fork():
    {meanwhile}
    code = os.waitstatus_to_exitcode(os.waitpid(job, 0)[1])
    print("holder is the shell:", os.tcgetpgrp(0) == os.getpgrp(), flush=True)
    sys.exit(code)
{in_job}
"""
SURVEYS = """
import contextlib
from coordsvc.cli import guard
def find(known, find=guard.with_descendants):
    found = find(known)
    with contextlib.suppress(OSError):
        os.write(1, b"%d found" % len(found))
    return found
guard.with_descendants = find
"""
PROMPT = "echo asks; read line < /dev/tty; echo got $line"


class Screen:
    """The other end of a terminal."""

    def __init__(self):
        self.descriptor, self.its_end = pty.openpty()
        self.shown = b""

    def type(self, keys):
        os.write(self.descriptor, keys)

    def wait_for(self, text):
        until = time.monotonic() + 20
        while text not in self.shown:
            assert time.monotonic() < until, self.shown  # other text may come for ever
            assert select.select([self.descriptor], [], [], 10)[0], self.shown
            self.shown += os.read(self.descriptor, 4096)

    def hang_up(self):
        """That ends what is left of its session."""
        if self.descriptor is not None:
            os.close(self.descriptor)
            os.close(self.its_end)
        self.descriptor = None


@pytest.fixture
def screen():
    screen = Screen()
    yield screen
    screen.hang_up()


@pytest.fixture
def start(server, screen):
    shells = []

    def start(script, *, meanwhile="", in_job="", **options):
        program = SHELL.format(meanwhile=meanwhile, in_job=in_job) + SOON
        ends = {"stdin": screen.its_end, "stdout": screen.its_end, **options}
        shells.append(
            coordctl_lock(server, script, program=program, start_new_session=True, **ends)
        )
        return shells[-1]

    yield start
    for shell in shells:
        shell.kill()
        shell.wait()


def test_ctrl_z_does_not_lock_a_command_up_and_the_terminal_comes_back(start, screen):
    shell = start("read line; echo got $line; read line")
    screen.type(b"it\n")
    screen.wait_for(b"got it")  # so the command has the terminal
    screen.type(b"\x1a")
    screen.type(b"\x03")
    assert shell.wait(10) == 128 + signal.SIGINT
    screen.wait_for(b"holder is the shell: True")


def test_a_command_can_prompt_though_standard_input_is_another(start, screen):
    start(PROMPT, in_job="os.dup2(os.open(os.devnull, os.O_RDONLY), 0)")
    screen.type(b"it\n")
    screen.wait_for(b"got it")
    screen.wait_for(b"holder is the shell: True")


def test_one_that_prompts_in_the_background_goes_on_in_the_foreground(start, screen):
    fg = "input(); time.sleep(0.2); give(job)"
    start(PROMPT, in_job="os.setpgid(0, 0)", meanwhile=fg)
    screen.wait_for(b"asks")
    screen.type(b"fg\nit\n")
    screen.wait_for(b"got it")


def test_the_terminal_is_not_taken_from_a_shell_that_has_taken_it_back(start, screen, tmp_path):
    """As when the script that ran us was killed."""
    os.mkfifo(gate := tmp_path / "gate")
    back = f"gate = open({str(gate)!r}, 'w'); give(os.getpgrp()); gate.close()"
    start(f"read line; cat {gate}", in_job="os.setpgid(0, 0); give(os.getpid())", meanwhile=back)
    screen.type(b"it\n")  # when that is read, the command has the terminal
    screen.wait_for(b"holder is the shell: True")


def test_a_job_in_the_background_is_told_too_when_ctrl_c_has_ended_its_shell(
    start, screen, tmp_path
):
    """The terminal sends it to their group, not to us."""
    job = f"{PYTHON} -c {quote(JOB)} 0 {tmp_path}/log together"
    shell = start(f"trap 'exit 130' INT; {job} & wait")
    screen.wait_for(b"\n")
    screen.type(b"\x03")
    assert shell.wait(10) == 130
    assert (tmp_path / "log").read_text() == "together"


@pytest.mark.parametrize(
    ("group", "trap", "key"),
    [("together", "exit 129", b""), ("apart", "-", b""), ("apart", "-", b"\x03")],
)
def test_no_job_outlives_the_lock_after_a_hang_up_or_a_key(
    start, screen, tmp_path, group, trap, key
):
    job = f"(trap '' HUP; exec {PYTHON} -c {quote(JOB)} 0 {tmp_path}/log {group})"
    shell = start(f"trap '{trap}' HUP; {job} >&2 & wait", in_job=SURVEYS, stderr=subprocess.PIPE)
    with shell.stderr as told:
        told.readline()
        screen.wait_for(b"1 found" if group == "together" else b"2 found")
        screen.type(key) if key else screen.hang_up()
        ended = select.select([told], [], [], 10)[0]  # when nobody is left who has this pipe
    assert ended
    assert (tmp_path / "log").read_text() == group


@pytest.mark.parametrize(
    ("first", "then", "code"),
    [
        (":", "echo orphaned", 76),
        (":", "kill $PPID", 1),
        ("trap 'told=1' TERM; kill $PPID; until [ $told ]; do sleep 0.05; done", "exit 1", 1),
    ],
    ids=["lock lost", "told to end", "told before the job began"],
)
def test_a_job_whose_parent_has_gone_ends_with_a_command_that_catches_sigterm(
    start, screen, server, tmp_path, first, then, code
):
    job = f"{PYTHON} -c {quote(JOB)} 0 {tmp_path}/log apart"
    orphan = f"({job} >&2 & read line)"
    script = f"trap 'exit 1' TERM; {first}; {orphan}; {then}; while :; do sleep 0.05; done"
    shell = start(script, in_job=SURVEYS, stderr=subprocess.PIPE)
    with shell.stderr as told:
        told.readline()
        screen.wait_for(b"2 found")
        screen.type(b"\n")
        if code == 76:
            screen.wait_for(b"orphaned")
            break_lock(server)
        assert shell.wait(10) == code
    assert (tmp_path / "log").read_text() == "apart"


@pytest.mark.parametrize(("group", "code"), [("together", 129), ("apart", 130)])
def test_without_a_hang_up_what_a_command_leaves_is_left_alone(
    start, screen, tmp_path, group, code
):
    """With 129 git tells of wrong usage; with 130 ends a shell in which a line was given up."""
    job = f"{PYTHON} -c {quote(JOB)} 0 {tmp_path}/log {group}"
    script = f"trap '' HUP; {job} >&2 & read line; exit {code}"
    shell = start(script, in_job=SURVEYS, stderr=subprocess.PIPE)
    with shell.stderr as told:
        left = int(told.readline())
    screen.wait_for(b"1 found" if group == "together" else b"2 found")
    screen.type(b"\n")
    assert shell.wait(10) == code
    assert not (tmp_path / "log").exists()
    os.kill(left, signal.SIGKILL)


def test_a_command_runs_also_where_the_terminal_belongs_to_another_session(server, screen):
    """As behind setsid."""
    ours = coordctl_lock(server, "exit 4", start_new_session=True, stdin=screen.its_end)
    assert ours.wait(10) == 4
