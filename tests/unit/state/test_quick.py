"""The short ways against the general way: nobody can tell which was taken."""

import sys

import msgpack
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from coordsvc.base import limits
from coordsvc.base.vocabulary import codes, ops
from coordsvc.state import versions
from coordsvc.state.machine import StateMachine
from tests.unit.state.lives import FIRST, NEWEST_CLAIM, answered, entry, life, opened

QUOTA = "/zookeeper/quota/a/zookeeper_"
LARGE = bytes(2_000)
BEGINNING = [
    (1, (ops.CREATE, "/a", b"", 0, False, False, 0, []), 0),
    (1, (ops.CREATE, "/box", b"", 2, False, False, 0, []), 0),
    (1, (ops.CREATE, "/ttl", b"", 3, False, False, 90, []), 0),
    (1, (ops.CREATE, "/mine", b"", 1, False, False, 0, []), 0),
]
COMMON = [
    *((ops.CREATE, path, b"x", kind, False, False, 0, [])
      for path in ("/a", "/a/b", "/box/c", "/ttl/d", "/mine/e") for kind in (0, 1, 2)),
    *((ops.DELETE, path, -1, False, [])
      for path in ("/a", "/a/b", "/box/c", "/box", "/ttl/d", "/mine")),
    *((ops.SET, path, b"y", -1, []) for path in ("/a", "/a/b", "/box", "/ttl", "/mine")),
    *((ops.PUT, path, b"z", False, []) for path in ("/a", "/a/b", "/ttl", "/mine/e")),
    *((ops.ACQUIRE, path, shared, wait, 0, "")
      for path in ("/a", "/a/b", "/box", "/ttl") for shared in (False, True)
      for wait in (False, True)),
    *((ops.RELEASE, None, which) for which in (*range(8), *range(8))),
]  # fmt: skip
"""A RELEASE names which of the sender's claims it gives up."""
RARE = [
    (ops.CREATE, "/zookeeper", b"", 0, False, False, 0, []),
    (ops.CREATE, QUOTA + "limits", b"countHardLimit=3,byteHardLimit=2000", 0, False, True, 0, []),
    (ops.CREATE, QUOTA + "stats", b"", 0, False, True, 0, []),
    (ops.CREATE, "/zookeeper/quota/x", b"", 0, False, False, 0, []),
    (ops.CREATE, "/a/s", b"", 0, True, False, 0, []),
    (ops.CREATE, "/a/s", b"", 0, 1, False, 0, []),
    (ops.CREATE, "/a/t", b"", 3, False, False, 5, []),
    (ops.CREATE, "/a/t", b"", 0, False, False, 5, []),
    (ops.CREATE, "/a/k", b"", False, False, False, 0, []),
    (ops.CREATE, "/none/x", b"", 0, False, True, 0, []),
    (ops.CREATE, "/a/..", b"", 0, False, False, 0, []),
    (ops.CREATE, "bad", b"", 0, False, False, 0, []),
    (ops.CREATE, "", b"", 0, False, False, 0, []),
    (ops.CREATE, "/", b"", 0, False, False, 0, []),
    (ops.CREATE, "/a/n", None, 0, False, False, 0, []),
    (ops.CREATE, "/a/g", b"", 0, False, False, 0, [["/a", 1]]),
    (ops.DELETE, "/", -1, False, []),
    (ops.DELETE, "/a", -1, True, []),
    (ops.DELETE, "/a/b", 0, False, []),
    (ops.DELETE, "/a/b", -1.0, False, []),
    (ops.DELETE, "/a/b", -1, False, [["/a", 1]]),
    (ops.DELETE, "/zookeeper/config", -1, False, []),
    (ops.DELETE, "/zookeeper/quota", -1, False, []),
    (ops.SET, "/a", LARGE, -1, []),
    (ops.SET, "/a", None, -1, []),
    (ops.SET, "/a", b"", 0, []),
    (ops.SET, "/a", b"", -1.0, []),
    (ops.SET, "/a", b"", -1, [["/a", 1]]),
    (ops.SET, "/a", 5, -1, []),
    (ops.SET, "/a"),
    *((ops.SET_ACL, path, [[31, "digest", "a:b"]], -1) for path in ("/", "/a", "/a/b", "/box")),
    (ops.SET_ACL, "/a", [[15, "world", "anyone"]], -1),
    (ops.PUT, "/new/x", b"n", True, []),
    (ops.ACQUIRE, "/new/lock", False, True, 0, ""),
    *((ops.ACQUIRE, path, False, True, 9_000, "me") for path in ("/a", "/box", "/ttl", "/mine")),
    (ops.ACQUIRE, "/a", False, True, limits.LOCK_DELAY_MS_MAX + 1, ""),
    (ops.ACQUIRE, "/a", False, True, 0, "é" * 600),
    (ops.BREAK, "/a", ""),
    (ops.RELEASE, "/a", -(2**62)),
    (ops.RELEASE, "/a", 2**62),
    (ops.RELEASE, "/b", None),
    (ops.TXN, [], [[ops.SET, "/a", b"1", -1, []], [ops.DELETE, "/none", -1, False, []]], []),
    (ops.TXN, [], [
        [ops.CREATE, "/box/c", b"", 0, False, False, 0, []], [ops.DELETE, "/box/c", -1, False, []],
    ], []),
    *((ops.CREATE, path, b"", 0, True, False, 0, []) for path in ("/a/", "/", "", "x", "/a/\0")),
    *((ops.PUT, path, b"", True, []) for path in ("/a/..", "/a/", "x", "/zookeeper/quota/y")),
    (ops.SET, "/a", b"", -2, []),
    (ops.DELETE, "/a/b", -2, False, []),
    (True, "/a"),
    ([], "/a"),
]  # fmt: skip
ENDS = [(0, (ops.EXPIRE_SESSION, 2), 0), (0, (ops.END_SESSION, 2, ""), 0), (2, (ops.CLOSE,), 0)]
TICK = (0, (ops.TICK,), 0)
LOCKING = [
    *(step for step in COMMON if step[0] in {ops.ACQUIRE, ops.RELEASE} and step[1] != "/a/b"),
    *((ops.ACQUIRE, path, shared, True, 9_000, "") for path in ("/a", "/box", "/ttl")
      for shared in (False, True)),
]  # fmt: skip
LIVING = [step for step in COMMON if step[0] not in {ops.ACQUIRE, ops.RELEASE}]
"""Claims alone, and nodes alone: among everything, what depends on both comes too seldom."""

USER = [["ip", "10.0.0.1"], ["digest", "a:b"]]
STRANGER = [["digest", "c:d"]]


def writes_of(path, guards):
    return [
        (ops.CREATE, path, b"x", 0, False, False, 0, guards),
        (ops.CREATE, path, b"x", 1, True, False, 0, guards),
        (ops.PUT, path, b"z", False, guards),
        *((ops.SET, path, b"y", version, guards) for version in (-1, 0, 1)),
        *((ops.DELETE, path, version, False, guards) for version in (-1, 0, 1)),
    ]


GUARDING = [
    *(step for guards in ([], NEWEST_CLAIM, [["/a", 1]]) for step in writes_of("/a/b", guards)),
    *((ops.ACQUIRE, "/a", shared, True, 0, "") for shared in (False, True, True, True)),
    *((ops.RELEASE, None, which) for which in range(4)),
]
ASKING = [*writes_of("/a/b", []), (ops.ACQUIRE, "/a/b", False, False, 0, "")]
RULING = [
    *ASKING,
    *((ops.AS, who, step) for who in (USER, STRANGER) for step in ASKING),
    *((ops.AS, USER, (ops.SET_ACL, path, [[16 | perms, *USER[1]], [anyone, "world", "anyone"]], -1))
      for path in ("/a", "/a/b") for perms, anyone in ((2, 1), (4, 1), (8, 1), (0, 2), (0, 12))),
    (ops.RELEASE, None, 0),
]  # fmt: skip

CHECKS = [
    *((ops.CHECK_VERSION, "/a/b", version) for version in (-1, 0, 1)),
    (ops.CHECK_TOKEN, "/a", 1),
]
CONDITIONS = [
    *CHECKS,
    *((ops.CHECK_EXISTS, "/a/b", exists) for exists in (False, True)),
    (ops.CHECK_DATA, "/a/b", b"x"),
    (ops.CHECK_MZXID, "/a/b", 30),
    (ops.CHECK_CZXID, "/a", 10),
]


def checked(check, write):
    """Return each way to say it; not each has a place for every check."""
    return [
        (ops.TXN, [check], [write], []),
        (ops.TXN, [], [check, write], []),
        (ops.MULTI, [check, write]),
    ]


COMPARING = [
    step
    for check in CONDITIONS
    for write in writes_of("/a/b", [])
    for step in checked(check, write)
]
SEVERAL = [
    step
    for one in writes_of("/a/b", [])
    for two in (*writes_of("/a/b", [])[::2], *CHECKS)
    for step in (
        (ops.MULTI, [one, two]),
        (ops.AS, USER, (ops.TXN, [(ops.CHECK_EXISTS, "/a/b", True)], [one, two], [two, one])),
    )
]


@st.composite
def lives(draw):
    """Steps, mostly of one kind."""
    mixed = [[*COMMON, *COMMON, *RARE], [*COMMON, *RARE], [*GUARDING, *RULING, *RARE]]
    mixed.append([*SEVERAL, *RULING, *RULING])
    usual = draw(st.sampled_from([*mixed, LOCKING, LIVING, GUARDING, RULING, COMPARING]))
    steps = st.tuples(
        st.sampled_from([1, 1, 1, 2]),
        st.sampled_from(usual),
        st.sampled_from([0, 0, 0, 0, 0, 0, 0, 0, 1, 3]),
    )
    ends = st.sampled_from([TICK, TICK, *ENDS])
    return draw(st.lists(st.one_of(*[steps] * 12, ends), min_size=20, max_size=60))


@settings(max_examples=400, deadline=None)
@given(
    lives(),
    st.sampled_from([0, 0, 0, 15, 30, 45]),
    st.integers(FIRST, 80),
    st.sampled_from([1, 2, 3, 4, versions.AS_ANYTHING, *[versions.NEWEST] * 4]),
)
def test_the_short_ways_lead_to_the_same_place(steps, capture_at, restore_at, version):
    steps = [*BEGINNING, *steps]
    options = {"capture_at": capture_at, "restore_at": restore_at, "version": version}
    assert life(steps, short=True, **options) == life(steps, short=False, **options)


LIMITS = (1, (ops.CREATE, QUOTA + "limits", b"countHardLimit=2", 0, False, True, 0, []), 0)
STATS = (1, (ops.CREATE, QUOTA + "stats", b"", 0, False, True, 0, []), 0)


@pytest.mark.parametrize(
    "steps",
    [
        [(1, (ops.DELETE, "/", -1, False, []), 0)],
        [
            (1, (ops.CREATE, "/zookeeper/quota", b"", 0, False, True, 0, []), 0),
            (1, (ops.DELETE, "/zookeeper/quota", -1, False, []), 0),
        ],
        [
            *(*BEGINNING, LIMITS, STATS),
            *((1, (ops.CREATE, f"/a/{i}", b"", 0, False, False, 0, []), 0) for i in range(3)),
        ],
        [
            *BEGINNING,
            (1, (ops.ACQUIRE, "/a", True, True, 0, ""), 0),
            (2, (ops.ACQUIRE, "/a", True, True, 9_000, ""), 0),
            (0, (ops.EXPIRE_SESSION, 2), 0),  # its delay closes the lock, also behind the other
            (1, (ops.RELEASE, None, 0), 0),
            (1, (ops.ACQUIRE, "/a", True, False, 0, ""), 0),
        ],
        [
            *BEGINNING,
            (1, (ops.ACQUIRE, "/a", False, True, 0, ""), 0),
            (1, (ops.DELETE, "/a", -1, False, []), 0),
        ],
        [
            *BEGINNING,
            *[(1, (ops.SET, "/a", b"", 0, []), 0)] * 2,
            (1, (ops.DELETE, "/a", 0, False, []), 0),
        ],
        [
            *BEGINNING,
            (1, (ops.DELETE, "/box", -1, False, []), 0),  # its number is not given again
            (1, (ops.CREATE, "/", b"", 0, True, False, 0, []), 0),
        ],
        [*BEGINNING, (1, (float(ops.SET), "/a", b"", -1, []), 0)],
        [
            *BEGINNING,
            (1, (ops.SET_ACL, "/a", [[31, "digest", "a:b"]], -1), 0),
            (1, (ops.CREATE, "/a/b", b"", 0, False, False, 0, []), 0),
        ],
    ],
)
@pytest.mark.parametrize("version", sorted(versions.HISTORY))
def test_what_lives_meet_too_seldom(steps, version):
    assert life(steps, short=True, version=version) == life(steps, short=False, version=version)


@pytest.mark.parametrize("version", [1, versions.AS_ANYTHING - 1, versions.AS_ANYTHING])
@pytest.mark.parametrize(
    "arguments",
    [
        (USER, (ops.PUT, "/a", b"", False, [])),
        (USER, (ops.ACQUIRE, "/a", False, True, 0, "")),
        (USER, (ops.AS, USER, (ops.PUT, "/a", b"", False, []))),
        (USER, (ops.TICK,)),
        (USER, ()),
        (USER,),
        ([["digest", 1]], (ops.PUT, "/a", b"", False, [])),
    ],
)
def test_what_is_asked_as_somebody_may_be_unknown_or_malformed(arguments, version):
    steps = [*BEGINNING, (1, (ops.AS, *arguments), 0)]
    assert life(steps, short=True, version=version) == life(steps, short=False, version=version)


@pytest.mark.parametrize("perms", [1, 2, 4, 8, 13, 11, 7])
@pytest.mark.parametrize("step", ASKING)
def test_each_permission_is_that_of_its_sender_alone(step, perms):
    rules = [[perms, *USER[1]]]
    steps = [
        (1, request, 0)
        for request in (
            *((ops.CREATE, path, b"", 0, False, False, 0, []) for path in ("/a", "/a/b", "/open")),
            *((ops.SET_ACL, path, rules, -1) for path in ("/a/b", "/a")),
            (ops.AS, USER, (ops.SET, "/open", b"", -1, [])),
            step,
            (ops.AS, STRANGER, step),
            (ops.AS, USER, step),
        )
    ]
    assert life(steps, short=True) == life(steps, short=False)


@pytest.mark.parametrize("guarded", writes_of("/a/b", [["/a", FIRST + 4]]))
@pytest.mark.parametrize("exists", [False, True])
@pytest.mark.parametrize("end", [(ops.RELEASE, None, 0), (ops.BREAK, "/a", ""), (ops.TICK,)])
def test_a_guard_holds_just_as_long_as_its_lock(guarded, exists, end):
    requests = [
        (ops.ACQUIRE, "/a", False, True, 0, ""),
        (ops.PUT, "/a/b" if exists else "/a/c", b"", False, []),
        end,  # a session's TICK is refused
        (ops.ACQUIRE, "/a", False, True, 0, ""),
        guarded,
    ]
    steps = [*BEGINNING, *((1, request, 0) for request in requests)]
    assert life(steps, short=True) == life(steps, short=False)


HOLDS, FAILS = (ops.CHECK_VERSION, "/a", 0), (ops.CHECK_VERSION, "/a", 1)
SET = (ops.SET, "/a", b"", -1, [])


@pytest.mark.parametrize(
    "step",
    [
        *(step for check in CONDITIONS for step in checked(check, SET)),
        *(
            step
            for check in (HOLDS, FAILS)
            for write in (*writes_of("/box", []), SET[:-1], (ops.SET, "/a", None, -1, []))
            for step in checked(check, write)
        ),
        *((ops.TXN, [check], [SET], other) for check in (HOLDS, FAILS) for other in ([SET], None)),
        *(
            (ops.TXN, [one, two], [HOLDS, SET], [])
            for one in (HOLDS, FAILS)
            for two in (FAILS, SET)
        ),
        (ops.TXN, [HOLDS, HOLDS], [HOLDS, HOLDS, SET], []),
        *((ops.TXN, [], [*[HOLDS] * count, SET], []) for count in (1_023, 1_024)),
        *((ops.MULTI, [last]) for last in (HOLDS, (), 5, ([],), (float(ops.SET), *SET[1:]))),
        (ops.MULTI, [(ops.ACQUIRE, "/a", False, True, 0, "")]),
        (ops.MULTI, [SET, (ops.DELETE, "/none", -1, False, [])]),
        *((ops.MULTI, steps) for steps in ([], None, [SET, SET], [SET, FAILS])),
        (ops.MULTI, [SET], []),
        *((ops.TXN, [FAILS], steps, []) for steps in ([], [SET, SET], [SET, HOLDS])),
        (ops.TXN, None, [SET], []),
        (ops.TXN, [], [SET]),
        (ops.TXN, [], [SET], [], []),
    ],
)
def test_a_transaction_is_done_undone_or_refused_alike(step):
    steps = [*BEGINNING, (1, step, 0), (1, step, 1)]
    for version in (1, versions.CZXID_IS_CHECKED - 1, versions.NEWEST):
        assert life(steps, short=True, version=version) == life(steps, short=False, version=version)


@pytest.mark.parametrize("reader", [USER[1], ("world", "anyone"), ("ip", "10.0.0.1")])
@pytest.mark.parametrize("step", checked((ops.CHECK_VERSION, "/box", 0), SET))
def test_a_check_takes_the_right_to_read(step, reader):
    steps = [
        *BEGINNING,
        (1, (ops.SET_ACL, "/box", [[1, *reader]], -1), 0),
        *((1, each, 0) for each in (step, (ops.AS, STRANGER, step), (ops.AS, USER, step))),
    ]
    assert life(steps, short=True) == life(steps, short=False)


@pytest.mark.parametrize("version", [versions.OLDEST, versions.NEWEST])
def test_a_floor_above_its_serial_is_malformed_on_either_way(version):
    data = msgpack.packb([1, [ops.PUT, 20, 21, "/a", b"", False, []]])
    assert answered(version=version).apply(10, 10, data).code == codes.MALFORMED


CYCLE = [
    (1, (ops.CREATE, "/n", b"1", 0, False, False, 0, []), 0),
    (1, (ops.SET, "/n", b"2", -1, []), 0),
    (1, (ops.PUT, "/n", b"3", True, []), 0),
    (1, (ops.ACQUIRE, "/n", False, True, 0, "me"), 0),
    (1, (ops.RELEASE, "/n", FIRST + 3), 0),
    (1, (ops.CREATE, "/n/e", b"4", 1, False, False, 0, []), 0),
    (1, (ops.DELETE, "/n/e", -1, False, []), 0),
    (1, (ops.DELETE, "/n", -1, False, []), 0),
]


@pytest.mark.parametrize("version", sorted(versions.HISTORY))
def test_the_short_ways_are_taken(monkeypatch, version):
    machine = answered(version=version)
    monkeypatch.setattr(StateMachine, "_perform", None)  # the general way
    for index, step in enumerate(CYCLE, FIRST):
        applied = machine.apply(index, 10, entry(index, *step))
        assert (applied.code, applied.revision) == (codes.OK, index)
    assert not machine.locks.by_path
    assert "/n" not in machine.tree.nodes


GUARD = [["/lock", FIRST]]
PARTICULAR = [
    (ops.ACQUIRE, "/lock", False, True, 0, ""),
    (ops.CREATE, "/lock/n", b"1", 1, True, False, 0, GUARD),
    (ops.DELETE, "/lock/n0000000000", 0, False, GUARD),
    (ops.PUT, "/lock/new", b"2", False, GUARD),
    (ops.SET, "/lock", b"3", 0, GUARD),
    *checked((ops.CHECK_TOKEN, *GUARD[0]), (ops.SET, "/lock", b"4", -1, [])),
    (ops.TXN, [(ops.CHECK_VERSION, "/lock", 0)], [(ops.SET, "/lock", b"5", -1, [])], []),
]


@pytest.mark.parametrize("who", [None, USER], ids=["open to all", "with rules"])
def test_they_are_taken_with_versions_guards_conditions_and_users_too(monkeypatch, who):
    machine = opened(version=versions.NEWEST)
    rules = [[15, *(USER[1] if who else ("world", "anyone"))]]
    machine.apply(9, 10, entry(9, 1, (ops.CREATE_ACL, "/lock", b"", 0, False, 0, rules)))
    monkeypatch.setattr(StateMachine, "_perform", None)
    for index, request in enumerate(PARTICULAR, FIRST):
        data = entry(index, 1, (ops.AS, who, request) if who else request)
        assert machine.apply(index, 10, data).code == codes.OK


@pytest.mark.parametrize(
    ("step", "code"),
    [
        ((ops.SET, "/a", b"", 7, []), codes.BAD_VERSION),
        ((ops.ACQUIRE, "/a", False, True, 0, ""), codes.OK),
        ((ops.PUT, "/b/c", b"", True, []), codes.OK),
        ((ops.TXN, [HOLDS], [SET, SET], [SET]), codes.OK),
        ((ops.AS, USER, (ops.MULTI, [SET, SET])), codes.OK),
    ],
)
def test_what_is_plain_is_not_decoded_again_on_the_general_way(monkeypatch, step, code):
    machine = answered(version=versions.NEWEST)
    machine.apply(10, 10, entry(10, 1, (ops.PUT, "/a", b"", False, [])))
    machine.apply(11, 10, entry(11, 2, (ops.ACQUIRE, "/a", False, True, 0, "")))
    monkeypatch.setattr("coordsvc.state.machine.read_entry", None)
    assert machine.apply(12, 10, entry(12, 1, step)).code == code


@pytest.mark.parametrize("step", [*ASKING, (ops.RELEASE, "/a", 1), (ops.MULTI, [SET, SET])])
@pytest.mark.parametrize("who", [None, [], STRANGER])
def test_the_service_itself_is_served_alike(step, who):
    steps = [
        *BEGINNING,
        (1, (ops.SET_ACL, "/a", [[31, *USER[1]]], -1), 0),
        (0, step if who is None else (ops.AS, who, step), 0),
    ]
    assert life(steps, short=True) == life(steps, short=False)


@pytest.mark.parametrize("unsharded_max", [2, 100])
def test_the_short_ways_keep_to_the_table_of_nodes(monkeypatch, cell, unsharded_max):
    monkeypatch.setattr(limits, "NODES_UNSHARDED_MAX", unsharded_max)
    session = cell.open()
    for number in range(8):
        cell.create(session, f"/{number}")
    for number in range(5):
        assert cell.delete(session, f"/{number}").code == codes.OK
    nodes = cell.machine.tree.nodes
    assert (sorted(nodes), len(nodes)) == (["/", "/5", "/6", "/7"], 4)
    assert len(nodes.first) == (0 if unsharded_max == 2 else 4)


def test_a_lock_that_a_container_carries_keeps_it():
    machine = opened()
    box = (ops.CREATE, "/box", b"", ops.CONTAINER, False, False, 0, [])
    machine.apply(10, 10, entry(10, 1, box, 0))
    machine.apply(11, 20, entry(11, 1, (ops.ACQUIRE, "/box", False, True, 0, ""), 0))
    assert machine.next_due_ms() is None
    machine.apply(12, 30, entry(12, 1, (ops.RELEASE, "/box", 11), 0))
    assert machine.next_due_ms() == 30 + limits.CONTAINER_IDLE_MS


def test_while_a_snapshot_is_read_the_general_way_is_taken(monkeypatch):
    machine = answered()
    capture = machine.capture()
    taken = []
    monkeypatch.setattr(
        StateMachine, "_perform", lambda _self, _turn, request: taken.append(request) or (0, None)
    )
    machine.apply(10, 10, entry(10, *CYCLE[0]))
    assert len(taken) == 1
    capture.abandon()
    machine.apply(11, 10, entry(11, *CYCLE[0]))
    assert len(taken) == 1


@pytest.mark.parametrize("session", [1, 0], ids=["the short way", "the general way"])
def test_a_queue_that_has_drained_gives_back_its_room_and_keeps_its_order(session):
    machine = StateMachine()

    def apply(sender, op, *arguments):
        index = machine.revision + 1
        command = msgpack.packb([sender, [op, index, index, *arguments]])
        assert machine.apply(index, 1_000, command).code == codes.OK

    apply(0, ops.OPEN_SESSION, b"p", 10_000, "", "-")
    queue = [f"/{number}" for number in range(5_000)]
    for path in queue:
        apply(session, ops.CREATE, path, b"", 0, False, False, 0, [])
    for path in queue[:-10]:
        apply(session, ops.DELETE, path, -1, False, [])
    children = machine.tree.nodes["/"].children
    assert list(children) == queue[-10:]
    assert sys.getsizeof(children) < 4 * limits.KIB
