"""Conversations for tests of sockets."""


class EchoTalk:
    """Sends back what it hears; closes when it hears `bye`."""

    made: list = []  # noqa: RUF012

    def __init__(self, hall, address, known_as=()):
        self.hall, self.address, self.known_as = hall, address, known_as
        self.out, self.closed, self.gone, self.stuck = b"", False, False, []
        self.waits_for_greeting, self.clogged, self.silent = True, False, False
        self.went_on = self.signs = self.vouched = self.unsent_bytes = self.missing_bytes = 0
        self.made.append(self)

    def receive_data(self, data, now):
        if data == b"wrong":
            raise AssertionError(data)
        self.waits_for_greeting = False
        self.out += data
        self.closed = data.endswith(b"bye")
        self.hall.dirty.append(self)

    def data_to_send(self):
        data, self.out = self.out, b""
        return data

    def show_life(self):
        self.signs += 1

    def vouch(self):
        self.vouched += 1

    def go_on(self):
        self.went_on += 1

    def lost(self):
        self.gone = True

    def congested(self, is_so):
        self.stuck.append(is_so)

    def is_silent(self, now):
        return self.silent


class ZooKeeperTalk(EchoTalk):
    pass
