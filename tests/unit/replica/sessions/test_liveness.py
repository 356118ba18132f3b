"""The leader's clocks."""

from hypothesis import given, settings
from hypothesis import strategies as st

from coordsvc.replica.sessions.liveness import (
    LAPSED_AT_ONCE_MAX,
    OWNED_AT_ONCE_MAX,
    SPARE_DEADLINES,
    Liveness,
)


def leading(now=0, **timeouts):
    liveness = Liveness()
    liveness.lead({int(key[1:]): value for key, value in timeouts.items()}, now)
    return liveness


def test_a_new_leader_gives_every_session_a_full_timeout():
    liveness = leading(now=1_000, s1=100, s2=50)
    assert liveness.lapse(1_049) == []
    assert liveness.lapse(1_050) == [2]
    assert liveness.lapse(1_100) == [1]
    assert liveness.lapsed_total == 2


def test_a_leader_whose_state_is_replaced_learns_of_sessions_and_takes_back_no_expiry():
    liveness = leading(s1=100, s2=100, s3=900, s5=500)
    liveness.heard(2, 50)
    assert liveness.lapse(100) == [1]
    liveness.learn({1: 100, 3: 900, 4: 100, 5: 1_000}, 120)
    assert not liveness.heard(1, 121), "its expiry is in the log"
    assert liveness.remaining_ms(2, 121) is None
    assert liveness.remaining_ms(3, 121) == 779
    assert liveness.remaining_ms(5, 121) == 999
    assert liveness.lapse(220) == [4]


def test_a_sign_of_life_starts_the_timeout_anew():
    liveness = leading(s1=100)
    assert liveness.heard(1, 90)
    assert liveness.lapse(100) == []
    assert liveness.remaining_ms(1, 100) == 90
    assert liveness.lapse(190) == [1]


def test_a_sign_of_life_with_an_earlier_time_shortens_no_lease():
    liveness = leading(s1=100)
    liveness.heard(1, 90)
    liveness.heard(1, 40)
    assert (liveness.lapse(189), liveness.lapse(190)) == ([], [1])


def test_a_sign_of_life_after_the_lapse_comes_too_late():
    liveness = leading(s1=100)
    liveness.lapse(100)
    assert not liveness.heard(1, 101)
    assert list(liveness.lapsed) == [1]
    assert liveness.lapse(500) == [], "proposed once"
    liveness.ended(1)
    assert not liveness.lapsed
    assert liveness.heard(1, 102), "an unknown session is no matter for the clocks"
    assert liveness.remaining_ms(1, 102) is None


def test_time_in_which_the_leader_stood_still_is_nobody_s_silence():
    liveness = leading(s1=3_000, s2=3_000)
    liveness.lapse(1_000)
    liveness.heard(2, 1_040)
    assert liveness.lapse(9_000) == []
    assert liveness.remaining_ms(1, 9_000) == 2_000
    assert liveness.remaining_ms(2, 9_000) == 3_000
    for now in range(9_050, 11_000, 50):
        assert liveness.lapse(now) == []
    assert liveness.lapse(11_000) == [1], "who is dead is so after its timeout all the same"


def test_sessions_come_and_go():
    liveness = leading()
    liveness.opened(5, 100, 10)
    assert liveness.remaining_ms(5, 60) == 50
    assert liveness.remaining_ms(5, 600) == 0
    liveness.ended(5)
    assert liveness.lapse(1_000) == []


def test_a_session_that_moves_a_hundred_times_is_looked_at_as_often_as_others():
    liveness = leading()
    for now in range(100):
        liveness.opened(5, 100, now)
    assert len(liveness._heap) == 1
    liveness.opened(5, 50, 100)
    assert liveness.lapse(149) == []
    assert liveness.lapse(150) == [5]


def test_a_follower_keeps_no_clocks():
    liveness = leading(s1=100, s2=200)
    liveness.lapse(100)
    liveness.follow()
    assert not liveness.lapsed
    assert liveness.lapse(200) == []


steps = st.lists(st.tuples(st.integers(1, 4), st.integers(0, 60)), max_size=40)


@settings(max_examples=60, deadline=None)
@given(steps)
def test_no_session_lapses_within_its_timeout_nor_is_one_forgotten(steps):
    timeouts = {1: 50, 2: 100, 3: 150}
    liveness = Liveness()
    liveness.lead(timeouts, 0)
    heard, now, gone = dict.fromkeys(timeouts, 0), 0, set()
    for session, after in steps:
        now += after
        for over in liveness.lapse(now):
            assert now - heard[over] >= timeouts[over]
            gone.add(over)
        if session in timeouts and session not in gone:
            assert liveness.heard(session, now)
            heard[session] = now
        for alive in timeouts.keys() - gone:
            assert now - heard[alive] < timeouts[alive]


def test_a_session_that_goes_on_with_a_shorter_timeout_lapses_by_that():
    liveness = Liveness()
    liveness.opened(7, 10_000, 0)
    liveness.opened(7, 1_000, 100)
    assert [now for now in range(0, 2_000, 100) if liveness.lapse(now)] == [1_100]


def test_sessions_that_have_ended_are_not_kept_until_they_would_have_lapsed():
    liveness = leading(s1=100, s2=100)
    liveness.heard(2, 30)
    for session in range(3, 3 * SPARE_DEADLINES):
        liveness.opened(session, 3_600_000, 40)
        liveness.ended(session)
    assert len(liveness._heap) < 1.1 * SPARE_DEADLINES
    assert [liveness.lapse(now) for now in (99, 100, 129, 130)] == [[], [1], [], [2]]


def test_thousands_lapse_a_share_at_a_time_and_who_is_heard_before_its_turn_lives():
    liveness, last = Liveness(), LAPSED_AT_ONCE_MAX + 2
    liveness.lead(dict.fromkeys(range(1, last + 1), 100), 0)
    assert liveness.lapse(100) == list(range(1, last - 1))
    assert liveness.heard(last, 120)
    assert liveness.lapse(150) == [last - 1]
    assert liveness.lapse(219) == []
    assert liveness.lapse(220) == [last]


def test_who_own_much_lapse_when_those_before_them_are_gone():
    liveness = leading(s1=100, s2=101, s3=102, s4=103, s5=104)
    half = OWNED_AT_ONCE_MAX // 2
    owned = {1: half, 2: half, 3: 10 * half, 4: half, 5: 0}.get
    assert liveness.lapse(150, owned) == [1, 2]
    assert liveness.lapse(200, owned) == []
    liveness.ended(1)
    assert liveness.lapse(250, owned) == [3], "however much that is"
    liveness.ended(2)
    liveness.ended(3)
    assert liveness.lapse(300, owned) == [4, 5]
