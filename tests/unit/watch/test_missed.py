"""What watches that come back have missed: the same as a look at every event would find."""

import sys
from itertools import count, islice, product
from unittest.mock import patch

import pytest
from hypothesis import given
from hypothesis import strategies as st

from coordsvc.base import limits
from coordsvc.base.vocabulary import ops
from coordsvc.state.events import Event
from coordsvc.state.history import History
from coordsvc.watch import missed as module
from coordsvc.watch.missed import FEW, LOOKS_BEFORE_INDEX, Missed
from coordsvc.watch.table import matches

MODES = (ops.WATCH_NODE, ops.WATCH_CHILDREN, ops.WATCH_SUBTREE)
PATHS = ("/", "/a", "/a/b", "/a/b/c", "/ab", "/d")


@pytest.fixture(autouse=True)
def _index_at_once(monkeypatch):
    monkeypatch.setattr(module, "LOOKS_BEFORE_INDEX", 0)


def history_of(changes, per_revision=3):
    history = History()
    for number, (kind, path) in enumerate(changes):
        history.append(Event(kind, path, 1 + number // per_revision, (), b""))
    return history


@given(
    st.lists(
        st.tuples(st.sampled_from((ops.CREATED, ops.CHANGED, ops.DELETED)), st.sampled_from(PATHS)),
        min_size=FEW // 2,
        max_size=FEW * 3,
    ),
    st.integers(0, FEW),
)
def test_a_watch_is_told_what_each_event_by_itself_would_say(changes, since):
    history, missed = history_of(changes), Missed()
    applied = max(since, 1 + len(changes))
    for mode in MODES:
        for path in PATHS:
            found = missed.since(since, mode, path, history=history, applied=applied)
            assert found == [each for each in history.since(since) if matches(mode, path, each)]


@given(
    steps=st.lists(
        st.tuples(st.integers(0, 40), st.integers(0, 40), st.booleans()), min_size=2, max_size=12
    ),
    chance=st.randoms(use_true_random=True),
)
@patch.object(module, "FEW", 2)
@patch.object(module, "INDEXED_MAX", 90)
@patch.object(limits, "HISTORY_EVENTS_MAX", 32)
def test_it_stays_so_while_events_come_and_go(steps, chance):
    history, missed, applied = History(), Missed(), 0
    for revisions, back, forgets in steps:
        if forgets and revisions % 4 == 0:
            history.forget(applied)
        for _ in range(revisions):
            applied += 1
            for path in chance.sample(PATHS, chance.randrange(3)):
                kind = chance.choice((ops.CREATED, ops.CHANGED, ops.DELETED))
                history.append(Event(kind, path, applied, (), b""))
        since = max(0, applied - back)
        events = history.since(since)
        for mode, path in product(chance.sample(MODES, 2), PATHS):
            due = None if events is None else [each for each in events if matches(mode, path, each)]
            assert missed.since(since, mode, path, history=history, applied=applied) == due
        assert all(index.count <= 90 for index in missed._indexes.values())


def test_what_came_after_a_revision_that_is_not_there_yet_nobody_knows():
    history, missed = history_of([(ops.CREATED, "/a")]), Missed()
    assert missed.since(1, ops.WATCH_NODE, "/a", history=history, applied=1) == []
    assert missed.since(2, ops.WATCH_NODE, "/a", history=history, applied=1) is None


def test_it_goes_with_the_history():
    changes = [(ops.CREATED, "/a")] * 2 * FEW
    history, missed = history_of(changes, per_revision=1), Missed()

    def found_at(applied):
        found = missed.since(0, ops.WATCH_NODE, "/a", history=history, applied=applied)
        return None if found is None else len(found)

    assert found_at(2 * FEW) == 2 * FEW
    history.append(Event(ops.DELETED, "/a", 2 * FEW + 1, (), None))
    assert found_at(2 * FEW + 1) == 2 * FEW + 1
    history.forget(2 * FEW + 1)
    assert found_at(2 * FEW + 1) is None


def test_a_state_that_was_rebuilt_at_the_same_revision_has_other_events():
    wrong = history_of([(ops.CREATED, "/b"), *[(ops.CREATED, "/a")] * 2 * FEW])
    right = history_of([(ops.CREATED, "/a"), *[(ops.CREATED, "/b")] * 2 * FEW])
    missed = Missed()
    for history, times in ((wrong, 1), (right, 2 * FEW), (wrong, 1)):
        found = missed.since(0, ops.WATCH_NODE, "/b", history=history, applied=2 * FEW)
        assert found is not None
        assert [event.path for event in found] == ["/b"] * times


def test_an_index_is_made_only_when_many_come_back_be_it_each_at_a_revision_of_its_own(monkeypatch):
    monkeypatch.undo()
    history, missed = history_of([(ops.CREATED, "/a")] * 1_000, per_revision=1), Missed()
    few = LOOKS_BEFORE_INDEX // (500 - module.LOOKS_PER_INDEXED)
    revisions = count(1_000)
    with patch.object(module, "_Index", wraps=module._Index) as indexed:
        for watches, indexes in ((few, 0), (few, 0), (few + 1, 1), (few, 1), (3 * few, 2)):
            for applied in islice(revisions, watches):
                found = missed.since(500, ops.WATCH_SUBTREE, "/", history=history, applied=applied)
                assert found == history.events[500:]
            assert indexed.call_count == indexes
            missed.tidy()
            missed.tidy()  # none has come for seconds


def test_an_index_goes_when_no_more_come_back_from_afar():
    history, missed = history_of([(ops.CREATED, "/a")] * 2 * FEW, per_revision=1), Missed()
    for since, is_kept in ((0, True), (0, True), (2 * FEW - 1, False), (0, True)):
        found = missed.since(since, ops.WATCH_NODE, "/a", history=history, applied=2 * FEW)
        assert found == history.events[since:]
        missed.tidy()
        assert bool(missed._indexes) is is_kept


def test_it_keeps_no_history_alive():
    history, missed = history_of([(ops.CREATED, "/a")]), Missed()
    before = sys.getrefcount(history)
    missed.since(0, ops.WATCH_NODE, "/a", history=history, applied=1)
    assert sys.getrefcount(history) == before


def test_an_index_that_was_outrun_is_not_made_anew_for_one_watch(monkeypatch):
    monkeypatch.setattr(module, "LOOKS_BEFORE_INDEX", 3 * FEW)
    monkeypatch.setattr(module, "INDEXED_MAX", FEW)
    history, missed = history_of([(ops.CREATED, "/a")] * 2 * FEW, per_revision=1), Missed()
    for applied, is_indexed in ((200, False), (201, True), (202, False)):
        missed.since(0, ops.WATCH_NODE, "/a", history=history, applied=applied)
        assert bool(missed._indexes) is is_indexed


def test_watches_that_trickle_in_between_many_writes_earn_no_index(monkeypatch):
    monkeypatch.undo()
    history, missed = history_of([(ops.CREATED, "/a")] * 1_000, per_revision=1), Missed()
    for applied in range(1_000, 60_000, 1_000):
        missed.since(0, ops.WATCH_SUBTREE, "/", history=history, applied=applied)
        assert not missed._indexes
