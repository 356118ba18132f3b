"""What holds for every test."""

import faulthandler
import gc
import os
import signal
from collections.abc import Iterator

import pytest
from hypothesis import find, settings
from hypothesis import strategies as st

# How long an example takes depends on what else the machine does: each test has its timeout.
settings.register_profile("by timeout", deadline=None)
settings.load_profile("by timeout")

# What the developer's shell says to coordsvc is not meant for the nodes and commands of tests: it
# may name a cluster that is in use, and a node does not start beside a variable it does not know.
for variable in [name for name in os.environ if name.startswith("COORDSVC_")]:
    del os.environ[variable]

# A shell that starts the tests in the background has SIGINT ignored, and so would every program
# that they start: none could be interrupted.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Leave the unit tests to the end: they are short, so no core waits long for the last."""
    items.sort(key=lambda item: item.nodeid.startswith("tests/unit/"))


def pytest_collection_finish() -> None:
    """Spare the collector the thousands of tests, which stay to the end: 0.2 s each time."""
    # At its first example Hypothesis asks the collector who holds its random generator, and a
    # frozen holder is not found (seen with CI=1, from Python 3.14 on).
    find(st.booleans(), bool)
    gc.collect()
    gc.freeze()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Keep `faulthandler_timeout` from a test that is allowed longer than others.

    The stacks are read without the GIL, which can crash a process that is at work.
    """
    if item.get_closest_marker("timeout"):
        faulthandler.cancel_dump_traceback_later()


@pytest.fixture(autouse=True)
def _signals_as_before() -> Iterator[None]:
    """Take back what `coordsvc serve` sets: with that, a run that is ended would exit with 0."""
    before = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGINT)}
    yield
    for number, handler in before.items():
        if signal.getsignal(number) is not handler:
            signal.signal(number, handler)
