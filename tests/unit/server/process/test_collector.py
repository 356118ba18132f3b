import asyncio
import gc
import time
import weakref

import pytest

from coordsvc.base.ports import SilentLogger
from coordsvc.server import main
from coordsvc.server.process import collector
from tests.unit.server.test_main import settings_in


@pytest.fixture(autouse=True)
def _only_when_called():
    """As where as many objects go as come: the collector never begins by itself."""
    thresholds = gc.get_threshold()
    gc.collect(collector.NEW)
    gc.disable()
    yield
    gc.enable()
    gc.set_threshold(*thresholds)


class Thing:
    """A node, a watch, a connection: the collector need not know."""


def new_things():
    return sum(type(each) is Thing for each in gc.get_objects(0))


def test_what_replaces_other_things_does_not_pile_up_however_slowly_it_comes():
    worked_s, things, seen = 0.0, {}, []
    watch = collector.Collector(lambda: worked_s)
    for number in range(30):
        things[number % 10] = Thing()
        worked_s += 0.4 * collector.WORK_S
        seen.append((watch.look(), new_things()))
    assert seen == [(collector.LOOK_S, 1), (collector.LOOK_S, 2), (collector.BUSY_LOOK_S, 0)] * 10


def test_what_has_survived_is_not_looked_at_again_however_much_is_made():
    worked_s, made = 0.0, []
    watch = collector.Collector(lambda: worked_s)
    gc.set_threshold(*collector.THRESHOLDS)
    gc.enable()
    old = Thing()
    old.itself, seen = old, weakref.ref(old)
    for _ in range(300):
        worked_s += 2 * collector.WORK_S
        watch.look()
        old = None  # a cycle: whoever looks at it frees it
        made.append([[] for _ in range(6_000)])
        del made[:-10]
    assert seen() is not None


async def test_what_another_thread_makes_counts_as_work():
    def load():
        things, until_s = [Thing()], time.thread_time() + 20 * collector.WORK_S
        while time.thread_time() < until_s:
            pass
        return things

    await asyncio.to_thread(int)
    watch = collector.Collector()
    loaded = await asyncio.to_thread(load)
    assert new_things() == len(loaded)
    watch.look()
    assert new_things() == 0


async def test_a_server_collects_and_counts_as_long_as_it_runs(tmp_path, monkeypatch):
    monkeypatch.setattr(collector, "WORK_S", 0.0)
    monkeypatch.setattr(collector, "BUSY_LOOK_S", 0.001)
    gc.set_threshold(123)
    server = main.Server(settings_in(tmp_path / "data"), SilentLogger())
    await server.start()
    try:
        assert gc.get_threshold()[:2] == collector.THRESHOLDS[:2]
        async with asyncio.timeout(5):
            while server.collector.pauses.histogram.count < 3:
                await asyncio.sleep(0.001)
    finally:
        await server.stop()
    assert server.collector.pauses not in gc.callbacks
    assert gc.get_threshold()[0] == 123
    before = gc.get_stats()
    await asyncio.sleep(0.02)
    assert gc.get_stats() == before


def test_pauses_are_counted_and_the_longest_is_kept():
    pauses = collector.Pauses(iter([1.0, 4.0, 10.0, 11.0]).__next__)
    for phase in ("start", "stop") * 2:
        pauses(phase, {})
    assert (pauses.histogram.count, pauses.histogram.total_s, pauses.longest_s) == (2, 4.0, 3.0)
