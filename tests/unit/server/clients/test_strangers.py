"""Those who have no key yet. How they get one is in the tests of the port."""

import asyncio
import socket
import ssl

from coordsvc.server.clients.hosts import Hosts
from coordsvc.server.clients.strangers import Strangers


async def test_a_stranger_takes_up_room_of_its_host_until_it_is_broken_off():
    hosts, tls = Hosts(1), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    strangers = Strangers(hosts)
    first, caller = socket.socketpair()
    with first, caller, socket.socket() as second:
        first.setblocking(False)
        for own in (first, second):
            strangers.meet(asyncio.Protocol(), own, tls, host="there", within_s=60)
        await asyncio.sleep(0)
        assert (hosts.connections, second.fileno()) == ({"there": 1}, -1)
        strangers.close()
        await asyncio.wait(strangers.agreeing, timeout=5)
        assert (hosts.connections, strangers.waiting, first.fileno()) == ({}, {}, -1)
