import subprocess
import sys

import pytest

from coordsvc.cli.heir import Heir

PARENT = """
import os, signal, subprocess, sys
from coordsvc.cli.heir import Heir
first = subprocess.Popen(["sleep", "60"], process_group=0)
heir = Heir()
if sys.argv[1] == "group":
    second = subprocess.Popen(["sleep", "60"], process_group=first.pid)
    heir.leave(-first.pid)
else:
    heir.leave(first.pid)
os.kill(os.getpid(), signal.SIGKILL)
"""


@pytest.mark.parametrize("what", ["process", "group"])
def test_what_was_left_to_it_ends_when_its_parent_is_killed(what):
    command = [sys.executable, "-c", PARENT, what]
    parent = subprocess.Popen(command, stdout=subprocess.PIPE)
    parent.communicate(timeout=20)  # until nobody has that output any more
    assert parent.returncode == -9


def test_what_is_left_to_it_no_longer_goes_on():
    heir, shells = Heir(), []
    others = [subprocess.Popen(["sleep", "60"]) for _ in range(2)]
    for other in others:
        heir.leave(other.pid)
        shells.append(heir._shell)
    heir.dismiss()
    for other in others:
        other.terminate()
    assert [other.wait() for other in others] == [-15, -15]
    assert [shell.returncode for shell in shells] == [-9, -9]


def test_without_it_all_goes_on(monkeypatch):
    def refuse(*_, **__):
        raise FileNotFoundError("/bin/sh")

    heir = Heir()
    with subprocess.Popen(["sleep", "60"]) as other:
        heir.leave(other.pid)
        heir._shell.kill()
        heir._shell.wait()
        monkeypatch.setattr(subprocess, "Popen", refuse)
        heir.leave(other.pid)
        heir.dismiss()
        other.terminate()
    assert other.returncode == -15
