"""The tests that ZooKeeper's clients have for themselves, run against our nodes."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from coordsvc.cli.heir import Heir
from tests.zookeeper import test_go
from tests.zookeeper.services import Ours

pytestmark = [pytest.mark.suites, pytest.mark.integration, pytest.mark.timeout(900)]

ROOT = Path(__file__).parents[2]
PYTEST = (
    *(sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-p", "no:coordsvc"),
    *("-c", os.devnull, "-W", "ignore", "-q", "--tb=short", "--timeout=100"),
)
KAZOO_LEFT_OUT = (
    "test_close",  # of its cache; these two find objects left by other tests, with ZooKeeper too
    "test_delete_operation",
    "test_add_remove_observer",  # asks for the port of elections, which our members have not
)
GO_LEFT_OUT = (
    "TestAuth",  # reads an ACL that ZooKeeper itself has not shown since 3.5.5
    "TestBasicCluster",  # reads at one server what another was just told: too early now and then
    "TestIfAuthdataSurvivesReconnect",  # asks before it knows that the connection is gone
    "TestChildren",  # creates and deletes 10,000 nodes one by one
)
JAVA = """\
#!/bin/sh
exec {python} -P -m coordsvc serve --zoo-cfg "$4" --zookeeper-words '*'
"""


def ran(*command, cwd, **environment):
    """Run the tests of a client; return what they said in the end.

    Some of Go's leave their servers behind, which end with the group that all of them share.
    """
    heir = Heir()
    with tempfile.TemporaryFile("w+") as output:
        process = subprocess.Popen(
            command,
            cwd=cwd,
            env=os.environ | environment,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            process_group=heir.new_group(),
        )
        try:
            code = process.wait()
        finally:
            heir.end_group()
        output.seek(0)
        told = output.read()
    assert code == 0, told[-10_000:]
    return told


@pytest.mark.parametrize("part", ["", "not "])
def test_kazoo(tmp_path, part):
    """In two halves: a test that is longer prints where it is."""
    names = [f"not {name}" for name in KAZOO_LEFT_OUT]
    wanted = " and ".join([*names, f"{part}(test_client or test_connection)"])
    told = ran(
        *(*PYTEST, "-p", "tests.zookeeper.kazoo_suite", "--rootdir", tmp_path),
        *("--pyargs", "kazoo.tests", "-k", wanted),
        cwd=ROOT,
    )
    assert " passed" in told


def test_aiozk(tmp_path):
    with Ours(tmp_path / "nodes") as service:
        host, port = service.addresses()[0]
        told = ran(
            *(*PYTEST, "--rootdir", tmp_path, "-o", "asyncio_mode=auto"),
            *("--pyargs", "aiozk.test"),
            cwd=ROOT,
            ZK_HOST=host,
            ZK_PORT=str(port),
        )
    assert " passed" in told


@pytest.mark.skipif(not test_go.IS_HERE, reason=test_go.MISSING)
def test_go_zookeeper(tmp_path):
    """It starts servers with `java`, and writes a zoo.cfg for each: both are ours here."""
    name = Path("src/github.com/samuel/go-zookeeper/zk")
    package = tmp_path / "go" / name
    shutil.copytree(test_go.LIBRARIES / name, package)
    (package / "structs_test.go").unlink()  # fails with today's Go
    harness = package / "server_help.go"
    asked = (
        "_, ok := FLWSrvr(serverAddrs, time.Second)"  # does not understand ZooKeeper 3.5's either
    )
    answered = 'ok := !strings.Contains(fmt.Sprint(FLWRuok(serverAddrs, time.Second)), "false")'
    ports = "rand.Int31n(6000) + 10000"  # without a look: there are the ports of other tests
    text = harness.read_text()
    assert asked in text
    assert ports in text
    text = text.replace(asked, answered).replace(ports, "rand.Int31n(900) + 3000")
    harness.write_text(text)
    jar = tmp_path / "contrib" / "fatjar" / "zookeeper-0-fatjar.jar"
    jar.parent.mkdir(parents=True)
    jar.touch()
    java = tmp_path / "bin" / "java"
    java.parent.mkdir()
    java.write_text(JAVA.format(python=sys.executable))
    java.chmod(0o755)
    names = subprocess.run(
        ["grep", "-ho", "^func Test[A-Za-z0-9]*", *map(str, package.glob("*_test.go"))],
        capture_output=True,
        text=True,
        check=True,
    )
    tests = [line.split()[1] for line in names.stdout.splitlines()]
    wanted = "|".join(f"^{test}$" for test in tests if test not in GO_LEFT_OUT)
    told = ran(
        *("go", "test", "-vet=off", "-timeout=800s", "-run", wanted, "."),
        cwd=package,
        GO111MODULE="off",
        GOPATH=str(tmp_path / "go"),
        GOCACHE=str(tmp_path / "cache"),
        ZOOKEEPER_PATH=str(tmp_path),
        PATH=f"{java.parent}{os.pathsep}{os.environ['PATH']}",
    )
    assert "\nok" in f"\n{told}"
