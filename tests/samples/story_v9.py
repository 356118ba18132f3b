"""Version 9 of the state machine: a condition on the revision that created a node."""

from __future__ import annotations

from tests.samples.story import EPHEMERAL, Story


def story():
    """Return the entries of the story."""
    s = Story()
    s.put(1, b"")
    ann = s.open("ann")
    s.internal(68, 8)
    first = s.do(ann, 1, "/me", b"", EPHEMERAL, False, False, 0, [])
    own = [[21, "/me", first]], [[3, "/me", b"mine", -1, []]], []
    s.do(ann, 5, *own)  # not known yet
    s.internal(68, 9)
    s.do(ann, 5, *own)
    s.put(1, b"")  # a snapshot is taken behind it
    s.do(ann, 5, *own)
    s.do(ann, 4, "/me", -1, False, [])
    s.do(ann, 5, *own)
    s.do(ann, 1, "/me", b"the next", EPHEMERAL, False, False, 0, [])
    s.do(ann, 5, *own)
    s.put(1, b"")
    return s.entries
