import os
import signal
import subprocess
import sys

import pytest

from coordsvc.cli.heir import Heir

PARENT = """
import os, signal, subprocess, sys
from coordsvc.cli.heir import Heir
heir = Heir()
group = heir.new_group()
signal.signal(signal.SIGTERM, signal.SIG_IGN)
signal.signal(signal.SIGHUP, signal.SIG_IGN)
children = [subprocess.Popen(["sleep", "60"], process_group=group) for _ in range(2)]
os.killpg(group, int(sys.argv[1]))
if int(sys.argv[1]) == signal.SIGSTOP:
    os.waitpid(group, os.WUNTRACED)
os.kill(os.getpid(), signal.SIGKILL)
"""


@pytest.mark.parametrize("sent_before", [0, signal.SIGTERM, signal.SIGSTOP])
def test_its_group_ends_when_the_parent_is_killed(sent_before):
    command = [sys.executable, "-c", PARENT, str(int(sent_before))]
    parent = subprocess.Popen(command, stdout=subprocess.PIPE, start_new_session=True)
    parent.communicate(timeout=20)  # until nobody has that output any more
    assert parent.returncode == -signal.SIGKILL


def test_a_new_group_ends_the_one_before_even_if_the_shell_is_dead():
    heir = Heir()
    first = subprocess.Popen(["sleep", "60"], process_group=heir.new_group())
    os.kill(os.getpgid(first.pid), signal.SIGKILL)
    second = subprocess.Popen(["sleep", "60"], process_group=heir.new_group())
    assert (first.wait(10), second.poll()) == (-signal.SIGKILL, None)
    heir.end_group()
    assert second.wait(10) == -signal.SIGKILL


def test_without_a_shell_a_process_leads_its_own_group(monkeypatch):
    def refuse(*_, **__):
        raise FileNotFoundError("/bin/sh")

    monkeypatch.setattr(subprocess, "Popen", refuse)
    heir = Heir()
    assert heir.new_group() == 0
    heir.end_group()
