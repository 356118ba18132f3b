"""A session with very many ephemeral nodes ends little by little, and in effect as any other."""

import pytest

from coordsvc.base import limits
from coordsvc.base.vocabulary import codes, ops
from coordsvc.state.machine import StateMachine


@pytest.fixture(autouse=True)
def _few(monkeypatch):
    monkeypatch.setattr(limits, "EPHEMERALS_AT_ONCE_MAX", 3)
    monkeypatch.setattr(limits, "DUE_PER_TICK_MAX", 2)


@pytest.fixture
def owner(cell):
    """Return a session with five ephemerals and a lock."""
    session = cell.open()
    cell.create(session, "/lock")
    cell.acquire(session, "/lock", delay=5_000)
    for name in "cebda":
        cell.create(session, f"/{name}", kind=ops.EPHEMERAL)
    return session


def ephemerals(cell):
    return "".join(sorted(path[1:] for path, node in cell.machine.tree.nodes.items() if node.owner))


def deleted(applied):
    assert all(event.kind == ops.DELETED for event in applied.events)
    return "".join(event.path[1:] for event in applied.events)


def test_as_many_as_go_at_once_do(cell, owner):
    cell.delete(owner, "/a")
    cell.delete(owner, "/b")
    applied = cell.close(owner)
    assert (applied.session, applied.code, applied.ended) == (owner, codes.OK, (owner,))
    assert deleted(applied) == "cde"


def test_of_more_the_latest_go_first_and_ticks_are_due_until_the_session_has_ended(cell, owner):
    assert cell.expire(owner).value is True
    assert ephemerals(cell) == "abcde"
    gone = []
    while cell.machine.sessions.by_id:
        assert cell.machine.next_due_ms() == cell.machine.time_ms
        gone.append(deleted(cell.tick()))
    assert gone == ["ad", "be", "c"]
    assert not cell.machine.sessions.ending
    assert cell.expire(owner).value is False


def test_who_closes_is_answered_when_all_is_gone(cell, owner):
    began = cell.close(owner)
    assert (began.session, began.serial, began.ended) == (0, 0, ())
    again = cell.do(owner, ops.CLOSE, serial=cell.serials[owner])
    assert (again.session, again.serial) == (0, 0), "a copy is not answered before either"
    assert cell.tick().session == cell.tick().session == 0
    last = cell.tick()
    assert (last.session, last.serial, last.code) == (owner, cell.serials[owner], codes.OK)
    assert last.ended == (owner,)
    assert not ephemerals(cell)


@pytest.mark.parametrize("op", [ops.EXPIRE_SESSION, ops.END_SESSION])
def test_whose_session_was_ended_is_told_at_once(cell, owner, op):
    note = ("why",) if op == ops.END_SESSION else ()
    applied = cell.internal(op, owner, *note)
    assert (applied.value, applied.ended) == (True, (owner,))


def test_nothing_is_done_for_a_session_that_is_ending(cell, owner):
    cell.expire(owner)
    for applied in (
        cell.create(owner, "/new"),
        cell.set(owner, "/a", b"x"),
        cell.acquire(owner, "/a"),
        cell.do(owner, ops.TXN, [], [[ops.SET, "/a", b"x", -1, []]], []),
    ):
        assert (applied.session, applied.code) == (0, codes.SESSION_EXPIRED)
        assert not applied.events
    wanted = [owner, b"secret", 5_000, "10.0.0.1:6", 0]
    assert cell.internal(ops.ATTACH_SESSION, *wanted).code == codes.SESSION_EXPIRED


@pytest.mark.parametrize("clean", [True, False])
def test_its_locks_are_given_up_with_the_last_of_its_nodes(cell, owner, clean):
    other = cell.open()
    assert cell.acquire(other, "/lock").value[0] == ops.WAITING
    (cell.close if clean else cell.expire)(owner)
    while cell.machine.sessions.ending:
        assert next(iter(cell.machine.locks.by_path["/lock"].holders.values())).session == owner
        last = cell.tick()
    assert [change.session for change in last.lock_changes] == [other] * clean
    cell.begin_delays()
    granted = cell.tick(5_000)
    assert [change.session for change in granted.lock_changes] == [other] * (not clean)


def test_who_has_closed_and_gone_has_closed_although_the_session_lapses_too(cell, owner):
    other = cell.open()
    cell.acquire(other, "/lock")
    cell.close(owner)
    assert cell.expire(owner).value is True
    cell.tick()
    applied = cell.expire(owner)
    assert deleted(applied) == "bce"
    assert [change.session for change in applied.lock_changes] == [other], "without a delay"


def test_it_leaves_the_queues_of_locks_at_once(cell, owner):
    """Else it could be granted a lock that nobody would know of, and close it for its delay."""
    holder, reader = cell.open(), cell.open()
    cell.create(holder, "/m")
    cell.acquire(holder, "/m", shared=True)
    cell.acquire(owner, "/m", delay=60_000)
    cell.acquire(reader, "/m", shared=True)
    applied = cell.expire(owner)
    assert [(change.session, change.state) for change in applied.lock_changes] == [
        (reader, ops.HELD)
    ]
    assert list(cell.machine.sessions.by_id[owner].claims.values()) == ["/lock"]


def test_a_lock_on_one_of_its_nodes_goes_with_the_node(cell, owner):
    other = cell.open()
    cell.acquire(other, "/a")
    cell.acquire(owner, "/d")
    cell.expire(owner)
    lost = {(change.session, change.path, change.state) for change in cell.tick().lock_changes}
    assert lost == {(other, "/a", ops.GONE), (owner, "/d", ops.GONE)}


@pytest.mark.parametrize("clean", [True, False])
def test_who_has_closed_leaves_no_delay_on_its_own_nodes_either(cell, owner, clean):
    cell.acquire(owner, "/d", delay=60_000)
    (cell.close if clean else cell.expire)(owner)
    while cell.machine.sessions.ending:
        cell.tick()
    assert cell.machine.locks.is_closed("/d", cell.machine.time_ms) is not clean


def test_what_others_did_to_its_nodes_meanwhile_holds(cell, owner):
    other = cell.open()
    cell.expire(owner)
    cell.delete(other, "/e")
    cell.create(other, "/e", b"another")
    while cell.machine.sessions.ending:
        cell.tick()
    assert cell.machine.tree.nodes["/e"].data == b"another"
    assert not ephemerals(cell)


def test_nodes_of_one_entry_go_together(cell):
    session = cell.open()
    cell.create(session, "/old", kind=ops.EPHEMERAL)
    made = [[ops.CREATE, f"/{n}", b"", ops.EPHEMERAL, False, False, 0, []] for n in "cadb"]
    cell.txn(session, [], made)
    cell.expire(session)
    assert deleted(cell.tick()) == "abcd"


def test_one_with_zookeepers_nodes_below_it_stays(cell):
    session = cell.open()
    for path in ("/a", "/b", "/c", "/zookeeper"):
        cell.create(session, path, kind=ops.EPHEMERAL)
    cell.internal(ops.OPEN_ZOOKEEPER, b"secret", 5_000, "zookeeper", "10.0.0.1:6")
    cell.expire(session)
    while session in cell.machine.sessions.by_id:
        cell.tick()
    assert cell.machine.tree.nodes["/zookeeper"].owner == 0
    assert not ephemerals(cell)


def test_one_session_after_the_other(cell, owner):
    other = cell.open()
    for name in "vwxyz":
        cell.create(other, f"/{name}", kind=ops.EPHEMERAL)
    cell.expire(other)
    cell.expire(owner)
    gone = []
    while cell.machine.sessions.by_id:
        gone.append(deleted(cell.tick()))
    assert gone == ["ad", "be", "c", "yz", "wx", "v"]


def test_a_restored_state_knows_which_nodes_are_the_latest(cell):
    session = cell.open()
    cell.create(session, "/box")
    made = ["/x", "/box/b", "/y", "/box/a", "/z"]
    for path in made:
        cell.create(session, path, kind=ops.EPHEMERAL)
    restored = StateMachine.restore(cell.image())
    assert list(restored.sessions.by_id[session].latest()) == made[::-1]


@pytest.mark.parametrize("ticks", [0, 1, 2])
@pytest.mark.parametrize("clean", [True, False])
def test_a_restored_state_goes_on_alike(cell, make_cell, canonical, owner, ticks, clean):
    (cell.close if clean else cell.expire)(owner)
    for _ in range(ticks):
        cell.tick()
    twin = make_cell(StateMachine.restore(cell.image()))
    twin.now, twin.serials = cell.now, cell.serials
    assert canonical(twin.machine) == canonical(cell.machine)
    while cell.machine.sessions.ending:
        ours, its = cell.tick(), twin.tick()
        assert ours == its
        assert cell.machine.digest == twin.machine.digest
    assert not twin.machine.sessions.by_id


def test_a_snapshot_shows_it_as_it_was_when_the_snapshot_began(cell, canonical, owner):
    before = canonical(cell.machine)
    capture = cell.machine.capture()
    cell.expire(owner)
    while cell.machine.sessions.ending:
        cell.tick()
    image = list(iter(capture.next_chunk, None))
    assert canonical(StateMachine.restore(image)) == before


def test_before_version_7_all_went_at_once(make_cell):
    cell = make_cell(StateMachine())
    cell.internal(ops.RAISE_VERSION, 6)
    session = cell.open()
    for name in "abcde":
        cell.create(session, f"/{name}", kind=ops.EPHEMERAL)
    assert deleted(cell.expire(session)) == "abcde"
    assert not cell.machine.sessions.by_id
