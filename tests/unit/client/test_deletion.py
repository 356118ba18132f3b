import msgpack
import pytest
from hypothesis import given
from hypothesis import strategies as st

from coordsvc.base.vocabulary import codes, ops
from coordsvc.state import queries, versions
from coordsvc.state.machine import StateMachine
from coordsvc.state.pages import Pages
from coordsvc_client import deletion

BOUND = 5  # nodes that go at once, here


class Service:
    """A state machine behind requests, and what somebody else does between them."""

    def __init__(self, paths):
        self.machine, self.pages, self.others = StateMachine(), Pages(), []
        self.machine._set_version(versions.NEWEST)
        self.asked = 0
        self.most = 0
        self.page = 3
        for path in paths:
            self.write(ops.CREATE, path, b"", 0, False, True, 0, [])

    def write(self, op, *arguments):
        command = msgpack.packb([0, [op, 0, 0, *arguments]])
        applied = self.machine.apply(self.machine.revision + 1, 1_000, command)
        self.most = max(self.most, sum(event.kind == ops.DELETED for event in applied.events))
        return applied.code, applied.value

    def answer(self, op, arguments):
        self.asked += 1
        if self.others:
            other_op, path = self.others.pop()
            self.write(other_op, path, *([-1, True, []] if other_op == ops.DELETE else CREATED))
        if op != ops.CHILDREN:
            refusal = self.refusal(op, arguments)
            return refusal or self.write(op, *arguments)
        path, limit, after, cursor, with_data = arguments
        return queries.children(
            self.machine,
            self.pages,
            path,
            limit=min(limit, self.page),
            after=after,
            cursor=cursor,
            with_data=with_data,
        )

    def refusal(self, op, arguments):
        """Do what the state machine does with more than 10,000 nodes with more than BOUND."""
        steps = [[op, *arguments]] if op == ops.DELETE else arguments[1]
        gone = 0
        nodes = self.machine.tree.nodes
        for at, (step, path, version, *_) in enumerate(steps):
            if path not in nodes or version not in (-1, nodes[path].version):
                return None
            if step != ops.DELETE:
                continue
            count = sum(node == path or node.startswith(f"{path}/") for node in nodes)
            if count > 1 and gone + count > BOUND:
                outcomes = [(codes.ROLLED_BACK, None)] * len(steps)
                outcomes[at] = codes.TOO_MANY, "more than so many"
                alone = codes.TOO_MANY, None
                return alone if op == ops.DELETE else (codes.OK, (False, outcomes))
            gone += count
        return None

    def delete(self, path, version=-1, guards=()):
        """Return how many went, or the code with which it ended."""
        steps = deletion.in_portions(path, version, list(guards))
        request = next(steps)
        try:
            while True:
                code, value = self.answer(*request)
                if code not in deletion.EXPECTED:
                    return codes.NAMES[code]
                request = steps.send((code, value))
        except StopIteration as done:
            return done.value
        except deletion.PortionRefused as refused:
            return codes.NAMES[refused.code]


CREATED = (b"", 0, False, True, 0, [])


def test_a_subtree_goes_in_portions_and_all_are_counted():
    service = Service([f"/a/{n}/{m}" for n in range(9) for m in range(n + 1)] + ["/b"])
    count = len(service.machine.tree) - 2
    assert service.delete("/a") == count
    assert sorted(service.machine.tree.nodes) == ["/", "/b"]
    assert service.most == BOUND


def test_children_without_any_of_their_own_go_together():
    service = Service([f"/a/{n}" for n in range(300)])
    assert service.delete("/a") == 301
    assert service.asked == 100 + 100 + 1


def test_one_that_has_gone_already_does_not_part_the_others():
    service = Service([f"/a/{n}" for n in range(300)])
    service.others = [(ops.DELETE, "/a/0"), (ops.CREATE, "/b")]  # the last one comes first
    assert service.delete("/a") == 300
    assert service.asked == 100 + 100 + 1 + 1


def test_a_queue_goes_although_its_head_is_taken_before_each_request():
    queue = [f"/a/{n:04}" for n in range(500)]
    service = Service(queue)
    service.page, service.others = 500, [(ops.DELETE, path) for path in reversed(queue)]
    assert service.delete("/a") > 450
    assert service.asked < 50


@pytest.mark.parametrize(
    ("version", "guards", "code"),
    [(7, [], "bad_version"), (0, [["/lock", 3]], "stale_token"), (0, [], None)],
)
def test_nothing_goes_if_the_condition_does_not_hold(version, guards, code):
    service = Service([f"/a/{n}" for n in range(20)])
    assert service.delete("/a", version, guards) == (code or 21)
    assert len(service.machine.tree) == (22 if code else 1)


@pytest.mark.parametrize("requests", range(1, 12))
def test_no_more_goes_at_any_depth_once_the_version_has_changed(requests):
    service = Service([f"/a/{n}/{m}" for n in range(2) for m in range(10)])
    answer, sizes = service.answer, []

    def after_a_change(*request):
        if service.asked == requests:
            service.write(ops.PUT, "/a", b"new", False, [])
            sizes.append(len(service.machine.tree))
        return answer(*request)

    service.answer = after_a_change
    assert service.delete("/a", 0) == "bad_version"
    assert sizes == [len(service.machine.tree)]


def test_what_may_not_go_is_said_and_stays():
    service = Service([f"/a/{n}/x" for n in range(20)])
    command = msgpack.packb([0, [ops.OPEN_SESSION, 0, 0, b"p", 10_000, "", "-"]])
    session = service.machine.apply(service.machine.revision + 1, 1_000, command).value
    command = msgpack.packb([session, [ops.ACQUIRE, 1, 1, "/a/7/x", False, False, 0, ""]])
    assert service.machine.apply(service.machine.revision + 1, 1_000, command).code == codes.OK
    assert service.delete("/a") == "locked"
    assert "/a/7/x" in service.machine.tree.nodes


_PATHS = st.lists(st.sampled_from("abcd"), min_size=1, max_size=5).map(
    lambda names: "/top/" + "/".join(names)
)


@given(
    st.lists(_PATHS, max_size=60),
    st.lists(st.tuples(st.sampled_from([ops.CREATE, ops.DELETE]), _PATHS), max_size=20),
)
def test_all_goes_whatever_others_do_meanwhile(paths, others):
    service = Service(["/top", *paths])
    before = len(service.machine.tree) - 1
    service.others += others
    count = service.delete("/top")
    assert "/top" not in service.machine.tree.nodes
    if not others:
        assert count == before
        assert service.most <= BOUND + 2, "the others of a page have no children"
