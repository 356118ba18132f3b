"""Stands in for the system's resolver: answers what a test says, when it says so."""

import asyncio
import socket
import threading
from typing import NamedTuple


class Held(NamedTuple):
    host: str
    thread: threading.Thread
    go: threading.Event


class NameServer:
    """`answers` has addresses, or an error, by name; other names are left to the system."""

    def __init__(self, monkeypatch, answers):
        self.answers = answers
        self.asked = []
        self._holding = set()
        self._held = []
        self._system = socket.getaddrinfo
        monkeypatch.setattr(socket, "getaddrinfo", self._getaddrinfo)

    def hold(self, host):
        """Let each lookup of `host` wait for `answer_first`."""
        self._holding.add(host)

    def hold_no_more(self, host):
        """Answer new lookups of `host`; those that wait go on waiting."""
        self._holding.remove(host)

    async def until_held(self, host):
        """Return the oldest lookup of `host` that waits, once there is one."""
        async with asyncio.timeout(10):
            while not (held := [e for e in self._held if e.host == host and not e.go.is_set()]):
                await asyncio.sleep(0.002)
        return held[0]

    async def answer_first(self, host):
        """Answer the oldest lookup of `host` that waits, once there is one."""
        oldest = await self.until_held(host)
        oldest.go.set()
        oldest.thread.join(10)
        await asyncio.sleep(0.01)  # for what the thread has left to the loop

    def _getaddrinfo(self, host, port, *more, **options):
        if host not in self.answers:
            return self._system(host, port, *more, **options)
        self.asked.append(host)
        if host in self._holding:
            lookup = Held(host, threading.current_thread(), threading.Event())
            self._held.append(lookup)
            lookup.go.wait(60)
        answer = self.answers[host]
        if isinstance(answer, Exception):
            raise answer
        return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (each, port or 0)) for each in answer]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._holding.clear()
        for each in self._held:
            each.go.set()
