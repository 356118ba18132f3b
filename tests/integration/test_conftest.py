"""What holds for every test, seen in a run of pytest of its own."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path
from typing import Final

import pytest

pytestmark = [pytest.mark.integration, pytest.mark.slow]

ROOT: Final = Path(__file__).parents[2]

LONG_TESTS: Final = """
import time, pytest

@pytest.mark.timeout(60)
def test_allowed_longer():
    time.sleep(1)

def test_stuck():
    time.sleep(1)
"""


def test_stacks_are_not_read_under_a_test_that_is_allowed_longer(tmp_path: Path) -> None:
    (tmp_path / "test_long.py").write_text(LONG_TESTS)
    command = [sys.executable, "-m", "pytest", "-p", "tests.conftest", str(tmp_path)]
    command += ["-o", "faulthandler_timeout=0.5"]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True)
    assert "in test_stuck" in done.stderr
    assert "in test_allowed_longer" not in done.stderr


def test_stacks_are_read_only_after_the_timeout(pytestconfig: pytest.Config) -> None:
    setting = pytestconfig.getini
    assert float(setting("faulthandler_timeout")) > float(setting("timeout"))
