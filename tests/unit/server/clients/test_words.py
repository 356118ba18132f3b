"""A word's answer leaves at once, or when its lines are made."""

import asyncio
from unittest.mock import Mock, call

import pytest

from coordsvc.server.clients.words import LINES_PER_ROUND, OWED_MAX, TOO_MANY, Words
from coordsvc.server.counters import Counters

LINES = 5 * LINES_PER_ROUND
LONG = "é\n".encode() * LINES


class Scene:
    def __init__(self):
        self.counters, self.made = Counters(), 0
        self.words = Words(self.counters)
        self.words.answer = self._answer

    def _answer(self, word):
        return {
            "ruok": "imok",
            "stat": iter("few"),
            "cons": self._lines(),
            "fail": (str(1 // (LINES_PER_ROUND - line)) for line in range(LINES)),
        }.get(word)

    def _lines(self):
        for _ in range(LINES):
            self.made += 1
            yield "é\n"

    def ask(self, word):
        transport = Mock(**{"is_closing.return_value": False})
        assert self.words.take(word, transport) == (word != "what")
        return transport

    async def rounds(self):
        """Return how many lines were made in each, until nothing is owed."""
        counts = []
        while self.words.owed:
            before = self.made
            await asyncio.sleep(0)
            counts.append(self.made - before)
            assert len(counts) < 100
        return counts


def done_to(transport):
    return [each for each in transport.method_calls if each != call.is_closing()]


def answered(data):
    return [call.write(data), call.close()]


@pytest.fixture
def scene():
    return Scene()


def test_short_answers_leave_at_once_and_what_is_no_word_has_none(scene):
    done = [done_to(scene.ask(word)) for word in ("ruok", "stat", "what")]
    assert done == [answered(b"imok"), answered(b"few"), []]


async def test_lines_are_made_a_portion_in_each_round_and_leave_once(scene):
    askers = [scene.ask("cons"), scene.ask("cons")]
    assert scene.words.take("cons", askers[0])
    assert scene.made == 2 * LINES_PER_ROUND
    assert max(await scene.rounds()) == LINES_PER_ROUND
    assert [done_to(each) for each in askers] == [answered(LONG)] * 2
    assert scene.counters.bytes_out == 2 * len(LONG)


async def test_no_more_are_made_for_who_has_gone(scene):
    gone = scene.ask("cons")
    gone.is_closing.return_value = True
    assert (await scene.rounds(), done_to(gone)) == ([0], [])


async def test_who_comes_behind_too_many_is_told_so(scene):
    askers = [scene.ask("cons") for _ in range(OWED_MAX + 1)]
    assert done_to(askers.pop()) == answered(TOO_MANY.encode())
    assert done_to(scene.ask("ruok")) == answered(b"imok")
    await scene.rounds()
    assert [done_to(each) for each in askers] == [answered(LONG)] * OWED_MAX


async def test_an_answer_that_fails_keeps_no_other_from_being_made(scene):
    asyncio.get_running_loop().set_exception_handler(told := Mock())
    scene.ask("fail")
    other = scene.ask("cons")
    await scene.rounds()
    assert (told.call_count, done_to(other)) == (1, answered(LONG))
