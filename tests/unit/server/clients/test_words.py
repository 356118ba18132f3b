"""A word's answer leaves at once, or when its lines are made."""

from collections import deque
from unittest import mock

import pytest

from coordsvc.protocols.zookeeper.surveys import NODES_PER_TURN, go_on
from coordsvc.server.clients.words import LINES_PER_STEP, NODES_PER_LINE, Words
from coordsvc.server.counters import Counters

LINES = 5_000


class Scene:
    def __init__(self):
        self.surveys, self.counters, self.made = deque(), Counters(), 0
        self.words = Words(self.surveys, self.counters)
        self.words.answer = {"ruok": "imok", "cons": self._lines()}.get
        self.transport = mock.Mock(**{"is_closing.return_value": False})

    def _lines(self):
        for _ in range(LINES):
            self.made += 1
            yield "é\n"

    def take(self, word):
        return self.words.take(word, self.transport)

    def done(self):
        return [call for call in self.transport.method_calls if call != mock.call.is_closing()]


@pytest.fixture
def scene():
    return Scene()


def test_a_short_answer_leaves_at_once_and_what_is_no_word_has_none(scene):
    assert (scene.take("what"), scene.done()) == (False, [])
    assert scene.take("ruok")
    assert scene.done() == [mock.call.write(b"imok"), mock.call.close()]


def test_lines_are_made_a_share_in_each_turn_and_leave_once(scene):
    assert scene.take("cons")
    while scene.surveys:
        assert scene.take("cons")
        before = scene.made
        go_on(scene.surveys)
        assert scene.made - before <= NODES_PER_TURN // NODES_PER_LINE + LINES_PER_STEP
    assert scene.done() == [mock.call.write("é\n".encode() * LINES), mock.call.close()]
    assert (scene.counters.bytes_out, scene.words.owed) == (3 * LINES, set())


def test_no_more_are_made_for_who_has_gone(scene):
    scene.take("cons")
    go_on(scene.surveys)
    made = scene.made
    scene.transport.is_closing.return_value = True
    go_on(scene.surveys)
    assert (scene.made, scene.done(), scene.words.owed) == (made, [], set())
    assert not scene.surveys
