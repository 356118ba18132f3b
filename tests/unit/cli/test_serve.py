import signal
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from coordsvc.base.errors import NotNow, SetupError
from coordsvc.cli.main import cli
from coordsvc.server import main


@pytest.fixture
def run(monkeypatch):
    seen = []

    def fake(settings, warnings):
        seen.append(settings)
        if settings.node == "stuck":
            raise SetupError("the folder is in use")
        if settings.node == "early":
            raise NotNow("there is no such address yet")
        return 70 if settings.node == "sick" else 0

    monkeypatch.setattr(main, "run", fake)
    monkeypatch.setattr(signal, "signal", lambda *_: None)  # these are of the tests' own process
    return lambda *arguments: (CliRunner().invoke(cli, ["serve", *arguments]), seen)


def test_a_node_runs_with_its_settings(run):
    result, seen = run("--node", "n7")
    assert result.exit_code == 0
    assert seen[0].node == "n7"


def test_its_exit_code_is_that_of_the_process(run):
    assert run("--node", "sick")[0].exit_code == 70


def test_what_the_operator_has_to_mend_is_told_with_exit_code_2(run):
    result, _ = run("--node", "stuck")
    assert result.exit_code == 2
    assert result.stderr == "coordsvc: the folder is in use\n"


def test_what_may_pass_by_itself_is_no_exit_code_2_after_which_nobody_tries_again(run):
    unit = (Path(__file__).parents[3] / "deploy/systemd/coordsvc.service").read_text()
    assert "RestartPreventExitStatus=2\n" in unit
    assert "\nExecStartPre=" not in unit, "its exit code would not count"
    assert run("--node", "early")[0].exit_code == 1


STARTING = """
import builtins, signal, sys, time
from coordsvc.cli.main import cli

def load(name, *rest, real=__import__):
    module = real(name, *rest)
    if name == "coordsvc.server.main":
        if sys.argv[2] == "loading":
            hear()
        module.Server = hear
    return module

def hear(*_):
    signal.raise_signal(int(sys.argv[1]))
    time.sleep(20)

builtins.__import__ = load
cli(["serve"])
"""


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
@pytest.mark.parametrize("stage", ["loading", "reading its state"])
def test_a_signal_ends_it_well_before_it_serves(number, stage, tmp_path):
    command = [sys.executable, "-c", STARTING, str(int(number)), stage]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, timeout=15, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (0, b"", b"")


@pytest.mark.parametrize(
    "arguments",
    [("serve", "--log-level", "loud"), ("serve", "--data-dir", "/dev/null"), ("inspect", ".")],
)
def test_a_stderr_that_takes_nothing_leaves_the_exit_code_as_it_is(arguments, tmp_path):
    command = [sys.executable, "-m", "coordsvc", *arguments]
    with Path("/dev/full").open("wb") as full:
        done = subprocess.run(command, cwd=tmp_path, stderr=full, timeout=30, check=False)
    assert done.returncode == 2


FAILING = """
import signal, sys, time
from coordsvc.cli import serve
from coordsvc.server import main

def fail(*_):
    raise serve.SetupError("no")

def stall(_text):
    signal.raise_signal(signal.SIGTERM)
    time.sleep(20)

main.Server.start, serve.tell = fail, stall
serve.serve([])
"""


def test_a_signal_ends_it_while_nobody_reads_why_it_could_not_start(tmp_path):
    subprocess.run([sys.executable, "-c", FAILING], cwd=tmp_path, timeout=15, check=True)
