"""Version 11 of the state machine: a break that names a token, and lock delays prolonged."""

from __future__ import annotations

from tests.samples.story import Story

WHO = [["digest", "op:x"]]


def story():
    """Return the entries of the story."""
    s = Story()
    s.put(1, b"")
    ann, bob = s.open("ann"), s.open("bob")
    s.internal(68, 10)
    first = s.do(ann, 6, "/l", False, True, 0, "")
    s.do(bob, 6, "/l", False, True, 0, "")
    s.do(bob, 10, "/l", first, "not known yet")
    s.do(bob, 83, WHO, [10, "/l", first, "nor under a name"])
    eve = s.open("eve")
    s.do(eve, 6, "/delayed", False, True, 5_000, "")
    s.internal(65, eve)
    s.internal(69, 1_000)  # not known yet
    s.internal(68, 11)
    second = s.internal(10, "/l", first, "by an operator")
    s.put(1, b"")  # a snapshot is taken behind it
    s.internal(10, "/l", first, "once more")
    s.do(ann, 10, "/l", 0, "by no token")
    s.do(ann, 10, "/none", second, "of no lock")
    s.do(ann, 83, WHO, [10, "/l", second, "under a name"])
    s.now += 60_000
    s.internal(69, 60_000)
    s.internal(66)
    s.do(ann, 6, "/delayed", False, False, 0, "")  # refused
    s.put(1, b"")
    return s.entries
