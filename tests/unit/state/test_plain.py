"""What is plain, and that the parser reads the same from its bytes.

Members with different programs, or versions of msgspec, may take different ways for one entry.
"""

import random
import struct
import tracemalloc

import msgpack
import pytest
from msgspec.structs import astuple

from coordsvc.base import limits
from coordsvc.base.vocabulary import codes, ops
from coordsvc.protocols.native.reads import read_request
from coordsvc.state import foreign, parsing, plain, plain_commands, versions
from coordsvc.state.acl import IDENTITIES_MAX
from coordsvc.state.commands import Transaction
from coordsvc_client.wire.framing import decode

SET = [ops.SET, "/a", b"x", -1, []]
CHECKS = [
    [ops.CHECK_VERSION, "/a", 4],
    [ops.CHECK_TOKEN, "/l", 7],
    [ops.CHECK_EXISTS, "/a", True],
    [ops.CHECK_DATA, "/a", b"y"],
    [ops.CHECK_MZXID, "/a", 8],
    [ops.CHECK_CZXID, "/a", 9],
]
WHO = [["ip", "10.0.0.1"], ["digest", "a:b"]]
SENT = [
    [ops.CREATE, 5, 3, "/a", b"x", ops.EPHEMERAL, False, True, 0, []],
    [ops.PUT, 5, 3, "/ä", b"x", True, []],
    [ops.SET, 5, 3, "/a", b"x", -1, []],
    [ops.DELETE, 5, 3, "/a", -1, True, []],
    [ops.ACQUIRE, 5, 3, "/a", True, False, 9, "note"],
    [ops.ACQUIRE, 5, 3, "/a", True, False, 9, "🔒" * plain.NOTE_LENGTH_MAX],
    [ops.RELEASE, 5, 3, "/a", 7],
    [ops.PUT, 5, 3, "/a", b"x", False, [["/l", 7]]],
    [ops.CREATE, 5, 3, "/a", b"x", ops.PERSISTENT, True, False, 0, [["/l", 7]]],
    [ops.SET, 5, 3, "/a", b"x", 0, [["/l", 7]]],
    [ops.DELETE, 5, 3, "/a", 2**63 - 1, False, [["/l", 7]]],
    [ops.TXN, 5, 3, CHECKS, [*CHECKS[:2], SET], [SET]],
    [ops.TXN, 5, 3, [], [SET] * plain.STEPS_MAX, []],
]
ONLY_LOGGED = [
    [ops.MULTI, 5, 3, [CHECKS[0], SET]],
    [ops.AS, 5, 3, WHO, SET],
    [ops.AS, 5, 3, WHO, [ops.ACQUIRE, "/a", True, False, 9, ""]],
    [ops.AS, 5, 3, WHO, [ops.MULTI, [SET]]],
    [ops.AS, 5, 3, WHO, [ops.TXN, CHECKS, [SET], []]],
]
GET = [ops.GET, 5, ops.STALE, 3, "/a"]
NO_PLAIN_VERSIONS = [-2, 2**63, True, None]
NO_PLAIN_GUARDS = [
    None, ["ab"], [["/l"]], [["/l", 1, 1]], [[b"/l", 1]], [["/l", True]], [["/l", -1]],
    [["/l", 2**63]], [["/l", 1], ["/m", 1]],
]  # fmt: skip


def read(reader, data):
    try:
        return reader(data)
    except plain.NOT_PLAIN:
        return None


def as_sent(value):
    """Return what was read as the lists that it was read from."""
    if isinstance(value, plain.Operation):
        return as_sent((value.__struct_config__.tag, *astuple(value)))
    return list(map(as_sent, value)) if isinstance(value, tuple) else value


@pytest.mark.parametrize("request_", SENT)
def test_what_is_plain_may_enter_the_log(request_):
    found = plain.read_mutation(msgpack.packb(request_))
    assert (found.op, found.serial, found.floor) == tuple(request_[:3])
    assert as_sent(found) == request_
    assert parsing.validate(request_) == (codes.OK, "")


@pytest.mark.parametrize("request_", ONLY_LOGGED)
def test_no_client_can_send_what_only_doors_make(request_):
    assert read(plain.read_mutation, msgpack.packb(request_)) is None
    assert as_sent(plain.read_entry(msgpack.packb([9, request_]))) == [9, request_]


@pytest.mark.parametrize(
    "request_",
    [
        [ops.SET, 0, 0, "/a", b"x", -1, []],
        [ops.SET, 1, -1, "/a", b"x", -1, []],
        [ops.SET, 2**63, 1, "/a", b"x", -1, []],
        [float(ops.SET), 1, 1, "/a", b"x", -1, []],
        [True, 1, 1, "/a", b"x", ops.PERSISTENT, False, True, 0, []],
        [ops.SET, 1, 1, "/a", b"x", -1],
        [ops.SET, 1, 1, b"/a", b"x", -1, []],
        [ops.SET, 1, 1, "/a", "x", -1, []],
        [ops.SET, 1, 1, "/a", b"x", -1.0, []],
        *([ops.SET, 1, 1, "/a", b"x", version, []] for version in NO_PLAIN_VERSIONS),
        *([ops.DELETE, 1, 1, "/a", version, False, []] for version in NO_PLAIN_VERSIONS),
        *([*request[:-1], guards] for request in SENT[:4] for guards in NO_PLAIN_GUARDS),
        [ops.SET, 1, 1, "/a", bytes(limits.DATA_BYTES_MAX + 1), -1, []],
        [ops.PUT, 1, 1, "/a", None, True, []],
        [ops.PUT, 1, 1, "/a", b"x", 1, []],
        [ops.CREATE, 1, 1, "/a", b"x", ops.CONTAINER, False, True, 0, []],
        [ops.CREATE, 1, 1, "/a", b"x", ops.PERSISTENT, 1, True, 0, []],
        [ops.CREATE, 1, 1, "/a", b"x", ops.PERSISTENT, False, True, 1, []],
        [ops.CREATE, 1, 1, "/a", b"x", ops.PERSISTENT, False, True, False, []],
        [ops.CREATE, 1, 1, "/a", b"x", False, False, True, 0, []],
        [ops.DELETE, 1, 1, "/a", -1, 0, []],
        [ops.ACQUIRE, 1, 1, "/a", False, True, limits.LOCK_DELAY_MS_MAX + 1, ""],
        [ops.ACQUIRE, 1, 1, "/a", False, True, 0, "x" * (plain.NOTE_LENGTH_MAX + 1)],
        [ops.RELEASE, 1, 1, "/a", -1],
        [ops.RELEASE, 1, 1, "/a", 2**63],
        [ops.RELEASE, 1, 1, "/a", 1, 1],
        [ops.TXN, 1, 1, [SET], [SET], []],
        [ops.TXN, 1, 1, [], [CHECKS[2], SET], []],
        [ops.TXN, 1, 1, [], [SET] * (plain.STEPS_MAX + 1), []],
        [ops.TXN, 1, 1, [CHECKS[0]] * (plain.STEPS_MAX + 1), [SET], []],
        [ops.AS, 1, 1, WHO[:1] * (IDENTITIES_MAX + 1), SET],
        [ops.AS, 1, 1, WHO, [ops.AS, WHO, SET]],
        [ops.AS, 1, 1, WHO, CHECKS[0]],
    ],
)
def test_what_is_not_plain_is_left_to_the_parser(request_):
    assert read(plain.read_mutation, msgpack.packb(request_)) is None
    assert read(plain.read_entry, msgpack.packb([9, request_])) is None


def test_all_that_a_client_sends_is_of_the_first_version():
    assert not plain.MUTATIONS & versions.SINCE.keys()


# Bytes of any kind.

ODD = [
    *map(msgpack.packb, [None, True, False, 0, 1, 2, 3, -1, -2, 2**31, 2**63 - 1, 2**63, 1.0]),
    *map(msgpack.packb, ["", "/b", b"", b"/b", [], [[]], {}, {"path": "/a"}, SET, CHECKS[2]]),
    *map(msgpack.packb, [msgpack.Timestamp(1), msgpack.ExtType(1, b"x")]),
    *(b"\xa1\xff", b"\xa3\xed\xa0\x80", b"\xa2\xc0\xaf", b"\xc1", b""),  # no UTF-8; no value
]


def in_any_form(value, chance, *, odd):
    """Return a value packed, often longer than need be; a share of its parts are other things."""
    if chance.random() < odd:
        return chance.choice(ODD)
    width = chance.choice("...HI")
    if type(value) is list:
        head = {".": 0xDC, "H": 0xDC, "I": 0xDD}[width]
        size = struct.pack(">BI" if head == 0xDD else ">BH", head, len(value))
        parts = b"".join(in_any_form(each, chance, odd=odd) for each in value)
        return (msgpack.Packer().pack_array_header(len(value)) if width == "." else size) + parts
    if width == "." or type(value) is bool:
        return msgpack.packb(value)
    if type(value) is int:
        is_signed = value < 0 or width == "H"
        return struct.pack(">Bq", 0xD3, value) if is_signed else struct.pack(">BQ", 0xCF, value)
    head, data = (0xDA, value.encode()) if type(value) is str else (0xC5, value)
    return struct.pack(">B" + width, head + (width == "I"), len(data)) + data


def hostile(values, count=10_000):
    chance = random.Random(1)
    for _ in range(count):
        data = bytearray(in_any_form(chance.choice(values), chance, odd=chance.choice((0, 0.05))))
        for _ in range(chance.choice((0, 0, 1, 2))):
            at = chance.randrange(len(data) + 1)
            data[at : at + chance.randrange(2)] = chance.randbytes(chance.randrange(2))
        yield bytes(data)


def taken_by(reader, values):
    taken = [(data, found) for data in hostile(values) if (found := read(reader, data)) is not None]
    assert 1_000 < len(taken) < 9_000, "both must be tried: what is plain, and what is not"
    return taken


def parsed(request):
    if request[0] == ops.MULTI:
        return Transaction([], foreign.parse(request, internal=False).steps, [])
    return parsing.parse(request, internal=False)


def test_the_parser_reads_the_same_from_whatever_entry_is_plain():
    for data, found in taken_by(plain.read_entry, [[9, each] for each in SENT + ONLY_LOGGED]):
        if found[1].floor > found[1].serial:
            continue
        session, _, _, request = parsing.read_entry(data)
        assert repr(as_sent(found)) == repr([session, request]), data  # True is not 1
        operation = found[1]
        if request[0] == ops.AS:
            request, operation = foreign.sender_of(request)[1], operation.operation
        assert repr(plain_commands.command_of(operation)) == repr(parsed(request)), data


def test_whatever_mutation_is_plain_is_valid():
    for data, found in taken_by(plain.read_mutation, SENT):
        assert repr(as_sent(found)) == repr(decode(data)), data
        code, _ = parsing.validate(decode(data), versions.CZXID_IS_CHECKED)
        assert (code == codes.OK) == (found.floor <= found.serial), data


def test_whatever_get_is_plain_is_one():
    for data, found in taken_by(plain.read_get, [GET]):
        request = decode(data)
        assert repr(list(found)) == repr(request), data
        assert request[0] == ops.GET
        assert request[1] >= 1
        read_request(*request[:2], request)


def with_one_array_long(value, count):
    """Yield `value` once for each array of arrays in it, with its first item there many times."""
    if type(value) is list:
        if value and type(value[0]) is list:
            yield value[:1] * count
        for at, item in enumerate(value):
            for long in with_one_array_long(item, count):
                yield [*value[:at], long, *value[at + 1 :]]


def test_nothing_is_made_of_a_long_array_wherever_it_stands():
    longs = [long for each in SENT + ONLY_LOGGED for long in with_one_array_long(each, 5_000)]
    assert longs
    entries = [msgpack.packb([9, each]) for each in longs]
    tracemalloc.start()
    try:
        for entry in entries:
            read(plain.read_entry, entry)
        _, most = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert most < 32 * limits.KIB
