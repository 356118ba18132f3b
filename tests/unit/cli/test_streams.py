import os
import subprocess
import sys

import pytest

from coordsvc.cli.streams import open_missing

LOOK = """
import os, sys
from coordsvc.cli.streams import open_missing
open_missing()
with open(sys.argv[1], "w") as told:
    for number in range(3):
        print(os.readlink(f"/proc/self/fd/{number}"), file=told)
print("to nobody")
print("to nobody", file=sys.stderr, flush=True)
sys.stdin.buffer.read()
"""


@pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")
def test_a_stream_that_was_closed_leads_nowhere_and_nothing_is_read_from_it(tmp_path):
    told = tmp_path / "told"
    command = [sys.executable, "-c", LOOK, str(told)]
    done = subprocess.run(["sh", "-c", 'exec "$@" <&- >&- 2>&-', "sh", *command], check=False)
    assert told.read_text().split() == ["/dev/null"] * 3
    assert done.returncode == 1, "an empty value would have been read"


def test_a_stream_that_is_there_is_left_alone():
    before = sys.stdin, sys.stdout, sys.stderr
    open_missing()
    assert (sys.stdin, sys.stdout, sys.stderr) == before


def run(program, *flags, **streams):
    program = f"import sys; from coordsvc.cli import output, streams; {program}"
    return subprocess.run([sys.executable, *flags, "-c", program], check=False, **streams)


def test_what_nobody_can_be_told_does_not_change_the_exit_code():
    reading, writing = os.pipe()
    os.close(reading)
    done = run("streams.tell('one'); streams.tell('two'); sys.exit(75)", stderr=writing)
    os.close(writing)
    assert done.returncode == 75


INTERRUPTED = """
import click, signal
from coordsvc.cli import shared
signal.signal(signal.SIGINT, signal.default_int_handler)
shared.run(click.Command("c", callback=lambda: signal.raise_signal(signal.SIGINT)))
"""


def test_an_interrupt_that_nobody_can_be_told_of_has_its_exit_code():
    reading, writing = os.pipe()
    os.close(reading)
    done = subprocess.run([sys.executable, "-c", INTERRUPTED], check=False, stderr=writing)
    os.close(writing)
    assert done.returncode == 130


def test_a_value_is_not_cut_short_in_silence_where_python_runs_unbuffered(tmp_path):
    limit = "import resource; resource.setrlimit(resource.RLIMIT_FSIZE, (1000, 1000))"
    program = f"{limit}; streams.write_in_full(); output.print_data(bytes(50_000))"
    with (tmp_path / "value").open("wb") as file:
        done = run(program, "-u", stdout=file, stderr=subprocess.PIPE)
    assert b"File too large" in done.stderr
