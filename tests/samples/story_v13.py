"""Version 13 of the state machine: a lock delay is pending until a later entry lets it begin."""

from __future__ import annotations

from tests.samples.story import Story


def story():
    """Return the entries of the story."""
    s = Story()
    s.put(1, b"")
    ann, bob, eve, zoe = s.open("ann"), s.open("bob"), s.open("eve"), s.open("zoe")
    s.internal(68, 12)
    s.do(bob, 6, "/old", False, True, 5_000, "")
    s.internal(65, bob)  # this one runs at once
    s.internal(70, s.index)  # not known yet
    s.internal(68, 13)
    s.do(eve, 6, "/l", False, True, 5_000, "")
    s.do(zoe, 6, "/later", False, True, 1_000, "")
    ended = s.internal(67, eve, "by an operator")
    s.internal(65, zoe)
    s.put(1, b"")  # a snapshot is taken behind it
    s.now += 60_000
    s.do(ann, 6, "/old", False, False, 0, "")
    s.do(ann, 6, "/l", False, True, 0, "")  # waits
    s.internal(70, ended)
    s.now += 4_000
    s.internal(66)
    s.now += 1_000
    s.internal(66)  # grants
    s.do(ann, 6, "/later", False, False, 0, "")  # refused
    s.put(1, b"")
    return s.entries
