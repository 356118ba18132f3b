import asyncio
import contextlib
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext

import pytest

from coordsvc_client import LockLost, LockNotAcquired, OutcomeUnknown, session, sync
from coordsvc_client.wire import codes, ops
from tests.unit.fakeserver import SESSION, STAT

DELETE_ME = [ops.DELETE, "/g/me", -1, False, []]
TAKEN_BACK = (codes.OK, [True, [[codes.OK, 1]]])


def test_a_lock_is_held_and_its_loss_is_told_but_does_not_stop_the_body(server):
    server.answers[ops.ACQUIRE] = (codes.OK, [ops.HELD, 9, 9, 0])
    server.answers[ops.RELEASE] = (codes.OK, True)
    server.answers[ops.LOCK_GET] = (codes.OK, ["/l", [], [], 0])
    lost = []
    with sync.connect(server.endpoint) as c:
        with c.lock("/l", wait=5, on_lost=lambda: lost.append(1)) as held:
            held.check()
            assert (held.token, held.path) == (9, "/l")
            assert repr(held) == "<Held /l token=9>"
        assert len(server.asked(ops.RELEASE)) == 1
        with pytest.raises(LockLost), c.lock("/l", on_lost=lambda: lost.append(2)) as held:
            server.push([ops.LOCK_EVENT, "/l", 9, ops.GONE, 0, 10])
            while not lost:
                c.lock_info("/l")
            with pytest.raises(LockLost):
                held.check()
    assert lost == [2]


def test_a_leader_takes_its_announcement_back_before_the_lock(server):
    server.answers |= {
        ops.ACQUIRE: (codes.OK, [ops.HELD, 9, 9, 0]),
        ops.CREATE: (codes.OK, ["/e/leader", STAT]),
        ops.DELETE: (codes.OK, 1),
        ops.RELEASE: (codes.OK, True),
    }
    with sync.connect(server.endpoint) as c:
        election = c.election("/e", value="me")
        with election.campaign(wait=5) as term:
            assert term.token == 9
            assert server.asked(ops.CREATE)[0][:2] == ["/e/leader", b"me"]
            assert server.asked(ops.DELETE) == []
        asked = [request[0] for request in server.requests]
        assert asked[-3:] == [ops.DELETE, ops.TXN, ops.RELEASE]


def test_an_interruption_just_when_the_lock_was_had_gives_it_back(server):
    server.answers[ops.ACQUIRE] = (codes.OK, [ops.HELD, 11, 12, 0])
    server.answers |= {ops.RELEASE: (codes.OK, True), ops.STAT: (codes.NO_NODE, None)}
    with sync.connect(server.endpoint) as c:
        call = c._thread.call

        def interrupted(coroutine):
            call(coroutine)
            raise KeyboardInterrupt

        c._thread.call = interrupted
        with pytest.raises(KeyboardInterrupt), c.lock("/l"):
            pytest.fail("it was interrupted before")
        c._thread.call = call
        assert c.exists("/") is None
        assert server.asked(ops.RELEASE) == [["/l", 11]]


def test_so_does_one_just_before_it_is_given_back(server):
    server.answers[ops.ACQUIRE] = (codes.OK, [ops.HELD, 11, 12, 0])
    server.answers |= {ops.RELEASE: (codes.OK, True), ops.STAT: (codes.NO_NODE, None)}

    def interrupted():
        raise KeyboardInterrupt

    with sync.connect(server.endpoint) as c:
        with pytest.raises(KeyboardInterrupt), c.lock("/l") as held:
            held.release = interrupted
        assert c.exists("/") is None
        assert server.asked(ops.RELEASE) == [["/l", 11]]


def test_a_thread_that_does_not_get_a_lock_leaves_it_to_the_one_that_has_it(server):
    answers = iter([(codes.OK, [ops.HELD, 9, 9, 0]), (codes.LOCKED, None)])
    server.answers[ops.ACQUIRE] = lambda _: next(answers)
    server.answers |= {ops.RELEASE: (codes.OK, True), ops.STAT: (codes.NO_NODE, None)}
    with sync.connect(server.endpoint) as c, ThreadPoolExecutor(1) as pool:
        lock = c.lock("/l", wait=0)
        with lock as held:
            with pytest.raises(LockNotAcquired):
                pool.submit(lock.__enter__).result(timeout=10)
            assert c.exists("/") is None
            assert server.asked(ops.RELEASE) == []
            held.check()


def test_each_thread_gives_back_what_it_had_itself(server):
    answers = iter([(codes.OK, [ops.HELD, 9, 9, 0]), (codes.OK, [ops.HELD, 10, 10, 0])])
    server.answers[ops.ACQUIRE] = lambda _: next(answers)
    server.answers[ops.RELEASE] = (codes.OK, True)
    with sync.connect(server.endpoint) as c, ThreadPoolExecutor(1) as pool:
        lock = c.lock("/l", shared=True)
        lock.__enter__()
        second = pool.submit(lock.__enter__).result(timeout=10)
        lock.__exit__(None, None, None)
        second.check()
        assert server.asked(ops.RELEASE) == [["/l", 9]]
        lock.__exit__(None, None, None)  # in another thread than it was entered in
        assert server.asked(ops.RELEASE) == [["/l", 9], ["/l", 10]]


@pytest.mark.parametrize("error", [ValueError("mine"), None])
def test_a_body_whose_client_was_closed_ends_in_the_loss_or_in_its_own_error(server, error):
    server.answers[ops.ACQUIRE] = (codes.OK, [ops.HELD, 9, 9, 0])
    with sync.connect(server.endpoint) as c:
        with pytest.raises(LockLost if error is None else ValueError), c.lock("/l"):
            c.close()
            if error is not None:
                raise error


def test_a_body_may_give_the_lock_back_before_it_ends(server):
    server.answers[ops.ACQUIRE] = (codes.OK, [ops.HELD, 9, 9, 0])
    server.answers[ops.RELEASE] = (codes.OK, True)
    with sync.connect(server.endpoint) as c:
        with c.lock("/l") as held:
            held.release()
            assert held.released
        assert server.asked(ops.RELEASE) == [["/l", 9]]


@pytest.mark.parametrize("error", [ValueError("mine"), None])
def test_a_member_whose_client_was_closed_leaves_without_a_word(server, error):
    server.answers[ops.CREATE] = (codes.OK, ["/web/a", STAT])
    with sync.connect(server.endpoint) as c:
        with pytest.raises(ValueError) if error else nullcontext(), c.join("/web", name="a"):
            c.close()
            if error is not None:
                raise error


def test_a_lost_lock_is_given_back_when_its_body_has_ended(server):
    """No thread can be stopped: if the session lives, others are kept out until it leaves."""
    server.answers[ops.ACQUIRE] = (codes.OK, [ops.HELD, 11, 12, 0])
    server.answers[ops.PUT] = (codes.OK, [True, STAT])
    with sync.connect(server.endpoint) as c:
        link, lost = c.aio.link, threading.Event()
        now = link.clock
        with pytest.raises(LockLost), c.lock("/l", on_lost=lost.set):
            link.clock = lambda: now() + 9_500
            assert lost.wait(10)
            c.put("/behind", b"")
            assert server.asked(ops.RELEASE) == []
        c.put("/behind", b"")
        assert server.asked(ops.RELEASE) == [["/l", 11]]


def test_an_interruption_just_when_a_member_has_joined_takes_it_back(server):
    server.answers[ops.CREATE] = (codes.OK, ["/g/me", [*STAT[:8], SESSION, *STAT[9:]]])
    server.answers |= {ops.TXN: TAKEN_BACK, ops.STAT: (codes.NO_NODE, None)}
    with sync.connect(server.endpoint) as c:
        call = c._thread.call

        def interrupted(coroutine):
            call(coroutine)
            raise KeyboardInterrupt

        c._thread.call = interrupted
        with pytest.raises(KeyboardInterrupt), c.join("/g", name="me"):
            pytest.fail("it was interrupted before")
        c._thread.call = call
        assert c.exists("/") is None
        assert [then for _, then, _ in server.asked(ops.TXN)] == [[DELETE_ME]]


def test_so_does_one_just_before_it_leaves(server, monkeypatch):
    server.answers[ops.CREATE] = (codes.OK, ["/g/me", [*STAT[:8], SESSION, *STAT[9:]]])
    server.answers |= {ops.TXN: TAKEN_BACK, ops.STAT: (codes.NO_NODE, None)}

    def interrupted(coroutine):
        coroutine.close()
        raise KeyboardInterrupt

    with sync.connect(server.endpoint) as c:
        with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt), c.join("/g"):
            patch.setattr(c._thread, "finish", interrupted)
        assert c.exists("/") is None
        assert [then for _, then, _ in server.asked(ops.TXN)] == [[DELETE_ME]]


def test_a_member_that_was_interrupted_may_try_again_before_that_has_had_its_effect(server):
    server.answers[ops.CREATE] = (codes.OK, ["/g/me", [*STAT[:8], SESSION, *STAT[9:]]])
    server.answers[ops.TXN] = TAKEN_BACK

    async def twice(joined):
        first = asyncio.ensure_future(joined._enter())
        await asyncio.sleep(0)
        first.cancel()
        async with contextlib.AsyncExitStack() as leaving:
            leaving.push_async_exit(await joined._enter())
            return joined.name

    with sync.connect(server.endpoint) as c:
        assert c._thread.call(twice(c.join("/g"))) == "me"


def test_closing_waits_for_the_body_in_another_thread(server, monkeypatch):
    monkeypatch.setattr(session, "CLOSE_MS", 1_000_000)
    server.answers[ops.ACQUIRE] = (codes.OK, [ops.HELD, 9, 9, 0])
    inside, lost = threading.Event(), threading.Event()

    def work():
        with pytest.raises(LockLost), c.lock("/l", on_lost=lost.set):
            inside.set()
            assert lost.wait(10)
            time.sleep(0.1)  # the step that it had begun
            assert server.asked(ops.CLOSE) == []

    with ThreadPoolExecutor(2) as pool, sync.connect(server.endpoint) as c:
        working = pool.submit(work)
        assert inside.wait(10)
        pool.submit(c.close)
        assert lost.wait(10)
        c.close()
        assert server.asked(ops.CLOSE) == [[]], "who closes second waits as well"
        working.result(timeout=10)


def test_but_not_for_that_of_the_thread_that_closes(server, monkeypatch):
    server.answers[ops.ACQUIRE] = (codes.OK, [ops.HELD, 9, 9, 0])
    monkeypatch.setattr(session, "CLOSE_MS", 1_000_000)
    with sync.connect(server.endpoint) as c, pytest.raises(LockLost), c.lock("/l"):
        c.close()
    assert server.asked(ops.CLOSE) == [[]]


def test_a_body_that_goes_on_in_another_thread_gives_back_what_it_had_itself(server):
    answers = iter([(codes.OK, [ops.HELD, 9, 9, 0]), (codes.OK, [ops.HELD, 10, 10, 0])])
    server.answers[ops.ACQUIRE] = lambda _: next(answers)
    server.answers[ops.RELEASE] = (codes.OK, True)

    def steps():
        with lock as held:
            yield held

    with sync.connect(server.endpoint) as c, ThreadPoolExecutor(1) as pool:
        lock, first, second = c.lock("/l", shared=True), steps(), steps()
        pool.submit(next, first).result(timeout=10)
        held = next(second)
        first.close()
        held.check()
        assert server.asked(ops.RELEASE) == [["/l", 9]]
        second.close()


def test_a_body_that_has_begun_a_generator_gives_back_its_own_too(server):
    answers = iter([(codes.OK, [ops.HELD, 9, 9, 0]), (codes.OK, [ops.HELD, 10, 10, 0])])
    server.answers[ops.ACQUIRE] = lambda _: next(answers)
    server.answers[ops.RELEASE] = (codes.OK, True)

    def steps():
        with lock as held:
            yield held

    with sync.connect(server.endpoint) as c:
        lock, begun = c.lock("/l", shared=True), steps()
        with lock:
            held = next(begun)
        held.check()
        assert server.asked(ops.RELEASE) == [["/l", 9]]
        begun.close()


def test_a_write_on_its_way_is_of_unknown_outcome_also_if_closing_is_interrupted(server):
    async def interrupted(_closer):
        raise KeyError

    with ThreadPoolExecutor(1) as pool:
        c = sync.connect(server.endpoint)
        server.silent, c._close = True, interrupted
        writing = pool.submit(c.put, "/a", b"")
        while not server.asked(ops.PUT):
            time.sleep(0.001)
        with pytest.raises(KeyError):
            c.close()
        assert isinstance(writing.exception(timeout=10), OutcomeUnknown)


def test_who_enters_and_leaves_by_one_function_is_known_by_its_thread(server):
    answers = iter([(codes.OK, [ops.HELD, 9, 9, 0]), (codes.OK, [ops.HELD, 10, 10, 0])])
    server.answers[ops.ACQUIRE] = lambda _: next(answers)
    server.answers[ops.RELEASE] = (codes.OK, True)

    def switch(on):
        return lock.__enter__() if on else lock.__exit__(None, None, None)

    with sync.connect(server.endpoint) as c, ThreadPoolExecutor(1) as pool:
        lock = c.lock("/l", shared=True)
        switch(True)
        pool.submit(switch, True).result(timeout=10)
        assert [body.caller for body in lock._bodies] == [0, 0], "frames that ended name nobody"
        switch(False)
        assert server.asked(ops.RELEASE) == [["/l", 9]]
        pool.submit(switch, False).result(timeout=10)
