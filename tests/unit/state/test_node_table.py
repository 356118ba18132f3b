import gc
import sys
import tracemalloc
from unittest import mock

import pytest
from hypothesis import given
from hypothesis import strategies as st

from coordsvc.base import limits
from coordsvc.state.node_table import SHARD_MASK, NodeTable
from coordsvc.state.znode import Znode

PATHS = [f"/{number}" for number in range(12)]


@given(
    st.sets(st.sampled_from(PATHS)),
    st.integers(0, len(PATHS)),
    st.lists(st.tuples(st.sampled_from(PATHS), st.booleans())),
)
def test_it_does_what_a_dict_does(loaded, unsharded_max, steps):
    model = {path: Znode(b"", 1, 1) for path in loaded}
    with mock.patch.object(limits, "NODES_UNSHARDED_MAX", unsharded_max):
        compare(NodeTable(dict(model)), model, steps)


def compare(table, model, steps):
    for path, puts in steps:
        if puts:
            table[path] = model[path] = Znode(b"", 1, 1)
        elif path in model:
            assert table[path] is model.pop(path)
            del table[path]
        else:
            with pytest.raises(KeyError):
                table[path]
            with pytest.raises(KeyError):
                del table[path]
        assert len(table) == len(model)
        assert all(table.get(each) is model.get(each) for each in PATHS)
        assert all((each in table) == (each in model) for each in PATHS)
    assert sorted(table.items()) == sorted(model.items())
    assert sorted(table) == sorted(model)


@pytest.mark.parametrize("loaded", [0, 20_000])
@pytest.mark.parametrize("template", ["/queue/n{:010d}", "/services/{}/leader"])
def test_no_new_node_makes_it_move_many_others(monkeypatch, template, loaded):
    """To be enlarged a dict takes room for all its keys: that is counted here, not the time."""
    monkeypatch.setattr(limits, "NODES_UNSHARDED_MAX", 200)
    paths, node = [template.format(number) for number in range(50_000)], Znode(b"", 1, 1)
    table, most = NodeTable(dict.fromkeys(paths[:loaded], node)), 0
    tracemalloc.start()
    try:
        for path in paths[loaded:]:
            tracemalloc.reset_peak()
            before, _ = tracemalloc.get_traced_memory()
            table[path] = node
            most = max(most, tracemalloc.get_traced_memory()[1] - before)
        whole, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert most < whole / 20


def test_a_shard_of_the_largest_tree_is_small():
    assert limits.NODES_MAX / (SHARD_MASK + 1) <= 40_000


def test_one_with_shards_goes_without_the_collector(monkeypatch):
    monkeypatch.setattr(limits, "NODES_UNSHARDED_MAX", 0)
    table = NodeTable({})
    table["/a"] = Znode(b"", 1, 1)
    gc.collect()
    del table
    assert gc.collect() == 0


def test_the_first_dict_is_empty_and_small_when_as_many_have_come_as_were_loaded(monkeypatch):
    monkeypatch.setattr(limits, "NODES_UNSHARDED_MAX", 10)
    node = Znode(b"", 1, 1)
    first = {f"/old{number}": node for number in range(1_000)}
    table = NodeTable(first)
    for number in range(1_001):
        table[f"/new{number}"] = node
    assert (len(table), len(first)) == (2_001, 0)
    assert sys.getsizeof(first) < 1_000
