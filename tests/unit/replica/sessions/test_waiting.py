"""Who waits for room on the way, and who need not."""

from hypothesis import given
from hypothesis import strategies as st

from coordsvc.base import limits
from coordsvc.replica.sessions.waiting import SMALL_BYTES, WaitingCommands

LARGE = b"x" * (SMALL_BYTES + 1)


def test_clients_go_in_turns_and_each_in_its_order():
    waiting = WaitingCommands()
    for client, command in (("a", b"a1"), ("a", b"a2"), ("b", b"b1"), ("a", b"a3"), ("c", b"c1")):
        waiting.add(client, command)
    assert [waiting.take() for _ in range(5)] == [b"a1", b"b1", b"c1", b"a2", b"a3"]
    assert waiting.bytes == 0


def test_a_small_command_goes_ahead_unless_its_client_waits_already():
    waiting = WaitingCommands()
    waiting.add("a", LARGE)
    assert waiting.may_go_ahead("b", b"small")
    assert not waiting.may_go_ahead("b", LARGE)
    assert not waiting.may_go_ahead("a", b"small"), "it would overtake what it comes behind"


def test_what_waits_is_not_overtaken_for_ever():
    waiting = WaitingCommands()
    waiting.add("a", LARGE)
    waiting.add("a", LARGE)
    small = b"x" * SMALL_BYTES
    count = limits.PASSED_ON_BYTES_MAX // SMALL_BYTES
    assert [waiting.may_go_ahead("b", small) for _ in range(count + 1)] == [True] * count + [False]
    waiting.take()
    assert [waiting.may_go_ahead("b", small) for _ in range(2)] == [True, False], "byte for byte"
    waiting.take()
    assert all(waiting.may_go_ahead("b", small) for _ in range(count))


def test_tiny_ones_go_ahead_one_for_one():
    waiting, count = WaitingCommands(), limits.PASSED_ON_COMMANDS_MAX
    waiting.add("a", b"1")
    waiting.add("a", b"2")
    assert sum(waiting.may_go_ahead("b", b"x") for _ in range(count + 1)) == count
    waiting.take()
    assert [waiting.may_go_ahead("b", b"x") for _ in range(2)] == [True, False]


def test_nothing_is_left_of_who_has_gone():
    waiting = WaitingCommands()
    waiting.add("a", b"one")
    waiting.add("b", b"two")
    waiting.forget("a")
    waiting.forget("c")
    assert (waiting.bytes, waiting.take()) == (3, b"two")
    waiting.add("a", b"one")
    waiting.clear()
    assert waiting.bytes == 0
    assert waiting.may_go_ahead("a", b"one")


@given(st.lists(st.tuples(st.sampled_from("abc"), st.booleans()), max_size=60))
def test_each_client_keeps_its_order(steps):
    waiting, gone, given_ = WaitingCommands(), [], []
    for number, (client, is_new) in enumerate(steps):
        if is_new:
            command = b"%s%d" % (client.encode(), number)
            given_.append(command)
            if waiting.may_go_ahead(client, command):
                gone.append(command)
            else:
                waiting.add(client, command)
        elif waiting.bytes:
            gone.append(waiting.take())
    while waiting.bytes:
        gone.append(waiting.take())
    for client in b"abc":
        assert [c for c in gone if c[0] == client] == [c for c in given_ if c[0] == client]
