"""Kinds of requests beside plain ones: each does what its title says."""

from __future__ import annotations

from pathlib import Path
from unittest.mock import Mock

import pytest

from coordsvc_client import sync
from coordsvc_client.wire import codes, ops
from tests.bench import kinds
from tests.bench.flows import FLOWS, ROOT, Run, key
from tests.bench.generator import LoadError, LoadGenerator
from tests.bench.nodes import Nodes
from tests.bench.workloads import Loop

SET = (ops.SET, key(0), b"v")
LOCK = f"{ROOT}/lock0"


@pytest.mark.parametrize(
    ("workload", "answers", "asked"),
    [
        ("versioned", [[0, 0, 0, 0, 0, 7], [0] * 6], [(*SET, -1, ()), (*SET, 7, ())]),
        (
            "guarded",
            [[ops.HELD, 5, 6, 0], None, None],
            [
                (ops.ACQUIRE, LOCK, False, False, 0, ""),
                (*SET, -1, ((LOCK, 6),)),
                (ops.RELEASE, LOCK, 5),
            ],
        ),
        (
            "sequence",
            [["/made", []], 1],
            [
                (ops.CREATE, f"{ROOT}/turn-", b"v", ops.EPHEMERAL, True, False, 0, ()),
                (ops.DELETE, "/made", -1, False, ()),
            ],
        ),
    ],
)
def test_a_flow_goes_on_from_its_answers_and_leaves_nothing_behind(
    workload: str, answers: list[object], asked: list[tuple[object, ...]]
) -> None:
    run, client = Run({"value_bytes": 1, "keys": 1}), Mock()
    FLOWS[workload](run, client, 0).start()
    for answer in answers:
        client.submit.call_args.args[2](codes.OK, 1, answer)
        run.going = False
    assert [(call.args[0], *call.args[1]) for call in client.submit.call_args_list] == asked
    assert run.quiet.is_set()


@pytest.mark.slow
def test_every_kind_is_answered_and_a_refused_one_is_not_compared(tmp_path: Path) -> None:
    with Nodes(tmp_path) as nodes, LoadGenerator() as generator:
        kinds.prepare(generator, nodes)
        for kind in kinds.KINDS:
            kinds.compare(generator, nodes, kind, rounds=1, seconds=0.3)
        with sync.connect(nodes.addresses) as witness:
            assert not [name for name in witness.children(ROOT) if name.startswith("turn-")]
        stranger = kinds.Kind("a stranger", kinds.WRITE, Loop("ruled", 1, 1))
        with pytest.raises(LoadError, match=r"a stranger: \d+ requests failed"):
            kinds.compare(generator, nodes, stranger, rounds=1, seconds=0.1)
