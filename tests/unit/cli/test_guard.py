import os
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path
from shlex import quote

import pytest

from coordsvc.base.vocabulary import codes, ops
from coordsvc.cli import guard
from coordsvc.cli.child import CannotRunError
from coordsvc.cli.guard import GuardedChild, NotHeldError
from coordsvc_client import blocking
from coordsvc_client.blocking import Connection
from tests.unit.cli.locking import COORDCTL, JOB, PYTHON, SOON, break_lock, coordctl_lock

LOYAL = "import sys, time; sys.stdout.write('up'); sys.stdout.flush(); time.sleep(60)"
SLOWLY = """
import os, time
fork = os.fork
os.fork = lambda: (pid := fork()) and (time.sleep(0.2) or pid)
"""
STUBBORN = "import signal; signal.signal(signal.SIGTERM, signal.SIG_IGN); " + LOYAL


@pytest.fixture
def held(server):
    """Return a connection that holds a lock, and its claim."""
    server.answers[ops.ACQUIRE] = (codes.OK, [ops.HELD, 11, 12, 0])
    connection = Connection([server.endpoint], timeout_ms=server.timeout_ms)
    yield connection, connection.acquire("/l", timeout_s=0)
    connection.close()


def child_of(held, *command) -> GuardedChild:
    return GuardedChild(*held, [*command], {"COORDSVC_FENCE": "12"})


def test_the_exit_code_is_that_of_the_command(held):
    code = "import os, sys; sys.exit(int(os.environ['COORDSVC_FENCE']))"
    child = child_of(held, sys.executable, "-c", code)
    assert child.run() == 12
    assert not child.lost


def test_a_command_that_a_signal_ended_has_the_code_that_a_shell_gives_it(held):
    assert child_of(held, "sh", "-c", "kill -9 $$").run() == 128 + 9


def test_a_command_that_is_not_there_is_not_run(held):
    with pytest.raises(CannotRunError, match="No such file"):
        child_of(held, "/no/such/command").run()


def test_a_command_is_not_started_when_the_lease_has_run_out_unnoticed(held, monkeypatch):
    monkeypatch.setattr("coordsvc.cli.guard.clock_ms", held[0].conversation.lease.end)
    with pytest.raises(NotHeldError):
        child_of(held, "true").run()


def test_a_command_that_is_still_being_loaded_when_the_lock_is_lost_never_begins(
    held, server, monkeypatch, tmp_path
):
    load = os.execvpe
    monkeypatch.setattr(os, "execvpe", lambda *how: time.sleep(20) or load(*how))
    child = child_of(held, "touch", str(tmp_path / "acted"))
    break_lock(server)
    assert child.run() == 128 + signal.SIGTERM
    assert not (tmp_path / "acted").exists()


def test_nor_if_who_guards_it_is_killed_meanwhile(server):
    loading = "import os, time; os.execvpe = lambda *_: print(flush=True) or time.sleep(60); "
    ours = coordctl_lock(server, "true", program=loading + COORDCTL, stdout=subprocess.PIPE)
    ours.stdout.readline()
    ours.kill()
    ours.communicate(timeout=20)  # until the last that has this pipe has ended


def test_when_the_lock_is_lost_the_command_is_ended(held, server):
    child = child_of(held, sys.executable, "-c", LOYAL)
    break_lock(server)
    assert child.run() == 128 + signal.SIGTERM
    assert child.lost


def test_a_command_that_does_not_listen_is_killed(held, server, monkeypatch, tmp_path):
    monkeypatch.setattr(guard, "GRACE_MS", 300)
    ready = tmp_path / "ready"
    code = f"import signal; signal.signal(15, signal.SIG_IGN); open({str(ready)!r}, 'w'); {LOYAL}"
    child = child_of(held, sys.executable, "-c", code)

    def break_when_ready():
        while not ready.exists():
            time.sleep(0.005)
        break_lock(server)

    threading.Thread(target=break_when_ready).start()
    assert child.run() == 128 + signal.SIGKILL


@pytest.mark.parametrize("group", ["", "os.setsid();"], ids=["in its group", "in another"])
def test_what_the_command_has_started_is_ended_with_it(held, server, tmp_path, group, monkeypatch):
    monkeypatch.setattr(guard, "GRACE_MS", 300)
    pid_file = tmp_path / "pid"
    tell = f"echo $$ > {pid_file}.new; mv {pid_file}.new {pid_file}"
    started = f"import os; {group} os.execlp('sh', 'sh', '-c', '{tell}; exec sleep 60')"
    script = f"trap 'exit 3' TERM; (trap '' TERM; {PYTHON} -c {quote(started)}) & wait"
    child = child_of(held, "sh", "-c", script)

    def break_when_ready():
        while not pid_file.exists():
            time.sleep(0.005)
        break_lock(server)

    threading.Thread(target=break_when_ready).start()
    child.run()
    grandchild = int(pid_file.read_text())
    until = time.monotonic() + 5
    while time.monotonic() < until and is_alive(grandchild):
        time.sleep(0.005)
    assert not is_alive(grandchild)


def is_alive(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except FileNotFoundError:
        return False


def test_without_proof_the_command_is_dead_before_the_lease_ends(server):
    server.timeout_ms = 1_000
    server.answers[ops.ACQUIRE] = (codes.OK, [ops.HELD, 11, 12, 0])
    connection = Connection([server.endpoint], timeout_ms=1_000)
    claim = connection.acquire("/l", timeout_s=0)
    child = child_of((connection, claim), sys.executable, "-c", STUBBORN)
    server.silent = True
    child.run()
    assert child.lost
    lease_end = connection.conversation.lease.proved_at + 1_000
    assert guard.clock_ms() < lease_end + 100, "another may have the lock from then on"
    connection.close()


@pytest.mark.parametrize("late_ms", [-200, 50])
@pytest.mark.slow
def test_who_notices_late_leaves_the_command_no_more_time_than_the_lease(
    server, monkeypatch, late_ms
):
    """The one who watches over it may have stood still, while the command went on."""
    server.timeout_ms = 3_000
    server.answers[ops.ACQUIRE] = (codes.OK, [ops.HELD, 11, 12, 0])
    connection = Connection([server.endpoint], timeout_ms=3_000)
    claim = connection.acquire("/l", timeout_s=0)
    child = child_of((connection, claim), sys.executable, "-c", STUBBORN)
    server.silent = True
    lease, turn = connection.conversation.lease, connection.turn

    def stand_still(until, also=()):
        monkeypatch.setattr(connection, "turn", turn)
        time.sleep((lease.end() + late_ms - guard.clock_ms()) / 1_000)
        return turn(until, also)

    monkeypatch.setattr(connection, "turn", stand_still)
    assert child.run() == 128 + signal.SIGKILL
    assert guard.clock_ms() < lease.proved_at + 3_000, "another may have the lock from then on"
    connection.close()


def test_a_heartbeat_keeps_the_command_going(server):
    server.timeout_ms = 600
    server.answers[ops.ACQUIRE] = (codes.OK, [ops.HELD, 11, 12, 0])
    connection = Connection([server.endpoint], timeout_ms=600)
    claim = connection.acquire("/l", timeout_s=0)
    child = child_of((connection, claim), "sleep", "1")
    assert child.run() == 0
    assert not child.lost
    connection.close()


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_signals_go_on_to_the_command_and_ours_are_as_before(held, number):
    before = signal.getsignal(number)
    ask_us = f"kill -{number.value} {os.getpid()}"
    script = f"trap 'exit 5' {number.value}; {ask_us}; while :; do sleep 0.02; done"
    # The trap is set before the signal to us, which comes back to the command.
    child = child_of(held, "sh", "-c", f"sleep 0.2; {script}")
    assert child.run() == 5
    assert signal.getsignal(number) is before


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_that_comes_before_the_command_does_not_leave_it_alone(held, number, monkeypatch):
    start = GuardedChild._start

    def start_late(*how):
        signal.raise_signal(number)
        return start(*how)

    monkeypatch.setattr(GuardedChild, "_start", start_late)
    assert child_of(held, "sleep", "60").run() == 128 + number


def test_what_stops_us_stops_the_command(held, monkeypatch, tmp_path):
    pid_file = tmp_path / "pid"
    connection = held[0]

    def fail(*_arguments, **_options):
        while not pid_file.exists() or not pid_file.read_text():
            time.sleep(0.005)
        raise RuntimeError("broken")

    monkeypatch.setattr(connection, "turn", fail)
    child = child_of(held, "sh", "-c", f"echo $$ > {pid_file}; exec sleep 60")
    with pytest.raises(RuntimeError, match="broken"):
        child.run()
    assert not is_alive(int(pid_file.read_text()))


def test_a_command_ends_soon_after_a_machine_wakes_up_without_its_lock(server, monkeypatch):
    """The clock that runs on jumps by an hour; poll's own stood still meanwhile."""
    slept_ms, real, woken = [0], blocking.clock_ms, []

    def sleep_for_an_hour():
        slept_ms[0] = 3_600_000
        woken.append(time.monotonic())

    for module in (blocking, guard):
        monkeypatch.setattr(module, "clock_ms", lambda: real() + slept_ms[0])
    server.timeout_ms = 60_000  # nothing is due for the next 15 s
    server.answers[ops.ACQUIRE] = (codes.OK, [ops.HELD, 11, 12, 0])
    with Connection([server.endpoint], timeout_ms=server.timeout_ms) as connection:
        claim = connection.acquire("/l", timeout_s=0)
        child = child_of((connection, claim), sys.executable, "-c", LOYAL)
        threading.Timer(0.2, sleep_for_an_hour).start()
        child.run()
        assert child.lost
    assert time.monotonic() - woken[0] < 5


def test_who_is_ended_while_waiting_leaves_the_queue(server):
    """Its session would stand there, and be given the lock, until it times out."""
    asked = threading.Event()

    def queue(_arguments):
        asked.set()
        return codes.OK, [ops.WAITING, 11, 0, 0]

    ours = coordctl_lock(server, "true", answer=queue)
    assert asked.wait(10)
    ours.terminate()
    assert ours.wait(10) == 128 + signal.SIGTERM
    assert server.asked(ops.CLOSE)


@pytest.mark.parametrize("stop", ["TSTP", "TTIN", "TTOU"])
def test_ctrl_z_does_not_leave_a_command_without_who_guards_it(server, stop):
    """Without a terminal for the command Ctrl-Z comes to us; the others come by a pager."""
    ours = coordctl_lock(
        server, f"kill -{stop} $PPID; exit 4", stdin=subprocess.DEVNULL, process_group=0
    )
    try:
        seen = os.waitid(os.P_PID, ours.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        assert seen is not None
        assert (seen.si_code, seen.si_status) == (os.CLD_EXITED, 4)
    finally:
        ours.kill()
        ours.wait()


def test_a_command_runs_also_where_standard_input_is_closed(server):
    program = "import os, sys; os.close(0); sys.stdin = None; " + COORDCTL
    assert coordctl_lock(server, "exit 4", program=program).wait(10) == 4


@pytest.mark.parametrize("program", [COORDCTL, SLOWLY + COORDCTL], ids=["later", "at once"])
def test_a_command_ends_also_if_who_guards_it_is_killed(server, program):
    script = "echo $$; sleep 60 & echo $!; wait"
    ours = coordctl_lock(server, script, program=program, stdout=subprocess.PIPE)
    assert ours.stdout is not None
    started = [int(ours.stdout.readline()) for _ in range(2)]
    ours.kill()
    ours.wait()
    until = time.monotonic() + 5
    while time.monotonic() < until and any(map(is_alive, started)):
        time.sleep(0.005)
    ours.stdout.close()
    assert not any(map(is_alive, started))


def test_a_grace_that_has_begun_does_not_begin_again_if_who_guards_is_killed(server):
    script = "trap 'echo term' TERM; echo $$; while :; do sleep 0.05; done"
    ours = coordctl_lock(server, script, stdout=subprocess.PIPE)
    started = int(ours.stdout.readline())
    break_lock(server)
    assert ours.stdout.readline() == b"term\n"
    ours.kill()
    ours.wait()
    until = time.monotonic() + 3  # the grace is longer
    while time.monotonic() < until and is_alive(started):
        time.sleep(0.005)
    assert not is_alive(started)
    ours.stdout.close()


def test_nothing_runs_while_others_are_looked_for_and_their_sigterm_comes_last(
    held, server, monkeypatch
):
    done, send, lives, other = [], guard._signal, guard._lives, -7
    monkeypatch.setattr(guard, "GRACE_MS", 300)
    monkeypatch.setattr(guard, "_lives", lambda group: group == other or lives(group))
    monkeypatch.setattr(
        guard, "with_descendants", lambda ours: done.append("look") or ours | {other}
    )

    def note(group, number):
        done.append((group == other, number))
        if group != other:
            send(group, number)

    monkeypatch.setattr(guard, "_signal", note)
    break_lock(server)
    child_of(held, "sleep", "60").run()
    assert done[:3] == [(False, signal.SIGSTOP), "look", (False, signal.SIGTERM)]
    to_other = [each[1] for each in done if each[0] is True]
    assert to_other[:4] == [signal.SIGCONT, signal.SIGTERM, signal.SIGSTOP, signal.SIGKILL]


def job_of_a_shell(server, log, group, clean_up_s):
    """Return the real program, and the job that its command has started."""
    script = f"{PYTHON} -c {quote(JOB)} {clean_up_s} {log} {group}; echo done"
    ours = coordctl_lock(server, script, program=SOON, stdout=subprocess.PIPE)
    with ours.stdout:
        return ours, int(ours.stdout.readline())


@pytest.mark.parametrize("group", ["together", "apart"])
@pytest.mark.parametrize("why", ["terminated", "lost"])
def test_the_job_of_a_shell_that_is_ended_cleans_up_before_the_lock_goes(
    server, tmp_path, group, why
):
    ours, _ = job_of_a_shell(server, tmp_path / "log", group, 0.2)
    ours.terminate() if why == "terminated" else break_lock(server)
    ours.wait(10)
    assert (tmp_path / "log").read_text() == group


def test_a_job_apart_is_told_when_those_have_ended_who_might_tell_it_themselves(server, tmp_path):
    job = f"{PYTHON} -c {quote(JOB)}"
    log = tmp_path / "log"
    script = f"trap 'exit 0' TERM; {job} 0.3 {log} together & {job} 0 {log} apart & wait"
    ours = coordctl_lock(server, script, program=SOON, stdout=subprocess.PIPE)
    with ours.stdout:
        assert all(ours.stdout.readline() for _ in range(2))
    ours.terminate()
    assert ours.wait(10) == 0
    assert log.read_text().startswith("together")


def test_one_that_takes_too_long_is_killed_also_if_its_shell_was_ended_by_another(server, tmp_path):
    ours, job = job_of_a_shell(server, tmp_path / "log", "together", 60)
    os.kill(os.getpgid(job), signal.SIGKILL)
    assert ours.wait(10) == 128 + signal.SIGKILL
    until = time.monotonic() + 5
    while time.monotonic() < until and is_alive(job):
        time.sleep(0.005)
    assert not is_alive(job)


@pytest.mark.parametrize("code", [0, 129, 130, 143])
def test_what_a_command_leaves_running_when_it_ends_by_itself_is_left_alone(held, tmp_path, code):
    script = f"sleep 60 & echo $! > {tmp_path}/pid; exit {code}"
    assert child_of(held, "sh", "-c", script).run() == code
    left = int((tmp_path / "pid").read_text())
    time.sleep(0.05)
    assert is_alive(left)
    os.kill(left, signal.SIGKILL)


def test_a_hang_up_that_is_ignored_stays_so_for_both(server):
    nohup = f"import signal; signal.signal(signal.SIGHUP, signal.SIG_IGN); {COORDCTL}"
    assert coordctl_lock(server, "kill -HUP $PPID $$; exit 4", program=nohup).wait(10) == 4


def test_orphans_that_we_inherit_are_not_waited_for_when_they_have_ended(server, tmp_path):
    adopt = "import ctypes; ctypes.CDLL(None).prctl(36, 1, 0, 0, 0); "  # PR_SET_CHILD_SUBREAPER
    script = f"(sleep 60 &); {PYTHON} -c {quote(JOB)} 0.2 {tmp_path}/log apart; echo done"
    ours = coordctl_lock(server, script, program=adopt + SOON, stdout=subprocess.PIPE)
    with ours.stdout:
        ours.stdout.readline()
    ours.terminate()
    ours.wait(10)
    assert (tmp_path / "log").read_text() == "apart"


def test_a_command_that_cleans_up_is_not_told_again_when_the_lock_is_lost(server):
    script = "trap 'echo term' TERM; echo up; while :; do sleep 0.05; done"
    ours = coordctl_lock(server, script, program=SOON, stdout=subprocess.PIPE)
    with ours.stdout:
        ours.stdout.readline()
        ours.terminate()
        assert ours.stdout.readline() == b"term\n"
        break_lock(server)
        assert ours.stdout.read() == b""
    assert ours.wait(10) == 76


def test_who_kills_by_our_name_leaves_the_one_that_ends_the_command(held, monkeypatch):
    started, start = [], subprocess.Popen
    monkeypatch.setattr(
        subprocess, "Popen", lambda words, **how: started.append(words) or start(words, **how)
    )
    child_of(held, "true").run()
    (heir,) = started
    assert "coordctl" not in " ".join(heir)
