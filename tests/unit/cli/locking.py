"""`coordctl lock` as a real program, and a job for it that tells when it is ended."""

import subprocess
import sys
from shlex import quote

from coordsvc.base.vocabulary import codes, ops

PYTHON = quote(sys.executable)
COORDCTL = "from coordsvc.cli.ctl import main; main()"
SOON = f"from coordsvc.cli import guard; guard.GRACE_MS = 1_500; {COORDCTL}"
JOB = """
import os, signal, sys, time
def end(*_):
    time.sleep(float(sys.argv[1]))
    open(sys.argv[2], "a").write(sys.argv[3])
    sys.exit()
signal.signal(signal.SIGTERM, end)
if sys.argv[3] == "apart":
    os.setpgid(0, 0)
os.write(1, b"%d\\n" % os.getpid())
time.sleep(60)
"""


def coordctl_lock(
    server, script, *, program=COORDCTL, answer=(codes.OK, [ops.HELD, 11, 12, 0]), **options
) -> subprocess.Popen[bytes]:
    """Start the real program, which runs `script` under a lock."""
    command = [sys.executable, "-c", program, "--endpoints", server.endpoint]
    server.answers[ops.ACQUIRE] = answer
    return subprocess.Popen([*command, "lock", "/l", "--", "sh", "-c", script], **options)


def break_lock(server) -> None:
    server.push([ops.LOCK_EVENT, "/l", 11, ops.GONE, 0, 20])
