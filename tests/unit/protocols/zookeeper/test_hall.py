"""Codes and counters."""

from collections import Counter

import pytest

from coordsvc.base.vocabulary import codes
from coordsvc.protocols.zookeeper import numbers
from coordsvc.protocols.zookeeper.hall import error_of
from coordsvc.protocols.zookeeper.jute import pack_buffer, pack_string


def test_every_code_has_an_error():
    for code in codes.NAMES:
        assert (error_of(code) == numbers.OK) is (code == codes.OK)
    assert error_of(codes.NO_NODE) == -101
    assert error_of(codes.STALE_TOKEN) == numbers.SYSTEM_ERROR


def test_requests_are_counted(house, guest):
    guest.ask(numbers.PING)
    guest.ask(numbers.PING)
    assert house.hall.requests == {numbers.PING: 2}


def test_what_is_no_operation_is_not_counted(house, guest):
    guest.send(1_234_567)
    assert house.hall.requests == {}


@pytest.mark.parametrize(
    ("last", "body"),
    [(numbers.AUTH, bytes(4) + pack_string("none") + pack_buffer(b"")), (numbers.SASL, bytes(4))],
)
def test_every_error_that_a_client_is_told_is_counted_once(house, guest, last, body):
    missing = pack_string("/missing") + bytes(4)
    for op in sorted(numbers.OP_NAMES.keys() - {numbers.CLOSE_SESSION, numbers.AUTH, numbers.SASL}):
        guest.send(op, missing)
        guest.send(op)
    guest.send(numbers.AUTH)
    guest.send(last, body)
    for _ in range(100):  # some wait for the turn after those before them
        house.turn()
        guest.talk.go_on()
    told = Counter(answer.error for answer in guest.hear() if answer.error)
    assert told.keys() >= {numbers.NO_NODE, numbers.MARSHALLING_ERROR, numbers.AUTH_FAILED}
    assert house.hall.failures == told
    assert told.keys() <= numbers.ERROR_NAMES.keys()
