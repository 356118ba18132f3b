"""Pools that have their threads before they need them."""

import threading
from unittest.mock import patch

import pytest

from coordsvc.base.errors import NotNow
from coordsvc.server.process.threads import start_unawaited, started_pool


def test_all_work_at_once_when_the_system_gives_no_more():
    together = threading.Barrier(3)
    with started_pool("x", 3) as pool, patch("threading.Thread.start", side_effect=RuntimeError):
        assert sorted(pool.map(together.wait, [10] * 3)) == [0, 1, 2]


def test_who_gets_only_some_is_told_what_to_do_and_keeps_none(monkeypatch):
    start, started = threading.Thread.start, []

    def start_one(thread):
        if started:
            raise RuntimeError("can't start new thread")
        started.append(thread)
        start(thread)

    monkeypatch.setattr(threading.Thread, "start", start_one)
    with pytest.raises(NotNow) as caught:
        started_pool("x", 3)
    started[0].join(10)
    assert not started[0].is_alive()
    assert "raise the limit on processes" in str(caught.value)


def test_and_so_for_a_thread_that_nobody_awaits():
    with patch("threading.Thread.start", side_effect=RuntimeError), pytest.raises(NotNow):
        start_unawaited("x", print)
