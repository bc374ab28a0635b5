"""Blocking calls on the simulation's sockets, as far as the tests' own clients and paho need them. No node does."""

import os
import select
import socket
from collections import defaultdict
from selectors import EVENT_READ, EVENT_WRITE

from tests.simulation.machine.scheduler import scheduler
from tests.simulation.machine.sockets import Selector, Socket


class BlockingSocket(Socket):
    _is_blocking = True

    def __enter__(self):
        return self

    def __exit__(self, *_exception):
        self.close()

    def setblocking(self, is_blocking):
        self._is_blocking = is_blocking

    def settimeout(self, _seconds):
        """A connection is accepted or refused within a millisecond."""

    def bind(self, address):
        """An empty source address, which paho names, changes nothing."""
        if address != ("", 0):
            super().bind(address)

    def connect(self, address):
        try:
            super().connect(address)
        except BlockingIOError:
            if not self._is_blocking:
                raise
        _select([], [self], [])
        if code := self.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(code, os.strerror(code))

    def accept(self):
        if self._is_blocking:
            _select([self], [], [])
        return super().accept()

    def sendall(self, data):
        while data:
            _select([], [self], [])
            data = data[self.send(data) :]


def _select(reading, writing, _failing, timeout=None):
    wanted, selector = defaultdict(int), Selector()
    for event, sockets in (EVENT_READ, reading), (EVENT_WRITE, writing):
        for opened in sockets:
            wanted[opened] |= event
    for opened, events in wanted.items():
        selector.register(opened, events)
    began_at = scheduler.now
    while not (ready := selector.select(timeout)):
        if timeout is not None and scheduler.now - began_at >= timeout:
            break
    readable = [key.fileobj for key, events in ready if events & EVENT_READ]
    writable = [key.fileobj for key, events in ready if events & EVENT_WRITE]
    return readable, writable, []


def install():
    socket.socket, select.select = BlockingSocket, _select
