from typing import get_args

from coordsvc.state import commands
from coordsvc.state.machine import StateMachine


def test_every_kind_of_command_has_somebody_who_carries_it_out():
    machine = StateMachine()
    assert {*machine._handlers, *machine._writes.runners} == set(get_args(commands.Command))
