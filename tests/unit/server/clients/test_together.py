"""What leaves together, and what has to go by its own transport."""

from coordsvc.server.clients.kernel_send import LOST, PIECE_BYTES_MAX, SENDS_MAX
from coordsvc.server.clients.together import Together


class FakeKernel:
    """Sends nothing; `outcomes` says what came of each call."""

    def __init__(self):
        self.calls = []
        self.outcomes = []
        self.closed = False

    def send(self, descriptors, pieces):
        self.calls.append(list(zip(descriptors, pieces, strict=True)))
        return self.outcomes.pop(0) if self.outcomes else [len(piece) for piece in pieces]

    def close(self):
        self.closed = True


class FakeTransport:
    def __init__(self, unsent=0, *, closing=False):
        self.closing = closing
        self.unsent, self.written, self.aborted = unsent, [], False

    def get_write_buffer_size(self):
        return self.unsent

    def is_closing(self):
        return self.closing

    def write(self, data):
        self.written.append(data)

    def abort(self):
        self.aborted = True


def test_what_is_added_leaves_with_one_call():
    kernel, transport = FakeKernel(), FakeTransport()
    together = Together(kernel)
    together.add(transport, 7, b"one")
    together.add(transport, 8, b"two")
    assert kernel.calls == []
    together.leave()
    together.leave()
    assert kernel.calls == [[(7, b"one"), (8, b"two")]]
    assert transport.written == []
    together.close()
    assert kernel.closed


def test_as_many_as_fit_a_call_leave_at_once():
    kernel = FakeKernel()
    together = Together(kernel)
    for number in range(SENDS_MAX + 1):
        together.add(FakeTransport(), number, b"x")
    assert [len(call) for call in kernel.calls] == [SENDS_MAX]
    together.leave()
    assert kernel.calls[1] == [(SENDS_MAX, b"x")]


def test_nothing_overtakes_what_a_transport_still_holds():
    kernel, behind, large = FakeKernel(), FakeTransport(unsent=1), FakeTransport()
    together = Together(kernel)
    together.add(behind, 7, b"later")
    together.add(large, 8, bytes(PIECE_BYTES_MAX + 1))
    together.leave()
    assert kernel.calls == []
    assert behind.written == [b"later"]
    assert large.written == [bytes(PIECE_BYTES_MAX + 1)]


def test_nothing_is_sent_past_a_transport_that_has_begun_to_drop_what_it_is_given():
    kernel = FakeKernel()
    together = Together(kernel)
    together.add(FakeTransport(closing=True), 7, b"behind a gap")
    together.leave()
    assert kernel.calls == []


def test_what_did_not_leave_is_left_to_the_transport():
    kernel = FakeKernel()
    kernel.outcomes = [[5, 2, -11, LOST]]
    together = Together(kernel)
    whole, half, none, lost = transports = [FakeTransport() for _ in range(4)]
    for number, transport in enumerate(transports):
        together.add(transport, number, b"piece")
    together.leave()
    assert whole.written == []
    assert half.written == [b"ece"]
    assert none.written == [b"piece"]
    assert (lost.written, lost.aborted) == ([], True)
    together.add(whole, 7, b"later")
    together.leave()
    assert kernel.closed, "what it still holds may come out at any time"
    assert whole.written == [b"later"]
