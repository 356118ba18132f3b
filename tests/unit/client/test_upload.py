import socket
import sys

import pytest

from coordsvc_client.upload import FEW, Upload, unacknowledged


def test_it_moves_while_less_is_left_each_time():
    upload = Upload()
    assert not upload.moves(5 * FEW, -1), "nobody knows yet"
    assert upload.moves(4 * FEW, -1)
    assert not upload.moves(4 * FEW, -1)
    assert upload.moves(0, -1)
    assert not upload.moves(0, -1)


def test_a_few_bytes_that_went_prove_nothing():
    upload = Upload()
    upload.moves(FEW, -1)
    assert not upload.moves(0, -1)


@pytest.mark.skipif(sys.platform != "linux", reason="others do not tell")
def test_what_the_socket_still_holds_counts():
    with socket.create_server(("127.0.0.1", 0)) as server:
        with socket.create_connection(server.getsockname()) as client:
            with server.accept()[0] as other:
                assert unacknowledged(client.fileno()) == 0
                client.setblocking(False)
                with pytest.raises(BlockingIOError):
                    while True:
                        client.send(bytes(1 << 20))
                assert unacknowledged(client.fileno()) > 0
                assert other.recv(1)


@pytest.mark.skipif(sys.platform != "linux", reason="others do not tell")
def test_it_moves_while_bytes_arrive_although_more_are_left_each_time():
    upload = Upload()
    with socket.create_server(("127.0.0.1", 0)) as server:
        with socket.create_connection(server.getsockname()) as client, server.accept()[0] as other:
            assert not upload.moves(2 * FEW, client.fileno())
            assert not upload.moves(3 * FEW, client.fileno())
            client.sendall(b"there")
            other.sendall(other.recv(5))
            assert client.recv(5), "and with it the acknowledgement"
            assert upload.moves(4 * FEW, client.fileno())
            assert not upload.moves(5 * FEW, -1), "as for want of a descriptor"
            assert not upload.moves(6 * FEW, client.fileno())
