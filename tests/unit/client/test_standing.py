"""How far a session can be relied on, as its conversation goes."""

import pytest

from coordsvc_client.standing import State
from coordsvc_client.wire import codes, ops


def test_the_lease_ends_by_the_clock_and_comes_back_with_a_proof(open_talk):
    talk = open_talk
    talk.conversation.end(100)
    assert talk.conversation.deadline() == 9_000
    talk.conversation.wake(8_999)
    assert talk.states[-1] is State.SUSPENDED
    talk.conversation.wake(9_000)
    assert talk.states[-1] is State.LOST
    talk.conversation.begin(9_500)
    talk.welcome(now=9_600)
    assert talk.states[-1] is State.LOST
    talk.sent(now=9_600)
    talk.say([1, codes.OK, 60, None], now=9_700)
    assert talk.states[-1] is State.CONNECTED


@pytest.mark.parametrize("code", [codes.SESSION_EXPIRED, codes.BAD_PASSWORD])
def test_a_refused_session_is_gone_and_what_was_sent_behind_the_greeting_was_not_done(
    open_talk, code
):
    talk = open_talk
    talk.conversation.end(10)
    talk.conversation.requests.mutate(ops.CLOSE, (), talk.done)
    talk.conversation.begin(20)
    talk.sent(now=20)
    talk.say([ops.GOODBYE, code, "no"], now=30)
    assert talk.answers == [(codes.SESSION_EXPIRED, 0, "the session has ended")]
    assert talk.states[-1] is State.LOST
    assert talk.conversation.farewell.code == code
    talk.conversation.end(40)
    talk.conversation.begin(50)
    assert talk.sent(now=50)[0][3:5] == [0, b"password-2"]


def test_a_ping_goes_out_first_and_its_silence_ends_the_connection(open_talk):
    talk = open_talk
    talk.conversation.requests.read(ops.GET, ("/a",), talk.done)
    talk.conversation.wake(2_500)
    assert [frame[0] for frame in talk.sent(now=2_500)] == [ops.PING, ops.GET]
    talk.conversation.wake(2_500 + 3_332)
    assert talk.conversation.farewell is None
    talk.conversation.wake(2_500 + 3_333)
    assert talk.conversation.farewell is not None


def test_a_lease_that_is_proved_late_may_end_soon(open_talk):
    talk, conversation = open_talk, open_talk.conversation
    conversation.requests.read(ops.GET, ("/a",), talk.done)
    talk.sent(now=100)
    conversation.wake(9_000)
    conversation.deadline()
    assert (conversation.state, conversation.calm_ms > 0) == (State.LOST, True)
    talk.say([1, codes.OK, 51, None], now=9_050)
    assert (conversation.state, conversation.calm_ms) == (State.CONNECTED, 0)
    assert conversation.deadline() <= 9_100
