from coordsvc.base import limits
from coordsvc.protocols.native.backlog import Backlog, is_ping
from coordsvc_client.requests import RequestQueue, ignore
from coordsvc_client.wire import ops


def test_it_is_full_of_many_requests_or_of_long_ones():
    many, long = Backlog(), Backlog()
    assert many.add([b"a"] * limits.REQUESTS_IN_FLIGHT_MAX) == 1
    assert long.add([bytes(limits.FRAME_BYTES_MAX)]) == 1
    assert many.add([b"b"]) > 1
    assert long.add([b"b"]) > 1
    assert many.bodies[-2:] == [b"a", b"b"]


def test_the_pings_of_our_client_are_known_unread():
    requests, frames = RequestQueue(), []
    requests.read(ops.PING, (), ignore)
    requests.read(ops.STATUS, (), ignore)
    requests.fill(frames, 7, 0)
    assert [is_ping(frame[4:]) for frame in frames] == [True, False]
