import random
import sys
from unittest.mock import Mock

import pytest

from coordsvc.base import limits
from coordsvc.protocols.crowd import FEW
from coordsvc.protocols.zookeeper import listings as module
from coordsvc.protocols.zookeeper.jute import Reader
from coordsvc.protocols.zookeeper.listings import KEPT_BYTES, Listings
from coordsvc.state.machine import StateMachine
from coordsvc.state.znode import Znode

MACHINE = StateMachine()
NAMES = [f"n{number}" for number in range(FEW + 1)]


def parent(path, names=NAMES):
    node = Znode(b"", 1, 0)
    node.children = dict.fromkeys(f"{path}/{name}" for name in names)
    return node


def names_in(packed):
    return Reader(packed).read_vector(Reader.read_text)


def test_all_who_ask_get_what_was_packed_for_the_first():
    listings, node = Listings(), parent("/a")
    packed = listings.of(MACHINE, "/a", node)
    assert names_in(packed) == NAMES
    assert listings.of(MACHINE, "/a", node) is packed


def test_the_node_is_not_kept_alive():
    listings, node = Listings(), parent("/a")
    references = sys.getrefcount(node)
    listings.of(MACHINE, "/a", node)
    assert sys.getrefcount(node) == references


@pytest.mark.parametrize("history", [1, 1_000])
def test_a_child_that_takes_the_place_of_another_is_seen(guest, monkeypatch, history):
    monkeypatch.setattr(limits, "HISTORY_EVENTS_MAX", history)
    fill(guest, NAMES)
    assert names_in(guest.children("/a").body) == NAMES
    guest.delete("/a/n0")
    guest.create("/a/new")
    assert names_in(guest.children("/a").body) == [*NAMES[1:], "new"]


def test_so_is_one_that_was_imported_and_a_state_that_was_built_anew():
    listings, node = Listings(), parent("/a")
    listings.of(MACHINE, "/a", node)
    node.children["/a/imported"] = None
    assert names_in(listings.of(MACHINE, "/a", node)) == [*NAMES, "imported"]
    right = [*NAMES, "right"]
    assert names_in(listings.of(StateMachine(), "/a", parent("/a", right))) == right


def test_what_was_asked_for_longest_ago_gives_way(monkeypatch):
    listings, nodes = Listings(), {path: parent(path) for path in ("/a", "/b", "/c")}
    first = {path: listings.of(MACHINE, path, nodes[path]) for path in ("/a", "/b")}
    monkeypatch.setattr(
        limits, "LISTINGS_BYTES_MAX", 2 * (len(first["/a"]) + len("/a") + KEPT_BYTES)
    )
    for path in ("/a", "/c"):
        listings.of(MACHINE, path, nodes[path])
    assert listings.of(MACHINE, "/a", nodes["/a"]) is first["/a"]
    assert listings.of(MACHINE, "/b", nodes["/b"]) is not first["/b"]
    monkeypatch.setattr(limits, "LISTINGS_BYTES_MAX", 1)
    assert names_in(listings.of(MACHINE, "/c", nodes["/c"])) == NAMES


def fill(guest, names):
    guest.create("/a")
    for name in names:
        guest.create(f"/a/{name}")
    guest.children("/a")


@pytest.mark.parametrize("history", [5, 1_000])
def test_the_names_are_right_whatever_came_and_went(guest, monkeypatch, history):
    monkeypatch.setattr(limits, "HISTORY_EVENTS_MAX", history)
    alike = [letter * size for letter in "aé" for size in (*range(1, 30), 128, 256, 256 + ord("a"))]
    chance, names = random.Random(history), [*alike, *NAMES]
    fill(guest, names)
    for _ in range(60):
        for name in chance.choices(alike, k=chance.choice([1, 2, 4, 25])):
            if name in names:
                guest.delete(f"/a/{name}")
                names.remove(name)
            else:
                guest.create(f"/a/{name}")
                names.append(name)
        assert names_in(guest.children("/a").body) == names


@pytest.mark.parametrize(
    ("gone", "others", "is_packed_anew"),
    [
        (range(30), 2, False),
        (range(1, module.PASSES_MAX + 1), 0, False),
        (range(1, module.PASSES_MAX + 2), 0, True),
        (range(1), 30, True),
    ],
)
def test_all_are_packed_anew_only_where_that_is_quicker(
    guest, monkeypatch, gone, others, is_packed_anew
):
    fill(guest, range(110))
    monkeypatch.setattr(module, "_packed", packing := Mock(wraps=module._packed))
    guest.create("/a/new")
    for number in gone:
        guest.delete(f"/a/{number}")
    for number in range(others):
        guest.create(f"/a/new/{number}")
        guest.set("/a/new", b"")
    assert len(names_in(guest.children("/a").body)) == 111 - len(gone)
    assert packing.called == is_packed_anew
