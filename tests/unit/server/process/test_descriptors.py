import fcntl
import resource

import pytest

from coordsvc.server.process.descriptors import high_copy, left_for_clients, raise_limit


@pytest.fixture
def limit(monkeypatch):
    """The limits of a process, soft and hard."""
    limits = [1_024, 4_096]

    def set_limit(_kind, wanted):
        if wanted[0] > 100_000:
            raise ValueError("not permitted")
        limits[:] = wanted

    monkeypatch.setattr(resource, "getrlimit", lambda _kind: tuple(limits))
    monkeypatch.setattr(resource, "setrlimit", set_limit)
    return limits


def test_as_many_are_taken_as_there_are(limit):
    raise_limit()
    assert limit == [4_096, 4_096]


def test_a_limit_that_is_not_granted_is_left(limit):
    limit[1] = 1 << 40
    raise_limit()
    assert limit[0] == 1_024


@pytest.mark.parametrize(
    ("most", "left"), [(1_024, 896), (80, 40), (resource.RLIM_INFINITY, 1 << 30)]
)
def test_the_node_keeps_some_for_itself(limit, most, left):
    limit[0] = most
    assert left_for_clients() == left


@pytest.mark.parametrize(
    ("most", "least"),
    [(1_024, None), (4_096, 4_080), (1 << 20, 20_464), (resource.RLIM_INFINITY, 20_464)],
)
def test_a_copy_lies_above_the_clients_if_there_can_be_many(limit, monkeypatch, most, least):
    limit[0] = most
    monkeypatch.setattr(fcntl, "fcntl", lambda _descriptor, _command, least: least)
    assert high_copy(3) == least


@pytest.mark.parametrize("closed", [-1, 1 << 29])
def test_what_cannot_be_copied_does_without(limit, closed):
    limit[0] = 4_096
    assert high_copy(closed) is None
