"""Access control lists: who matches, what is valid, and that equal ones are one object."""

from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from coordsvc.base.vocabulary import codes
from coordsvc.server.clients.sockets import CONNECTIONS_MAX
from coordsvc.state import acl
from coordsvc.state.arguments import MalformedCommand

ANYONE = ("world", "anyone")


def allows(entries, who, wanted=acl.READ):
    return acl.Acl(tuple(entries)).allows(tuple(who), wanted)


def test_the_open_acl_is_none_and_others_are_shared():
    assert acl.acl_of(((31, *ANYONE),)) is None
    entries = ((1, *ANYONE), (31, "digest", "a:b"))
    assert acl.acl_of(entries) is acl.acl_of(tuple(entries))
    assert acl.entries_of(acl.acl_of(entries)) == entries
    assert acl.entries_of(None) == acl.OPEN


@pytest.mark.parametrize(
    ("entry", "who", "expected"),
    [
        ((31, *ANYONE), [], True),
        ((2, *ANYONE), [], False),
        ((31, "digest", "a:b"), [("digest", "a:b")], True),
        ((31, "digest", "a:b"), [("digest", "a:c")], False),
        ((31, "digest", "a:b"), [("sasl", "a:b")], False),
        ((31, "ip", "10.0.0.1"), [("ip", "10.0.0.1")], True),
        ((31, "ip", "10.0.0.0/8"), [("ip", "10.9.8.7")], True),
        ((31, "ip", "10.0.0.0/8"), [("ip", "11.9.8.7")], False),
        ((31, "ip", "10.0.0.0/8"), [("ip", "nonsense"), ("digest", "10.0.0.1")], False),
        ((31, "ip", "::1"), [("ip", "::1")], True),
        ((31, "ip", "::/0"), [("ip", "0.0.0.1")], False),
        ((31, "ip", "0.0.0.0/0"), [("ip", "::1")], False),
        ((0, "digest", "a:b"), [acl.SUPER], True),
    ],
)
def test_who_matches_an_entry(entry, who, expected):
    assert allows([entry], who) is expected


def test_the_same_question_is_answered_without_another_look():
    """A multi asks it 32,768 times in one go, and an ACL may name 256 networks."""
    acl._number_of.cache_clear()
    guard = acl.Acl(tuple((acl.READ, "ip", f"10.{number}.0.0/16") for number in range(256)))
    who = (("ip", "11.0.0.1"),)
    for _ in range(1_000):
        assert not guard.allows(who, acl.READ)
        assert not guard.allows(who, acl.WRITE)
    looks = acl._number_of.cache_info()
    assert looks.hits + looks.misses == 1
    assert guard.allows((("ip", "10.7.0.1"),), acl.READ), "somebody else is another question"
    assert not guard.allows(who, acl.READ)


def test_for_a_crowd_the_entries_are_gone_through_once_and_each_address_is_read_once():
    class Counted(tuple):
        __slots__ = ()

        def __iter__(self):
            looks.append(None)
            return super().__iter__()

    looks = []
    acl._net.cache_clear()
    acl._number_of.cache_clear()
    guard = acl.Acl(Counted((acl.READ, "ip", f"10.{number}.0.0/16") for number in range(256)))
    looks.clear()
    crowd = [(("ip", f"10.255.{at // 256}.{at % 256}"),) for at in range(CONNECTIONS_MAX)]
    assert all(guard.allows(who, acl.READ) for who in crowd * 2)
    assert len(looks) == 1
    assert acl._net.cache_info().misses == 0
    assert acl._number_of.cache_info().misses == len(crowd)


# Few bits, at both ends of an address, so that networks and families meet.
ADDRESSES = st.sampled_from(
    [
        str(kind(high << shift | low))
        for kind, shift in ((IPv4Address, 30), (IPv6Address, 126))
        for high in range(4)
        for low in range(4)
    ]
)
LENGTHS = st.sampled_from(["", *(f"/{n}" for n in (0, 1, 2, "03", 30, 31, 32, 33, 126, 127, 128))])
NAMED = st.tuples(st.sampled_from(["digest", "sasl", "x509"]), st.sampled_from(["a:b", "::1"]))
NETWORKS = st.tuples(st.just("ip"), st.builds(str.__add__, ADDRESSES, LENGTHS))
ENTRIES = st.builds(
    lambda perms, whom: (perms, *whom), st.integers(-1, 32), NETWORKS | NAMED | st.just(ANYONE)
)
WHO = st.lists(st.tuples(st.just("ip"), ADDRESSES | st.just("nonsense")) | NAMED, max_size=3)


def is_named(scheme, name, who):
    """The rule, entry by entry."""
    if scheme != "ip":
        return scheme == "world" or (scheme, name) in who
    addresses = [ip_address(each) for kind, each in who if kind == "ip" and each != "nonsense"]
    try:
        return any(address in ip_network(name, strict=False) for address in addresses)
    except ValueError:
        return False


@settings(max_examples=500)
@given(st.lists(ENTRIES, max_size=5), st.lists(WHO, min_size=1, max_size=4))
def test_everybody_has_what_the_entries_that_name_them_give_and_no_more(entries, crowd):
    guard = acl.Acl(tuple(entries))
    for who in crowd:
        given_ones = [perms for perms, scheme, name in entries if is_named(scheme, name, who)]
        for wanted in (acl.READ, acl.WRITE, acl.CREATE, acl.DELETE, acl.READ | acl.ADMIN):
            assert guard.allows(tuple(who), wanted) is any(each & wanted for each in given_ones)


def test_a_plain_network_is_valid_without_making_one():
    """A multi may name a quarter of a million of them."""
    acl._net.cache_clear()
    names = ["0.0.0.0", "255.249.199.99", "10.0.0.0/8", "1.2.3.4/32", "1.2.3.4/0"]
    assert not acl.fault_of(tuple((31, "ip", name) for name in names))
    assert acl._net.cache_info().misses == 0
    for name in ("256.0.0.1", "01.2.3.4", "1.2.3", "1.2.3.4.5", "1.2.3.4/33", "1.2.3.4\n"):
        assert acl.fault_of(((31, "ip", name),)), name


def test_networks_of_the_two_families_that_begin_alike_are_two():
    entries = [(acl.READ, "ip", "10.0.0.0/8"), (acl.WRITE, "ip", "a00::/8")]
    for address, has in (("10.0.0.1", acl.READ), ("a00::1", acl.WRITE)):
        for wanted in (acl.READ, acl.WRITE):
            assert allows(entries, [("ip", address)], wanted) is (wanted == has)


def test_any_entry_with_the_permission_will_do():
    entries = [(acl.READ, *ANYONE), (acl.WRITE, "digest", "a:b")]
    assert allows(entries, [("digest", "a:b")], acl.WRITE)
    assert not allows(entries, [], acl.WRITE)
    assert allows(entries, [], acl.READ | acl.ADMIN)


@pytest.mark.parametrize(
    "entries",
    [
        [],
        [(31, "world", "me")],
        [(31, "digest", "nopassword")],
        [(31, "digest", "a:b:c")],
        [(31, "digest", "a:")],
        [(31, "ip", "10.0.0.300")],
        [(31, "ip", "10.0.0.0/33")],
        [(31, "ip", "10.0.0.0/255.0.0.0")],
        [(31, "auth", "")],
        [(31, "super", "")],
        [(31, "sasl", "")],
        [(31, "x509", "x" * 2_000)],
        [(2**31, *ANYONE)],
        [(31, *ANYONE)] * 300,
    ],
)
def test_what_names_nobody_is_refused(entries):
    assert acl.fault_of(tuple(entries))
    with pytest.raises(MalformedCommand) as caught:
        acl.read_acl([list(entry) for entry in entries])
    assert caught.value.code == codes.INVALID_ACL


@pytest.mark.parametrize("perms", [0, 31, 64, -1])
def test_permissions_may_be_none_or_unknown(perms):
    assert not acl.fault_of(((perms, *ANYONE),))


@pytest.mark.parametrize("value", [None, [1], [[1, "world"]], [[True, *ANYONE]], [["1", *ANYONE]]])
def test_another_shape_is_malformed(value):
    with pytest.raises(MalformedCommand) as caught:
        acl.read_acl(value)
    assert caught.value.code == codes.MALFORMED


def test_an_address_is_an_identity():
    assert acl.who_at("10.0.0.1:22") == (("ip", "10.0.0.1"),)
    assert acl.who_at("::1:22") == (("ip", "::1"),)
    assert acl.who_at("") == ()
