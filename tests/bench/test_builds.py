"""Two builds in turns: each runs its own code, and what is unlike or broken is not compared."""

from __future__ import annotations

import os
from pathlib import Path
from unittest.mock import Mock

import pytest

from tests.bench import builds, proc
from tests.bench.command import parser
from tests.bench.figures import Measure
from tests.bench.generator import ROOT
from tests.bench.pairs import cells_of
from tests.bench.workloads import Loop


@pytest.fixture
def other(tmp_path: Path) -> Path:
    """Return a tree that looks like another checkout."""
    tree = tmp_path / "tree"
    tree.mkdir()
    for part in ("coordsvc", "client", "tests"):
        (tree / part).symlink_to(ROOT / part)
    return tree


def test_ratios_are_of_this_build_to_the_other_and_of_neighbours() -> None:
    def pair(speed: float) -> tuple[Measure, Measure]:
        before = {"leader": 10.0, "follower 1": 1.0, "follower 2": 3.0, "client": 0.0}
        after = {"leader": 5.0, "follower 1": 2.0, "follower 2": 1.0, "client": 1.0}
        return Measure(speed, 0, 0, before), Measure(2 * speed, 0, 0, after)

    cells = cells_of([pair(100), pair(900), pair(300)])
    assert cells == ["2.00", "2.00 to 2.00", "0.50", "0.75", ""]


def test_rows_are_chosen_by_their_names() -> None:
    options = parser().parse_args(["--only", "lock", "--without", "over 1", "--awaited"])
    assert builds.chosen(options) == [Loop("lock", 64, 64, awaited=True)]


def test_a_choice_of_no_row_is_refused(other: Path) -> None:
    options = parser().parse_args(["--beside", str(other), "--only", "no such row"])
    with pytest.raises(builds.BuildError, match="no row is chosen"):
        builds.main(options)


def test_a_tree_that_lacks_a_part_is_refused(other: Path) -> None:
    (other / "client").unlink()
    with pytest.raises(builds.BuildError, match="has no client"):
        builds.require_alike(other)


def test_so_it_is_if_only_one_is_compiled(other: Path) -> None:
    builds.require_alike(other)
    (other / "coordsvc").unlink()
    (other / "coordsvc/base").mkdir(parents=True)
    (other / "coordsvc/__init__.py").touch()
    (other / "coordsvc/base/compiled.py").write_text("is_compiled = lambda: 'otherwise'")
    with pytest.raises(builds.BuildError, match="only one build is compiled"):
        builds.require_alike(other)


@pytest.mark.parametrize("found", [Measure(100, 0, 0, errors=1), Measure(0, 0, 0)])
def test_a_round_with_errors_or_without_answers_ends_it(
    monkeypatch: pytest.MonkeyPatch, found: Measure
) -> None:
    monkeypatch.setattr(builds, "run_loop", Mock(return_value=found))
    with pytest.raises(builds.BuildError, match="durable write, 1 over 1"):
        builds.Build(Mock(), Mock()).measure(Loop("write", 1, 1), 1.0)


@pytest.mark.slow
def test_nodes_and_load_generator_run_the_code_of_their_tree(other: Path, tmp_path: Path) -> None:
    if not proc.disk_of(tmp_path).keeps:
        pytest.skip("temporary files are not on a disk")
    (other / "sitecustomize.py").write_text("import os; os.mkdir(f'{__file__}.{os.getpid()}')")
    ours = os.environ.get("PYTHONPATH")
    with builds.running(other, tmp_path / "data") as build:
        assert os.environ.get("PYTHONPATH") == ours
        assert Path(f"/proc/{build.generator.pid}/cwd").samefile(other)  # looked at before the path
        for pid in (build.generator.pid, *build.nodes.roles().values()):
            assert (other / f"sitecustomize.py.{pid}").exists()
