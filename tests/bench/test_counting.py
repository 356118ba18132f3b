"""The counts on which the guards of speed rest: a bound is met by counting nothing, too."""

import pytest

from coordsvc.base.paths import fault_of
from coordsvc_client.clock import clock_ms
from coordsvc_client.model import ms_of
from tests.bench.counting import Calls, Instructions


@pytest.mark.parametrize("counter", [Calls, Instructions])
@pytest.mark.parametrize("work", [lambda: fault_of("/a"), clock_ms], ids=["service", "client"])
def test_what_is_ours_is_counted(counter, work):
    with counter() as counted:
        work()
    assert counted.count > 0


@pytest.mark.parametrize("counter", [Calls, Instructions])
def test_nothing_else_is_counted_in_a_clone_that_has_the_name_of_the_project(counter):
    other = compile("1 + 1", "/src/coordsvc/tests/bench/flows.py", "eval")
    with counter() as counted:
        eval(other)
    assert counted.count == 0


def test_what_is_called_often_outside_the_compiled_rooms_is_named():
    with Calls() as calls:
        for _ in range(3):
            clock_ms()
            ms_of(1)
    assert calls.interpreted(at_least=3) == {"ms_of"}
    assert not calls.interpreted(at_least=4)
