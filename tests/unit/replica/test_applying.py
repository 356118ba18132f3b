"""What is decided is applied in its order, a bounded number in a turn."""

from types import SimpleNamespace

import pytest

from coordsvc.base.errors import VersionUnknown
from coordsvc.base.vocabulary import codes, ops
from coordsvc.raft.messages import COMMAND, NOOP
from coordsvc.replica import applying as module
from coordsvc.replica.applying import Applying
from coordsvc.replica.codec import internal_command
from coordsvc.replica.health.checkpoints import Checkpoints
from coordsvc.state.machine import StateMachine
from coordsvc.state.results import Applied


class Log:
    """Entries 1 .. count; every third holds no command."""

    def __init__(self, count):
        command = internal_command(ops.TICK, 7)
        self.all = [
            (1, NOOP if index % 3 == 0 else COMMAND, index, command)
            for index in range(1, count + 1)
        ]

    def entries(self, first, last):
        return self.all[first - 1 : last]


class Told:
    def __init__(self):
        self.revisions = []

    def tell(self, applied, now):
        assert now == 5
        self.revisions.append(applied.revision)


@pytest.fixture
def told():
    return Told()


@pytest.fixture
def checkpoints():
    return Checkpoints()


def test_entries_are_applied_in_order_and_commands_are_told(told, checkpoints):
    machine = StateMachine()
    Applying(Log(8), told, checkpoints).apply(machine, 7, 5)
    assert machine.revision == 7, "no further than decided"
    assert machine.time_ms == 7
    assert told.revisions == [1, 2, 4, 5, 7]


def test_a_turn_takes_no_more_than_its_share(told, checkpoints):
    machine = StateMachine()
    applying = Applying(Log(300), told, checkpoints)
    applying.apply(machine, 300, 5)
    assert machine.revision == module.APPLIED_PER_TURN_MAX
    applying.apply(machine, 300, 5)
    applying.apply(machine, 300, 5)
    assert machine.revision == 300


class Busy:
    """A state in which each command changes as many nodes as is said of it; below 0: in vain."""

    def __init__(self, *changes):
        self.changes, self.revision, self.digest = changes, 0, 0
        self.tree = SimpleNamespace(effort=5_000)  # of something before

    def apply(self, index, _stamp_ms, _data):
        self.skip(index, 0)
        self.tree.effort += max(0, -self.changes[index - 1])
        events = [object() for _ in range(self.changes[index - 1])]
        return Applied(0, 0, codes.OK, index, None, events)

    def skip(self, index, _stamp_ms):
        self.revision, self.digest = index, index


@pytest.mark.parametrize("sign", [1, -1], ids=["done", "undone"])
def test_entries_that_change_very_much_do_not_share_a_turn(told, checkpoints, monkeypatch, sign):
    monkeypatch.setattr("coordsvc.replica.health.checkpoints.CHECKPOINT_EVERY", 4)
    much = sign * (module.CHANGES_PER_TURN_MAX + 1)
    machine = Busy(1, much, 0, much, 1, 2, 2, 0, 1)
    applying = Applying(Log(9), told, checkpoints)
    turns = []
    while machine.revision < 9:
        applying.apply(machine, 9, 5)
        turns.append(machine.revision)
    assert turns == [2, 4, 9]
    assert [checkpoints.digest_at(index) for index in (4, 8)] == [4, 8]


def test_the_digest_is_noted_at_each_checkpoint(told, checkpoints, monkeypatch):
    monkeypatch.setattr("coordsvc.replica.health.checkpoints.CHECKPOINT_EVERY", 4)
    machine, other = StateMachine(), StateMachine()
    applying = Applying(Log(10), told, checkpoints)
    for commit in (3, 5, 10):
        applying.apply(machine, commit, 5)
    Applying(Log(10), told, Checkpoints()).apply(other, 8, 5)
    assert checkpoints.latest == 8
    assert checkpoints.digest_at(8) == other.digest
    assert checkpoints.digest_at(4) not in {0, other.digest}


@pytest.mark.parametrize("looking", ["connected", "administered", "behind", None])
def test_entries_gather_only_where_nobody_looks(told, checkpoints, looking):
    applying = Applying(Log(10), told, checkpoints)
    desk = SimpleNamespace(**{name: name == looking for name in ("connected", "administered")})
    applying.put_off(7, 7, desk, reads_wait=looking == "behind")
    assert applying.due == (0 if looking else 7 + module.PUT_OFF_MAX)
    applying.put_off(7, 8, desk, reads_wait=looking == "behind")
    assert applying.due == 0, "they are being applied already"


def test_an_entry_of_an_unknown_kind_is_not_passed_over(told, checkpoints):
    log, machine = Log(4), StateMachine()
    log.all[1] = (1, 99, 2, b"")
    with pytest.raises(VersionUnknown, match="entry 2 is of kind 99"):
        Applying(log, told, checkpoints).apply(machine, 4, 5)
    assert machine.revision == 1
