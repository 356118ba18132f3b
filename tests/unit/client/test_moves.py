"""When to try for the leader."""

from coordsvc_client.moves import MOVE_PAUSE_MS, MOVE_PAUSE_MS_MAX, SHUN_MS, Moves


def test_a_leader_without_a_name_or_an_address_is_not_tried():
    assert Moves().is_due("a", "a:1", 0)
    assert not Moves().is_due("", "a:1", 0)
    assert not Moves().is_due("a", "", 0)


def test_an_attempt_that_came_to_nothing_is_followed_by_a_pause():
    moves = Moves()
    moves.tried(100)
    assert not moves.is_due("a", "a:1", 99 + MOVE_PAUSE_MS)
    assert moves.is_due("a", "a:1", 100 + MOVE_PAUSE_MS)


def test_moves_that_do_not_arrive_become_rarer_up_to_a_bound():
    moves, times = Moves(), []
    for now in range(0, 1_000_000, 1_000):
        if moves.is_due("a", "a:1", now):
            times.append(now // 1_000)
            moves.tried(now)
            moves.moved("a", now)
            moves.served_by("b")
    assert times == [0, 5, 15, 35, 75, 155, 315, 615, 915]
    assert times[-1] - times[-2] == MOVE_PAUSE_MS_MAX // 1_000


def test_another_leader_is_tried_at_once_and_with_the_shortest_pause():
    moves = Moves()
    for _ in range(3):
        moves.tried(0)
        moves.moved("a", 0)
    assert moves.is_due("b", "b:1", 0)
    moves.moved("b", 0)
    assert moves.is_due("b", "b:1", MOVE_PAUSE_MS)


def test_a_leader_that_has_served_is_gone_back_to_at_once():
    moves = Moves()
    moves.moved("a", 0)
    moves.served_by("a")
    assert moves.is_due("a", "a:1", 0)


def test_a_server_that_was_silent_is_known_by_its_name_or_its_address():
    moves = Moves()
    moves.shun("a", "a:1", 0)
    assert not moves.is_due("a", "other:1", SHUN_MS - 1)
    assert not moves.is_due("other", "a:1", SHUN_MS - 1)
    assert moves.is_due("b", "b:1", 0)
    assert moves.is_due("a", "a:1", SHUN_MS)
