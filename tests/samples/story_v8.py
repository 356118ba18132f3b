"""Version 8 of the state machine: a transaction makes missing parents only up to a bound."""

from __future__ import annotations

from tests.samples.story import Story


def _puts(count, levels):
    return [[2, f"/{number}" + "/a" * levels, b"", True, []] for number in range(count)]


def story():
    """Return the entries of the story."""
    s = Story()
    s.put(1, b"")
    ann = s.open("ann")
    s.internal(68, 8)
    s.do(ann, 5, [], _puts(2, 2), [])
    s.put(1, b"")  # a snapshot is taken behind it
    s.do(ann, 5, [], _puts(80, 127), [])  # refused at its 79th operation
    s.do(ann, 5, [], _puts(3, 2), [])
    s.put(1, b"")
    return s.entries
