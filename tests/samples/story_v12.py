"""Version 12 of the state machine: the cluster gets its id, once."""

from __future__ import annotations

from tests.samples.story import Story


def story():
    """Return the entries of the story."""
    s = Story()
    s.put(1, b"")
    ann = s.open("ann")
    s.internal(68, 11)
    s.do(ann, 6, "/l", False, True, 0, "")
    s.internal(68, 12)
    s.put(1, b"")  # a snapshot is taken behind it
    s.now += 60_000
    s.internal(68, 12)  # as a later leader may propose again
    s.put(1, b"")
    return s.entries
