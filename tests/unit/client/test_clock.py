import runpy
import time
from pathlib import Path

import coordsvc_client


def test_where_no_clock_is_named_for_it_the_kernel_s_monotonic_one_tells_of_sleep(monkeypatch):
    """On macOS `time.monotonic` stands still while the machine sleeps; that clock does not."""
    monkeypatch.delattr(time, "CLOCK_BOOTTIME", raising=False)
    monkeypatch.setattr(time, "monotonic_ns", lambda: 7)
    monkeypatch.setattr(time, "clock_gettime", {time.CLOCK_MONOTONIC: 3_600.0}.get)
    source = Path(coordsvc_client.__file__).with_name("clock.py")  # a compiled one is elsewhere
    assert runpy.run_path(str(source))["clock_ms"]() == 3_600_000
