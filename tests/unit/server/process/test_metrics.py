import os
from types import SimpleNamespace

import pytest
from prometheus_client import ProcessCollector

from coordsvc.server.process import descriptors
from coordsvc.server.process import metrics as process_metrics
from coordsvc.server.process.metrics import ProcessMetrics


def samples(collector):
    return {(m.type, s.name): s.value for m in collector.collect() for s in m.samples}


def test_they_are_those_of_the_library():
    ours, theirs = samples(ProcessMetrics()), samples(ProcessCollector(registry=None))
    assert ours == pytest.approx(theirs, rel=0.02, abs=1)  # who lists files has one more open


@pytest.mark.parametrize(("told", "count"), [(7, 7), (0, 3)])
def test_files_are_listed_only_where_the_kernel_does_not_count_them(
    monkeypatch, tmp_path, told, count
):
    (tmp_path / "statm").write_text("2 1")
    monkeypatch.setattr(process_metrics, "PAGES", tmp_path / "statm")
    metrics = ProcessMetrics()
    folder = SimpleNamespace(stat=lambda: SimpleNamespace(st_size=told))
    monkeypatch.setattr(descriptors, "Path", lambda _name: folder)
    monkeypatch.setattr(os, "listdir", lambda _folder: ["0", "1", "2"])
    assert samples(metrics)["gauge", "process_open_fds"] == count


def test_what_cannot_be_read_is_left_out(monkeypatch, tmp_path):
    monkeypatch.setattr(process_metrics, "PAGES", tmp_path / "none")
    assert samples(ProcessMetrics()).keys() <= {("gauge", "process_start_time_seconds")}
