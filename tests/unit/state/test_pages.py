"""One sorted list serves many cursors, and shows each the children of its own revision."""

import random

import pytest

from coordsvc.base import limits
from coordsvc.base.vocabulary import codes, ops
from coordsvc.state import pages as module
from coordsvc.state import queries
from coordsvc.state.machine import StateMachine
from coordsvc.state.pages import Listing, Pages
from coordsvc.state.znode import Znode


class Parent:
    """A node with children, and the pages of one server."""

    def __init__(self, cell, count, path="/p"):
        self.cell, self.path, self.session, self.pages = cell, path, cell.open(), Pages()
        for number in range(count):
            self.add(f"{number:03}")

    def add(self, name):
        self.cell.create(self.session, f"{self.path.rstrip('/')}/{name}", parents=True)

    def page(self, limit=0, cursor=0):
        shape = {"limit": limit, "after": None, "cursor": cursor, "with_data": False}
        code, value = queries.children(self.cell.machine, self.pages, self.path, **shape)
        return value if code == codes.OK else code

    def begin(self):
        return self.page(1)[1]

    def listing(self):
        return self.pages.find(self.path, self.begin())


def change_something(parent, chance):
    cell, session, path = parent.cell, parent.session, f"/p/{chance.randrange(35, 60):03}"
    make = [ops.CREATE, path, b"", ops.PERSISTENT, False, False, 0, []]
    remove = [ops.DELETE, path, -1, True, []]
    match chance.randrange(6):
        case 0:
            cell.put(session, path)
        case 1:
            cell.delete(session, path, recursive=chance.random() < 0.5)
        case 2:
            cell.create(session, chance.choice([f"{path}/below", f"/pp{path}"]), parents=True)
        case 3:
            cell.create(owner := cell.open(), path, kind=ops.EPHEMERAL)
            cell.expire(owner)
        case _:
            cell.txn(session, [], chance.choices([make, remove], k=chance.randint(1, 3)))


@pytest.mark.parametrize("seed", range(12))
def test_each_cursor_shows_the_children_of_its_revision(cell, monkeypatch, seed):
    monkeypatch.setattr(module, "INSERTS_MAX", 1)
    monkeypatch.setattr(module, "STEP", 3)
    monkeypatch.setattr(limits, "HISTORY_EVENTS_MAX", 6 if seed % 2 else 1_000)
    chance, parent, shown = random.Random(seed), Parent(cell, 45), {}
    for _ in range(150):
        for _ in range(chance.randrange(8)):
            change_something(parent, chance)
        shown[parent.begin()] = sorted(each[3:] for each in cell.machine.tree.nodes["/p"].children)
    assert len(shown) > limits.CURSORS_MAX
    assert {cursor: parent.page(cursor=cursor)[0] for cursor in shown} == shown


def test_a_page_after_a_change_costs_the_event_its_place_and_a_step(cell):
    parent = Parent(cell, 10 * module.INSERTS_MAX)
    parent.begin()
    for name in "abc":
        before = parent.pages.effort
        parent.add(name)
        parent.begin()
        assert parent.pages.effort - before == 1 + 10 + module.STEP + queries.LOOKS_PER_ITEM


def test_the_few_that_are_left_are_not_sought_among_the_many_that_have_gone(cell):
    parent = Parent(cell, 50)
    parent.begin()
    for number in range(48):
        cell.delete(parent.session, f"/p/{number:03}")
    assert parent.listing().weight == 2


def test_after_many_changes_another_list_is_sorted(cell, monkeypatch):
    monkeypatch.setattr(limits, "CURSOR_CHANGES_MAX", 3)
    parent = Parent(cell, 20)
    first = parent.listing()
    for name in "abcd":
        parent.add(name)
        assert (parent.listing() is first) == (name != "d")
    assert first.weight == 23 + 3 * module.NAMES_PER_CHANGE


def test_cursors_before_and_behind_what_is_known_are_lost(cell):
    parent = Parent(cell, 5)
    cursor = parent.begin()
    for name in "ab":
        parent.add(name)
    assert [parent.page(cursor=cursor + step) for step in (-1, 1)] == [codes.CURSOR_LOST] * 2


def test_a_cursor_is_of_one_node(cell):
    parent = Parent(cell, 5)
    assert parent.pages.find("/q", parent.begin()) is None


def test_a_list_that_grows_is_weighed_again(cell, monkeypatch):
    monkeypatch.setattr(limits, "CURSOR_NAMES_MAX", 5)
    parent, other = Parent(cell, 5), Parent(cell, 50, "/q")
    other.pages = parent.pages
    cursor = other.begin()
    parent.begin()
    assert other.pages.find("/q", cursor)
    parent.add("a")
    parent.page()
    assert other.pages.find("/q", cursor) is None


def test_children_under_other_rules_never_join_a_list(cell):
    parent = Parent(cell, 5)
    first = parent.listing()
    cell.machine.tree.nodes["/p"].aversion += 1
    assert parent.listing() is not first


def test_a_rebuilt_state_is_sorted_anew(cell):
    parent = Parent(cell, 5)
    first = parent.listing()
    cell.machine = StateMachine.restore(cell.image())
    assert parent.listing() is not first


def test_what_was_listed_of_a_state_that_was_rebuilt_is_shown_no_more(cell):
    parent = Parent(cell, 5)
    cursor = parent.begin()
    parent.add("later")
    cell.machine = StateMachine.restore(cell.image())
    assert parent.page(cursor=cursor) == codes.CURSOR_LOST, "it may have been wrong"


@pytest.mark.parametrize("bound", [1, 20])
def test_what_is_planted_stays_in_sight_beside_an_older_cursor(cell, monkeypatch, bound):
    monkeypatch.setattr(limits, "CURSOR_CHANGES_MAX", bound)
    parent = Parent(cell, 20, "/")
    older = parent.begin()
    parent.add("a")
    parent.begin()
    cell.internal(ops.OPEN_ZOOKEEPER, b"secret", 10_000, "zookeeper", "10.0.0.1:5")
    cursor = parent.begin()
    parent.add("b")
    assert len(parent.page(cursor=older)[0]) == 20
    assert parent.page(cursor=cursor)[0][20:] == ["a", "zookeeper"]


def test_lists_are_bounded_in_number_and_names(monkeypatch):
    def keep(cursor, count):
        node = Znode(b"", cursor, 0)
        node.children = {f"/p/{number}": None for number in range(count)}
        pages.keep(Listing("/p", node, cursor))

    pages = Pages()
    monkeypatch.setattr(limits, "CURSORS_MAX", 2)
    for n in (1, 2):
        keep(n, 1)
    pages.find("/p", 1)
    keep(3, 1)
    assert pages.find("/p", 2) is None
    assert pages.find("/p", 1)
    monkeypatch.setattr(limits, "CURSOR_NAMES_MAX", 2)
    keep(4, 3)
    assert pages.find("/p", 1)
    assert pages.find("/p", 4)
    keep(5, 3)
    assert pages.find("/p", 4) is None
    assert pages.find("/p", 5)


def test_a_list_that_has_made_room_is_gone(cell, monkeypatch):
    monkeypatch.setattr(limits, "CURSORS_MAX", 1)
    parent, other = Parent(cell, 5), Parent(cell, 5, "/q")
    other.pages = parent.pages
    first = parent.listing()
    other.begin()
    assert parent.listing() is not first


def test_the_head_of_a_queue_is_not_sought_among_those_that_were_taken(cell, monkeypatch):
    monkeypatch.setattr(module, "STEP", 2)
    parent, efforts = Parent(cell, 100), set()
    cursor = parent.begin()
    for number in range(40):
        before = parent.pages.effort
        cell.delete(parent.session, f"/p/{number:03}")
        assert parent.page(1)[0] == [f"{number + 1:03}"]
        efforts.add(parent.pages.effort - before)
    assert len(efforts) == 1
    assert parent.page(1, cursor)[0] == ["000"]
    for urgent in ("020", "0"):
        parent.add(urgent)
        assert parent.page(1)[0] == [urgent]
