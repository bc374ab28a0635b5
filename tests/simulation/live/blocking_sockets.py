"""Blocking calls on the simulation's sockets, as far as the tests' own clients and paho need them. No node does."""

import os
import selectors
import socket
from selectors import EVENT_READ, EVENT_WRITE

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
        _wait_for(self, EVENT_WRITE)
        if code := self.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(code, os.strerror(code))

    def accept(self):
        if self._is_blocking:
            _wait_for(self, EVENT_READ)
        return super().accept()

    def sendall(self, data):
        while data:
            _wait_for(self, EVENT_WRITE)
            data = data[self.send(data) :]


def _wait_for(opened, event):
    with Selector() as selector:
        selector.register(opened, event)
        while not selector.select():
            pass


def install():
    socket.socket, selectors.PollSelector = BlockingSocket, Selector
