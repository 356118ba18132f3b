"""Claims on locks in a conversation: grants, losses, and answers that come late."""

import pytest

from coordsvc_client.claims import ClaimState
from coordsvc_client.requests import LONG_BYTES, SHRINK, WINDOW_BYTES
from coordsvc_client.wire import codes, ops


def test_a_grant_that_comes_before_the_answer_counts(open_talk):
    changes = []
    claim = open_talk.lock(changes)
    open_talk.sent()
    open_talk.say(
        [ops.LOCK_EVENT, "/l", 60, ops.HELD, 61, 61], [1, codes.OK, 60, [ops.WAITING, 60, 0, 1]]
    )
    assert changes == [ClaimState.HELD]
    assert claim.token == 61


def test_the_answer_to_one_claim_does_not_make_it_forget_the_grant_of_another(open_talk):
    first, second = [], []
    open_talk.lock(first)
    open_talk.lock(second)
    open_talk.sent()
    open_talk.say(
        [ops.LOCK_EVENT, "/l", 61, ops.HELD, 62, 62],
        [1, codes.OK, 60, [ops.GONE, 60, 0, 0]],
        [2, codes.OK, 61, [ops.WAITING, 61, 0, 1]],
    )
    assert (first, second) == ([ClaimState.GONE], [ClaimState.HELD])


def test_a_grant_without_a_lease_is_asked_about(open_talk):
    changes = []
    open_talk.lock(changes)
    open_talk.sent()
    open_talk.say([1, codes.OK, 60, [ops.WAITING, 60, 0, 1]])
    open_talk.say([ops.LOCK_EVENT, "/l", 60, ops.HELD, 61, 61], now=9_500)
    assert changes == [ClaimState.WAITING]
    (question,) = open_talk.sent(now=9_500)
    assert question == [ops.LOCK_STATE, 2, ops.LINEARIZABLE, 61, "/l", 60]
    open_talk.say([2, codes.OK, 62, [ops.HELD, 60, 61, 0]], now=9_600)
    assert changes == [ClaimState.WAITING, ClaimState.HELD]


def test_an_answer_that_waited_until_the_lease_was_over_gives_no_lock(open_talk):
    changes = []
    open_talk.lock(changes)
    open_talk.sent()
    open_talk.say([1, codes.OK, 60, [ops.HELD, 60, 60, 0]], now=9_500)
    assert changes == []
    assert open_talk.sent(now=9_500)[-1][0] == ops.LOCK_STATE
    open_talk.say([2, codes.OK, 62, [ops.HELD, 60, 60, 0]], now=19_000)
    assert changes == [], "nor does one to the question"
    open_talk.sent(now=19_000)
    open_talk.say([3, codes.OK, 63, [ops.HELD, 60, 60, 0]], now=19_100)
    assert changes == [ClaimState.HELD]


@pytest.mark.parametrize(
    ("code", "value"), [(codes.OK, [ops.GONE, 60, 0, 0]), (codes.NO_NODE, "no such node")]
)
def test_after_a_reconnect_every_claim_is_asked_after(open_talk, code, value):
    """That it is over may have been told to the connection that was lost."""
    changes = []
    open_talk.lock(changes)
    open_talk.sent()
    open_talk.say([1, codes.OK, 60, [ops.HELD, 60, 60, 0]])
    open_talk.conversation.end(10)
    open_talk.conversation.begin(20)
    assert open_talk.sent(now=20)[-1] == [ops.LOCK_STATE, 2, ops.LINEARIZABLE, 60, "/l", 60]
    open_talk.welcome(now=30)
    open_talk.say([2, code, 62, value], now=30)
    assert changes == [ClaimState.HELD, ClaimState.GONE]


def test_a_remembered_answer_to_an_acquire_is_verified(open_talk):
    changes = []
    open_talk.lock(changes)
    open_talk.sent()
    open_talk.conversation.end(0)
    open_talk.conversation.begin(0)
    open_talk.sent()
    open_talk.welcome()
    open_talk.say([1, codes.OK, 60, [ops.HELD, 60, 60, 0]])
    assert changes == []
    assert [frame[0] for frame in open_talk.sent()][-1] == ops.LOCK_STATE
    open_talk.say([3, codes.OK, 62, [ops.GONE, 60, 0, 0]], [2, codes.OK, 62, [ops.GONE, 60, 0, 0]])
    assert changes == [ClaimState.GONE]


def test_a_lock_is_lost_with_the_lease_and_released_when_its_holder_has_stopped(open_talk):
    changes = []
    claim = open_talk.lock(changes)
    open_talk.sent()
    open_talk.say([1, codes.OK, 60, [ops.HELD, 60, 60, 0]])
    open_talk.conversation.wake(9_000)
    assert changes == [ClaimState.HELD, ClaimState.GONE]
    assert ops.RELEASE not in [frame[0] for frame in open_talk.sent(now=9_000)]
    for _ in range(2):  # once is enough
        open_talk.conversation.claims.abandon(claim)
    assert open_talk.sent(now=9_100) == [[ops.RELEASE, 3, 3, "/l", 60]]


def test_a_lock_is_not_held_from_when_it_is_given_back(open_talk):
    changes = []
    claim = open_talk.lock(changes)
    open_talk.sent()
    open_talk.say([1, codes.OK, 60, [ops.HELD, 60, 60, 0]])
    open_talk.conversation.claims.release(claim, open_talk.done)
    assert claim.state is ClaimState.GONE
    assert changes == [ClaimState.HELD], "who gives it back need not be told"


def test_a_waiting_claim_outlives_the_lease_but_not_the_session(open_talk):
    changes = []
    open_talk.lock(changes)
    open_talk.sent()
    open_talk.say([1, codes.OK, 60, [ops.WAITING, 60, 0, 1]])
    open_talk.conversation.wake(9_000)
    assert changes == [ClaimState.WAITING]
    open_talk.say([ops.GOODBYE, codes.SESSION_EXPIRED, ""], now=9_100)
    assert changes == [ClaimState.WAITING, ClaimState.GONE]


def test_an_abandoned_claim_is_released_as_soon_as_its_answer_is_there(open_talk):
    changes = []
    claim = open_talk.lock(changes)
    open_talk.sent()
    open_talk.conversation.claims.abandon(claim)
    assert open_talk.sent() == []
    open_talk.say([1, codes.OK, 60, [ops.HELD, 60, 60, 0]])
    assert open_talk.sent() == [[ops.RELEASE, 2, 2, "/l", 60]]
    assert changes == []


def test_an_abandoned_claim_that_was_never_sent_leaves_nothing(open_talk):
    claim = open_talk.lock([])
    open_talk.conversation.claims.abandon(claim)
    assert open_talk.sent() == []


def test_a_refused_acquire_tells_why(open_talk):
    changes = []
    claim = open_talk.lock(changes)
    open_talk.sent()
    open_talk.say([1, codes.LOCKED, 60, None])
    assert changes == [ClaimState.GONE]
    assert claim.code == codes.LOCKED


@pytest.mark.parametrize(("code", "count"), [(codes.OVERLOADED, 1), (codes.STOPPING, 3)])
def test_fewer_long_writes_leave_together_once_a_server_had_no_room(open_talk, code, count):
    talk = open_talk
    talk.say([ops.GOODBYE, code, "x"])
    talk.conversation.end(10)
    talk.conversation.begin(20)
    for _ in range(3):
        value = bytes(WINDOW_BYTES // SHRINK)
        talk.conversation.requests.mutate(ops.SET, ("/a", value, -1, []), talk.done)
    assert [frame[0] for frame in talk.sent(20)].count(ops.SET) == count


def with_a_long_write_in_doubt(talk):
    talk.conversation.requests.mutate(ops.SET, ("/a", bytes(LONG_BYTES), -1, []), talk.done)
    talk.sent()
    talk.conversation.end(10)


@pytest.mark.parametrize("refusal", [codes.NO_QUORUM, codes.OVERLOADED])
def test_the_lease_is_proved_before_a_long_write_is_sent_again(open_talk, refusal):
    """A server that has too much already ends the connection at the write."""
    talk = open_talk
    with_a_long_write_in_doubt(talk)
    talk.conversation.begin(15)
    talk.conversation.end(15)
    talk.conversation.begin(20)
    assert [frame[0] for frame in talk.sent(20)] == [ops.HELLO]
    talk.welcome(now=30)
    talk.conversation.requests.close(talk.conversation.requests.read(ops.GET, ("/",), talk.done))
    (ping,) = talk.sent(30)
    talk.say([ping[1], refusal, 50, "x"], now=40)
    talk.conversation.wake(200)
    assert talk.sent(200) == [ping]
    talk.say([ping[1], codes.OK, 50, None], now=210)
    assert [frame[0] for frame in talk.sent(210)] == [ops.SET]
    assert talk.conversation.lease.proved_at == 200


def test_a_new_session_is_proof_enough(open_talk):
    talk = open_talk
    with_a_long_write_in_doubt(talk)
    talk.conversation.begin(20)
    talk.say([ops.GOODBYE, codes.SESSION_EXPIRED, "x"], now=30)
    talk.conversation.end(30)
    talk.conversation.begin(40)
    talk.conversation.requests.read(ops.GET, ("/",), talk.done)
    talk.welcome(session=78, now=50)
    assert [frame[0] for frame in talk.sent(50)] == [ops.HELLO, ops.GET]
