"""The commands of plain requests, spelled out. `test_plain.py` holds them against the parser."""

from typing import get_args

import msgpack
import pytest

from coordsvc.base.vocabulary import ops
from coordsvc.state import commands, plain
from coordsvc.state.plain_commands import CHECKS, command_of

SENT_SET, SET = [ops.SET, "/a", b"x", 4, [["/l", 7]]], commands.Set("/a", b"x", 4, [("/l", 7)])
SENT_CHECK, CHECK = [ops.CHECK_TOKEN, "/l", 7], commands.CheckToken("/l", 7)
ACQUIRE = commands.Acquire("/l", shared=True, wait=False, delay_ms=9, note="me")


@pytest.mark.parametrize(
    ("operation", "command"),
    [
        (SENT_SET, SET),
        ([ops.ACQUIRE, "/l", True, False, 9, "me"], ACQUIRE),
        ([ops.RELEASE, "/l", 7], commands.Release("/l", 7)),
        ([ops.TXN, [SENT_CHECK], [], [SENT_SET]], commands.Transaction([CHECK], [], [SET])),
        ([ops.MULTI, [SENT_CHECK, SENT_SET]], commands.Transaction([], [CHECK, SET], [])),
    ],
)
def test_it_is_the_same_by_itself_and_as_somebody(operation, command):
    op, *arguments = operation
    _, alone = plain.read_entry(msgpack.packb([9, [op, 5, 3, *arguments]]))
    _, signed = plain.read_entry(msgpack.packb([9, [ops.AS, 5, 3, [], operation]]))
    assert command_of(alone) == command_of(signed.operation) == command


def test_every_check_has_a_command():
    assert CHECKS.keys() == set(get_args(plain.Check))
