"""Version 10 of the state machine: only the beginning of a quota's text is read.

What else it brought takes thousands of entries to show, and is held by the tests of its modules.
"""

from __future__ import annotations

from tests.samples.story import PERSISTENT, Story

LIMITS = "/zookeeper/quota/a/zookeeper_limits"
STATS = "/zookeeper/quota/a/zookeeper_stats"


def story():
    """Return the entries of the story."""
    s = Story()

    def create(path, data=b""):
        s.do(ann, 1, path, data, PERSISTENT, False, True, 0, [])

    s.put(1, b"")
    ann = s.open("ann")
    s.internal(68, 9)
    create("/a")
    create(LIMITS, b"countHardLimit=1".rjust(257, b","))
    create(STATS)
    create("/a/b")  # refused
    s.internal(68, 10)
    create("/a/b")
    s.put(1, b"")  # a snapshot is taken behind it
    create("/a/c")
    s.do(ann, 3, LIMITS, b"countHardLimit=1".rjust(256, b","), -1, [])
    create("/a/d")  # refused
    s.put(1, b"")
    return s.entries
