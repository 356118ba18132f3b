"""Native clients that say who they are."""

import pytest

from coordsvc.protocols.native.conversation import NativeConversation
from coordsvc_client.wire import codes, ops
from coordsvc_client.wire.identity import digest_of

BOB = b"bob:secret"
BOBS = [[31, "digest", digest_of(BOB)]]


@pytest.fixture
def bob(house):
    return named(house, BOB)


def named(house, user):
    guest = house.guest()
    guest.hello(user=user)
    return guest


def ask(guest, op, *arguments):
    serial = guest.read(op, *arguments) if op in ops.READS else guest.mutate(op, *arguments)
    (told,) = (message for message in guest.hear() if message[0] == serial)
    return told[1], told[3]


def test_what_is_for_a_user_is_for_nobody_else(house, bob, guest):
    assert ask(bob, ops.CREATE_ACL, "/bobs", b"1", 0, False, 0, BOBS)[0] == codes.OK
    for op, *arguments in (
        (ops.GET, "/bobs"),
        (ops.GET_ACL, "/bobs"),
        (ops.SET, "/bobs", b"2", -1, []),
        (ops.CREATE, "/bobs/c", b"", 0, False, False, 0, []),
        (ops.ACQUIRE, "/bobs", False, True, 0, ""),
        (ops.TXN, [], [[ops.SET, "/bobs", b"3", -1, []]], []),
        (ops.SET_ACL, "/bobs", BOBS, -1),
    ):
        for stranger in (guest, named(house, b"bob:guess")):
            code, value = ask(stranger, op, *arguments)
            assert codes.DENIED in (code, *(each[0] for each in (value or [0, []])[1])), op
        assert ask(bob, op, *arguments)[0] == codes.OK, op


def test_rules_can_be_read_and_changed(house, bob, guest):
    assert ask(bob, ops.PUT, "/shared", b"", False, [])[0] == codes.OK
    assert ask(guest, ops.GET_ACL, "/shared") == (codes.OK, [[[31, "world", "anyone"]], 0])
    rules = [*BOBS, [1, "world", "anyone"]]
    assert ask(bob, ops.SET_ACL, "/shared", rules, -1)[0] == codes.OK
    assert ask(bob, ops.GET_ACL, "/shared") == (codes.OK, [rules, 1])
    assert ask(guest, ops.GET_ACL, "/shared")[1][0][0] == [31, "digest", "bob:x"]
    assert ask(guest, ops.SET, "/shared", b"", -1, [])[0] == codes.DENIED


def test_rules_that_are_none_are_refused_before_the_log(house, bob):
    before = house.replica.applied
    for rules in ([], [[31, "nobody", "x"]], "all"):
        assert ask(bob, ops.SET_ACL, "/", rules, -1)[0] != codes.OK
    assert house.replica.applied == before


def test_a_certificate_names_somebody_too(house, guest):
    talk = house.guest()
    talk.talk = NativeConversation(house.hall, "10.0.0.1:9", (("x509", "CN=eve"),))
    talk.hello()
    rules = [[31, "x509", "CN=eve"]]
    assert ask(talk, ops.CREATE_ACL, "/eves", b"", 0, False, 0, rules)[0] == codes.OK
    assert ask(talk, ops.SET, "/eves", b"", -1, [])[0] == codes.OK
    assert ask(guest, ops.SET, "/eves", b"", -1, [])[0] == codes.DENIED


def test_no_acl_stops_a_super_user(house, bob):
    ask(bob, ops.CREATE_ACL, "/bobs", b"", 0, False, 0, BOBS)
    house.hall.super_digest = digest_of(b"root:toor")
    assert ask(named(house, b"root:toor"), ops.SET, "/bobs", b"", -1, [])[0] == codes.OK


def test_a_rule_also_holds_for_what_a_node_held_before(house, bob, guest):
    start = house.replica.applied
    for path in ("/bobs", "/gone", "/open"):
        ask(bob, ops.PUT, path, b"1", False, [])
    for path in ("/bobs", "/gone"):
        ask(bob, ops.SET_ACL, path, BOBS, -1)
    ask(bob, ops.DELETE, "/gone", -1, False, [])
    ask(bob, ops.PUT, "/gone", b"2", False, [])

    def told(watcher):
        watcher.read(ops.WATCH, "/", ops.WATCH_SUBTREE, start, True)
        events = [message for message in watcher.hear() if message[0] == ops.EVENT]
        return [(path, data) for *_, path, _revision, _stat, data in events]

    after = [("/open", b"1"), ("/gone", b"2")]
    assert told(guest) == [("/bobs", None), ("/gone", None), *after]
    assert told(bob) == [("/bobs", b"1"), ("/gone", b"1"), after[0], ("/gone", b"1"), after[1]]


def test_a_session_that_has_moved_writes_as_where_it_is(house):
    first, moved = house.guest(), house.guest()
    first.hello()
    for path, host in (("/old", "10.0.0.1"), ("/new", "10.0.0.2")):
        ask(first, ops.CREATE_ACL, path, b"", 0, False, 0, [[31, "ip", host]])
    moved.talk, moved.serial = NativeConversation(house.hall, "10.0.0.2:9"), first.serial
    moved.hello(first.talk.session)
    assert ask(moved, ops.SET, "/old", b"", -1, [])[0] == codes.DENIED
    assert ask(moved, ops.SET, "/new", b"", -1, [])[0] == codes.OK


def test_a_listing_that_outlives_its_node_keeps_its_rules(bob, guest):
    for path in ("/bobs", "/bobs/x", "/bobs/y"):
        ask(bob, ops.CREATE_ACL, path, b"", 0, False, 0, BOBS)
    _, (_, cursor) = ask(bob, ops.CHILDREN, "/bobs", 1, None, 0, False)
    ask(bob, ops.DELETE, "/bobs", -1, True, [])
    assert ask(guest, ops.CHILDREN, "/bobs", 0, None, cursor, False)[0] == codes.CURSOR_LOST
    assert ask(bob, ops.CHILDREN, "/bobs", 0, "x", cursor, False) == (codes.OK, [["y"], 0])
