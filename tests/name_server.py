"""Stands in for the system's resolver: answers what a test says, when it says so."""

import asyncio
import socket
import threading


class NameServer:
    """`answers` has addresses, or an error, by name; other names are left to the system."""

    def __init__(self, monkeypatch, answers):
        self.answers = answers
        self.asked = []
        self._held = {}
        self._waiting = []
        self._system = socket.getaddrinfo
        monkeypatch.setattr(socket, "getaddrinfo", self._getaddrinfo)

    def hold(self, host):
        """Let each lookup of `host` wait for `answer_one`."""
        self._held[host] = threading.Event()

    async def answer_one(self, host):
        """Answer who has asked for `host`, once somebody has; who asks later waits again."""
        async with asyncio.timeout(10):
            while not (threads := [thread for name, thread in self._waiting if name == host]):
                await asyncio.sleep(0.002)
            self._waiting = [each for each in self._waiting if each[0] != host]
            held = self._held[host]
            self.hold(host)
            held.set()
            while any(thread.is_alive() for thread in threads):
                await asyncio.sleep(0.002)
        await asyncio.sleep(0)  # for what the thread has left to the loop

    def _getaddrinfo(self, host, port, *more, **options):
        if host not in self.answers:
            return self._system(host, port, *more, **options)
        self.asked.append(host)
        if (held := self._held.get(host)) is not None:
            self._waiting.append((host, threading.current_thread()))
            held.wait()
        answer = self.answers[host]
        if isinstance(answer, Exception):
            raise answer
        return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (each, port or 0)) for each in answer]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        held, self._held = self._held, {}
        for event in held.values():
            event.set()
