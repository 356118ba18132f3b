"""Connections by address."""

import pytest

from coordsvc.server.clients.hosts import Hosts


def test_each_address_has_its_own_room_and_leaves_nothing_behind():
    hosts = Hosts(2)
    assert [hosts.admit(host) for host in "aaab"] == [True, True, False, True]
    hosts.dismiss("a")
    assert hosts.admit("a")
    for host in "aab":
        hosts.dismiss(host)
    assert hosts.connections == {}


@pytest.mark.parametrize(("most", "host"), [(0, "a"), (1, "")])
def test_nothing_is_counted_without_a_limit_or_an_address(most, host):
    hosts = Hosts(most)
    assert [hosts.admit(host), hosts.admit(host), hosts.connections] == [True, True, {}]
