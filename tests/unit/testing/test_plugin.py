"""What others test with: the document's own tests, run by a pytest of their own."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest

DOCUMENT = Path(__file__).parents[3] / "docs" / "testing.md"
ODD_USES = """
import pytest

@pytest.mark.coordsvc(1)
def test_a_number_without_its_name(coord_cluster): ...

@pytest.mark.filterwarnings("error")
def test_what_pytest_does_with_each_package_of_a_plugins_wheel():
    pytest.register_assert_rewrite("coordsvc", "coordsvc_client")
"""


def run_pytest(folder, tests, program=("-m", "pytest")):
    (folder / "test_samples.py").write_text(tests)
    return subprocess.run(
        [sys.executable, *program, "-q", "--strict-markers", "-p", "no:cacheprovider", "."],
        cwd=folder,
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.slow
def test_the_tests_in_the_document_pass_by_themselves(tmp_path):
    samples = re.findall(r"```python\n(.*?)```", DOCUMENT.read_text(), re.DOTALL)
    done = run_pytest(tmp_path, samples[0])
    assert f"{samples[0].count('def test_')} passed" in done.stdout, done.stdout + done.stderr
    assert [path.name for path in tmp_path.iterdir() if path.name != "__pycache__"] == [
        "test_samples.py"
    ]


def test_a_wrong_mark_is_told_and_who_has_imported_us_before_is_not_warned(tmp_path):
    program = ("-c", "import coordsvc, coordsvc_client, pytest; pytest.main()")
    said = run_pytest(tmp_path, ODD_USES, program).stdout
    assert "this mark takes names" in said
    assert "1 passed, 1 error" in said
