"""Long answers are written out in portions, and show the state as it was when they were asked."""

from __future__ import annotations

import asyncio
import json
from unittest import mock

import pytest
from hypothesis import given
from hypothesis import strategies as st

from coordsvc.base.vocabulary import ops
from coordsvc.server.admin import portions
from coordsvc.server.admin.portions import REVISION, Portions

NAMES = st.text(max_size=3)
OBJECTS = st.recursive(
    st.dictionaries(NAMES, st.none() | st.integers() | st.text(), max_size=3),
    lambda inner: st.dictionaries(NAMES, st.integers() | st.lists(inner, max_size=5), max_size=3),
)


def lazily(view):
    return {
        name: iter([lazily(each) for each in value]) if isinstance(value, list) else value
        for name, value in view.items()
    }


@given(OBJECTS)
def test_iterators_are_written_as_lists_are(view):
    with mock.patch.object(portions, "TOGETHER", 2):
        assert "".join(portions._pieces_of(lazily(view))) == json.dumps(view)


@pytest.mark.parametrize(("turn_s", "most"), [(-1, portions.TOGETHER), (60, 100)])
async def test_others_have_their_turn_when_the_time_is_used(monkeypatch, turn_s, most):
    monkeypatch.setattr(portions, "TURN_S", turn_s)
    made, in_turns = [], []
    view = {"all": (made.append(n) for n in range(100))}
    answering = asyncio.create_task(Portions().answer(mock.Mock(), view))
    while not answering.done():
        await asyncio.sleep(0)
        in_turns.append(len(made))
        made.clear()
    assert (max(in_turns), sum(in_turns)) == (most, 100)
    assert REVISION not in answering.result().headers


async def test_long_answers_are_made_one_after_the_other_and_short_ones_between(monkeypatch):
    made = []
    monkeypatch.setattr(portions, "perf_counter", lambda: len(made) * portions.TURN_S / 20)

    async def ask(name, count, item):
        items = (made.append(name) or item for _ in range(count))
        await shared.answer(mock.Mock(), {"all": items})
        return name

    shared, long = Portions(), "x" * (portions.SHORT_BYTES_MAX // portions.TOGETHER)
    asked = (("a", 200, long), ("b", 200, long), ("c", 5, ""), ("of three portions", 90, ""))
    asking = [asyncio.create_task(ask(*each)) for each in asked]
    answered = [await each for each in asyncio.as_completed(asking)]
    assert answered == ["c", "of three portions", "a", "b"]
    assert made[-(200 - portions.TOGETHER) :] == ["b"] * (200 - portions.TOGETHER)


async def test_no_more_is_made_for_who_has_hung_up(node, monkeypatch):
    monkeypatch.setattr(portions, "SHORT_BYTES_MAX", -1)
    pieces_of, begun, is_over = portions._pieces_of, asyncio.Event(), False

    def endless(_value):
        begun.set()
        while not is_over:
            yield ""

    monkeypatch.setattr(portions, "TURN_S", -1)
    monkeypatch.setattr(portions, "_pieces_of", endless)
    asking = asyncio.ensure_future(node.http.get("/v1/tree"))
    try:
        async with asyncio.timeout(5):
            await begun.wait()
            asking.cancel()
            monkeypatch.setattr(portions, "_pieces_of", pieces_of)
            assert (await node.get("/v1/tree"))[0] == 200
    finally:
        is_over = True


@pytest.mark.parametrize(
    "place", ["tree?depth=2&data", "locks", "locks/p/l", "sessions", "changes"]
)
async def test_what_changes_meanwhile_is_not_in_a_page(node, monkeypatch, place):
    one, two = await node.open_session(), await node.open_session()
    await node.create("/p/a", b"old")
    for session in (one, two):
        await node.acquire("/p/l", session)
    monkeypatch.setattr("coordsvc.server.admin.sessions._remaining", lambda *_: None)
    before, revision = (await node.get(f"/v1/{place}"))[1], node.machine.revision
    pieces_of, begun, changed = portions._pieces_of, asyncio.Event(), asyncio.Event()

    def once_changed(value):
        begun.set()
        while not changed.is_set():
            yield ""
        yield from pieces_of(value)

    monkeypatch.setattr(portions, "_pieces_of", once_changed)
    asking = asyncio.ensure_future(node.http.get(f"/v1/{place}"))
    try:
        await asyncio.wait_for(begun.wait(), 5)
        await node.do(ops.SET, "/p/a", b"new", -1, [], session=two)
        await node.create("/p/b", b"", ops.EPHEMERAL, two)
        await node.do(ops.END_SESSION, one, "")
    finally:
        changed.set()
    response = await asking
    assert (await response.json(), int(response.headers[REVISION])) == (before, revision)
    assert (await node.get(f"/v1/{place}"))[1] != before
