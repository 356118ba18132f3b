import signal
import socket
import subprocess
import sys
import time

import pytest

from coordsvc.cli.localnode import HOST, LocalNode, NodePlan

NODE = """
import socket, sys
socket.create_connection(("127.0.0.1", int(sys.argv[-1]))).recv(1)
"""
PARENT = """
import pathlib, subprocess, sys
from coordsvc.cli.localnode import LocalNode, NodePlan
node = LocalNode(NodePlan("n1", pathlib.Path("n1"), 1, 2, 3), sys.argv[1:])
node.module = "waiting_node"
start = subprocess.Popen
def start_and_get_no_further(command, **how):
    process = start(command, **how)
    if node.module in command:
        print(flush=True)
        input()
    return process
subprocess.Popen = start_and_get_no_further
node.start()
"""


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_a_node_ends_with_whoever_started_it(tmp_path, monkeypatch, number):
    (tmp_path / "waiting_node.py").write_text(NODE)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=":")
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with socket.create_server((HOST, 0)) as listener:
        command = [sys.executable, "-c", PARENT, str(listener.getsockname()[1])]
        with subprocess.Popen(command, cwd=tmp_path, **pipes) as parent:
            assert parent.stdout.readline()
            with listener.accept()[0] as node:
                parent.send_signal(number)
                node.settimeout(10)
                assert node.recv(1) == b""


@pytest.mark.parametrize("is_waited_for", [True, False])
def test_a_node_that_has_ended_leaves_no_shell_behind(tmp_path, is_waited_for):
    node = LocalNode(NodePlan("n1", tmp_path / "n1", 1, 2, 3), [])
    node.module = "no_such_module"
    node.start()
    shell = node._heir._shell
    if is_waited_for:
        node.wait(time.monotonic() + 20)
    else:
        while node.death() is None:
            time.sleep(0.01)
    assert shell.returncode == -signal.SIGKILL
