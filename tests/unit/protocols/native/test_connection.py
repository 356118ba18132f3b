"""What goes to a native client, with a real replica behind it."""

import io

import pytest

from coordsvc.base import limits
from coordsvc.protocols.native.conversation import TAKING_MS
from coordsvc.protocols.native.reads import Attach
from coordsvc.replica.health.health import DIFFERS, IN_ARREARS
from coordsvc.replica.reads.behind import GREETINGS_PER_TURN_MAX
from coordsvc.state.events import Event
from coordsvc_client.wire import ops
from coordsvc_client.wire.framing import PROGRESS_BYTES, encode_frame
from tests.unit.protocols.native.conftest import SERVERS


def test_a_grant_is_passed_on_to_who_waits(house, guest):
    other = house.guest()
    other.hello()
    acquire = (ops.ACQUIRE, "/lock", False, True, 0, "")
    guest.mutate(*acquire)
    (answer,) = guest.hear()
    other.mutate(*acquire)
    other.hear()
    guest.mutate(ops.RELEASE, "/lock", answer[3][1])
    guest.hear()
    (grant,) = other.hear()
    assert (grant[0], grant[1], grant[3]) == (ops.LOCK_EVENT, "/lock", ops.HELD)
    assert grant[4] > answer[3][2], "tokens grow"


def test_who_leads_is_passed_on(house, guest):
    guest.talk.leader_changed("b", 7)
    guest.talk.leader_changed(None, 8)
    assert guest.hear() == [
        [ops.LEADER, "b", "b.example:1", 7, SERVERS, house.machine.cluster_id],
        [ops.LEADER, "", "", 8, SERVERS, house.machine.cluster_id],
    ]


def test_who_waits_unread_is_told_who_leads_once_until_that_has_left(guest):
    for _ in range(2):
        guest.talk.show_life()
    assert [each[:2] for each in guest.hear()] == [[ops.LEADER, "a"]]


def test_who_sends_a_long_request_hears_now_and_then_that_it_gets_on(house, guest):
    def hears(size, after_ms):
        guest.talk.receive_data(stream.read(size), house.now + after_ms)
        return guest.sent() == [[ops.TAKING]]

    frame = encode_frame([ops.GET, 1, ops.STALE, 0, "/" + "a" * 8 * PROGRESS_BYTES])
    stream = io.BytesIO(2 * frame)
    assert not hears(PROGRESS_BYTES, 0)
    assert not hears(PROGRESS_BYTES, TAKING_MS - 1)
    assert hears(1, TAKING_MS)
    assert not hears(PROGRESS_BYTES, 2 * TAKING_MS - 1)
    assert hears(1, 2 * TAKING_MS)
    assert not hears(PROGRESS_BYTES - 1, 3 * TAKING_MS), "that only trickles"
    assert not hears(len(frame) - stream.tell(), 3 * TAKING_MS)
    assert not hears(PROGRESS_BYTES, 9 * TAKING_MS), "the next has only begun"


def test_no_sign_of_life_comes_before_the_welcome_or_beside_an_answer(house, guest):
    stranger = house.guest()
    guest.send([ops.PING, 1, ops.STALE, 0])
    for each in (stranger, guest):
        each.talk.show_life()
    assert (stranger.hear(), [each[0] for each in guest.hear()]) == ([], [1])


def test_who_leads_is_worded_once_for_all_and_sent_in_slices(house, guest):
    other = house.guest()
    other.hello()
    hall, servers = house.hall, iter([["first:1"], ["second:1"]])
    hall.servers = lambda: next(servers)
    for told in ("first:1", "second:1"):  # the members may change under the same leader
        hall.replica.desk.tell_who_leads("b", 7)
        assert {guest.talk, other.talk} <= set(hall.told) - set(hall.dirty)
        news = [ops.LEADER, "b", "b.example:1", 7, [told], house.machine.cluster_id]
        assert guest.hear() == other.hear() == [news]


def test_greetings_beyond_a_turn_s_share_ask_for_the_next(house, guest):
    replica, served = house.replica, []
    for _ in range(GREETINGS_PER_TURN_MAX + 1):
        other = house.guest().talk
        replica.reads.add_behind(other, 0, Attach(guest.talk.session + 99, b""), 0, 10**9)
        served.append(other)
    assert replica.catch_up(house.now)
    assert [each.closed for each in served[-2:]] == [True, False]
    assert not replica.catch_up(house.now)
    assert served[-1].closed


def test_a_client_that_is_gone_is_forgotten(house, guest):
    guest.read(ops.WATCH, "/", ops.WATCH_SUBTREE, 0, False)
    guest.put("/a")
    guest.talk.lost()
    house.turn()
    assert guest.talk.closed
    assert len(house.replica.watches) == 0
    assert "/a" in house.replica.machine.tree.nodes, "what it sent takes effect"
    assert house.replica.desk.attached == {}


def test_answers_too_large_for_one_frame_come_in_several(guest):
    for name in "abcde":
        guest.put(f"/{name}", bytes(limits.DATA_BYTES_MAX))
        guest.hear()
    for name in "abcde":
        guest.read(ops.GET, f"/{name}")
    guest.house.turn()
    data = guest.talk.data_to_send()
    assert int.from_bytes(data[:4], "big") <= limits.FRAME_BYTES_MAX
    assert len(data) > limits.FRAME_BYTES_MAX


def test_a_greeting_that_waits_is_a_sign_of_life_if_it_has_the_password(house, guest):
    session, touched = guest.talk.session, []
    house.replica.touch = lambda session, _now: touched.append(session)
    for password, due in ((b"a guess!", []), (b"password", [session])):
        house.guest().send([ops.HELLO, ops.MAGIC, [1], session, password, 2_000, 0, "me", b""])
        assert touched == due


@pytest.mark.parametrize(("refusal", "counts"), [(IN_ARREARS, True), (DIFFERS, False)])
def test_so_is_one_that_is_turned_away_for_a_while(house, guest, refusal, counts):
    session, touched, again = guest.talk.session, [], house.guest()
    house.replica.touch = lambda session, _now: touched.append(session)
    house.replica.health.refusal = refusal
    again.send([ops.HELLO, ops.MAGIC, [1], session, b"password", 2_000, 0, "me", b""])
    assert again.talk.closed
    assert touched == [session] * counts


def test_an_event_that_is_not_packed_yet_counts_towards_the_outbox_with_path_and_data(guest):
    event = Event(ops.CHANGED, "/" + "a" * 999, 7, (0,) * 13, bytes(20_000))
    guest.talk.notify(1, event)
    before = guest.talk.unsent_bytes
    guest.talk.notify(2, event)
    assert guest.talk.unsent_bytes - before == 21_000
