import os

from coordsvc.cli import descendants


def test_groups_are_followed_down_and_not_sideways(monkeypatch):
    own = os.getpgrp()
    a, b, c, d = (own + step for step in range(1, 5))
    table = [(10, 1, a), (11, 10, b), (12, 11, b), (13, 12, c), (14, 1, d), (15, 13, own)]
    monkeypatch.setattr(descendants, "_processes", lambda: iter([*table, (16, 10, 0)]))
    assert descendants.with_descendants({a}) == {a, b, c}
    assert descendants.with_descendants({c}) == {c}


def test_a_name_with_a_bracket_or_a_process_that_has_gone_does_no_harm(monkeypatch, tmp_path):
    for name, stat in (("7", b"7 (a) 1 2 (\xff) S 5 6 0"), ("8", b""), ("9", None)):
        (tmp_path / name).mkdir()
        if stat is not None:
            (tmp_path / name / "stat").write_bytes(stat)
    monkeypatch.setattr(descendants, "Path", lambda _: tmp_path)
    assert list(descendants._processes()) == [(7, 5, 6)]


def test_without_a_table_of_processes_the_groups_are_those_that_were_known(monkeypatch, tmp_path):
    monkeypatch.setattr(descendants, "Path", lambda _: tmp_path / "none")
    assert descendants.with_descendants({os.getpgrp() + 1}) == {os.getpgrp() + 1}
