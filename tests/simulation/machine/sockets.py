"""Non-blocking TCP sockets in memory, which end and fill up as those of Linux do. No real socket can be made."""

import errno
import itertools
import os
import select
import selectors
import socket
import weakref
from collections import deque

from tests.simulation.machine.scheduler import Waiters, scheduler

HOST = "127.0.0.1"
_BUFFER_BYTES = 256 << 10
_LATENCY = (0.0001, 0.001)

_by_descriptor = {}
_listening = {}
_descriptors, _ports = itertools.count(1_000), itertools.count(30_000)
_watched_processes = weakref.WeakSet()


def _error(code):
    return OSError(code, os.strerror(code))


class Socket:
    """Its kernel goes on while its process is frozen, and closes it when that dies."""

    family, type, proto = socket.AF_INET, socket.SOCK_STREAM, socket.IPPROTO_TCP

    def __init__(self, *_kind, process=None, **_named_kind):
        self._process = process or scheduler.process
        self._descriptor = next(_descriptors)
        self._port, self._peer = next(_ports), None
        self._backlog = None
        self._received, self._unread, self._capacity = bytearray(), 0, _BUFFER_BYTES
        """`_unread` includes what is on its way."""
        self._arrives_at, self._errno = 0.0, 0
        self._has_eof = self._is_reset = self._has_sent_eof = self._is_closed = False
        self.selector = None
        _by_descriptor[self._descriptor] = self
        if self._process not in _watched_processes:
            _watched_processes.add(self._process)
            self._process.on_exit.append(lambda process=self._process: _close_all(process))

    @property
    def events(self):
        """What would not block."""
        if self._is_reset or self._errno:
            return selectors.EVENT_READ | selectors.EVENT_WRITE
        is_readable = self._received or self._has_eof or self._backlog
        is_writable = self._peer is not None and self._room > 0
        return (selectors.EVENT_READ if is_readable else 0) | (selectors.EVENT_WRITE if is_writable else 0)

    @property
    def has_hung_up(self):
        return self._has_eof or self._is_reset

    def fileno(self):
        return -1 if self._is_closed else self._descriptor

    def setblocking(self, is_blocking):
        assert not is_blocking, "the simulation has no blocking sockets"

    def gettimeout(self):
        return 0.0

    def setsockopt(self, level, option, value):
        if (level, option) == (socket.SOL_SOCKET, socket.SO_RCVBUF):
            self._capacity = value

    def getsockopt(self, level, option):
        return self._errno if (level, option) == (socket.SOL_SOCKET, socket.SO_ERROR) else 0

    def getsockname(self):
        return HOST, self._port

    def getpeername(self):
        if self._peer is None:
            raise _error(errno.ENOTCONN)
        return self._peer.getsockname()

    def bind(self, address):
        if address[1] in _listening:
            raise _error(errno.EADDRINUSE)
        self._port = address[1] or self._port

    def listen(self, _backlog=0):
        self._backlog, _listening[self._port] = deque(), self

    def accept(self):
        if not self._backlog:
            raise BlockingIOError
        accepted = self._backlog.popleft()
        return accepted, accepted.getpeername()

    def connect(self, address):
        scheduler.call_later(scheduler.random.uniform(*_LATENCY), self._establish, address[1])
        raise BlockingIOError

    def send(self, data):
        if self._is_reset or self._has_sent_eof:
            raise _error(errno.EPIPE)
        if self._room <= 0:
            raise BlockingIOError
        sent = bytes(data[: self._room])
        self._peer._unread += len(sent)
        self._transmit(self._peer._receive, sent)
        return len(sent)

    def sendmsg(self, buffers):
        return self.send(b"".join(buffers))

    def recv(self, size, flags=0):
        if not self._received:
            if self._has_eof:
                return b""
            raise _error(errno.ECONNRESET) if self._is_reset else BlockingIOError
        data = bytes(self._received[:size])
        if not flags & socket.MSG_PEEK:
            was_full = self._unread >= self._capacity
            del self._received[:size]
            self._unread -= len(data)
            if was_full:
                self._peer._changed()
        return data

    def recv_into(self, buffer):
        data = self.recv(len(buffer))
        buffer[: len(data)] = data
        return len(data)

    def shutdown(self, _how):
        if not self._has_sent_eof:
            self._has_sent_eof = True
            self._transmit(self._peer._receive_eof)

    def close(self):
        if self._is_closed:
            return
        self._is_closed = True
        del _by_descriptor[self._descriptor]
        if self._backlog is not None:
            del _listening[self._port]
            for waiting in self._backlog:
                waiting.close()
        elif self._received:  # Closing with unread data resets the connection.
            self._transmit(self._peer._receive_reset)
        elif self._peer is not None:
            self.shutdown(socket.SHUT_WR)

    @property
    def _room(self):
        return self._peer._capacity - self._peer._unread

    def _establish(self, port):
        if self._is_closed:
            return
        if (listener := _listening.get(port)) is None:
            self._errno = errno.ECONNREFUSED
        else:
            accepted = Socket(process=listener._process)
            accepted._port, accepted._peer, self._peer = port, self, accepted
            listener._backlog.append(accepted)
            listener._changed()
        self._changed()

    def _transmit(self, arrive, *arguments):
        self._arrives_at = max(self._arrives_at, scheduler.now + scheduler.random.uniform(*_LATENCY))
        scheduler.call_at(self._arrives_at, arrive, *arguments)

    def _receive(self, data):
        if self._is_closed:
            self._transmit(self._peer._receive_reset)
        else:
            self._received += data
            self._changed()

    def _receive_eof(self):
        self._has_eof = True
        self._changed()

    def _receive_reset(self):
        self._is_reset = True
        self._changed()

    def _changed(self):
        if self.selector is not None and not self._is_closed:
            self.selector.look_at(self._descriptor)


def _close_all(process):
    for opened in [opened for opened in _by_descriptor.values() if opened._process is process]:
        opened.close()


class Selector(selectors._BaseSelectorImpl):
    """Level-triggered. It looks only at the sockets that have changed, or were ready the last time."""

    def __init__(self):
        super().__init__()
        self._candidates, self._waiters = {}, Waiters()

    def register(self, fileobj, events, data=None):
        key = super().register(fileobj, events, data)
        _by_descriptor[key.fd].selector = self
        self._candidates[key.fd] = None
        return key

    def look_at(self, descriptor):
        self._candidates[descriptor] = None
        self._waiters.notify_all()

    def interrupt(self):
        self._waiters.notify_all()

    def select(self, timeout=None):
        # Even a busy loop waits a moment, so that its iterations take time and other threads run.
        self._waiters.wait(0 if self._candidates and self._ready() else timeout)
        return self._ready() if self._candidates else []

    def _ready(self):
        ready = []
        for descriptor in self._candidates:
            key, opened = self._fd_to_key.get(descriptor), _by_descriptor.get(descriptor)
            if key and opened and (events := opened.events & key.events):
                ready.append((key, events))
        self._candidates = {key.fd: None for key, _ in ready}
        return ready


class _HangUpPoll:
    """`select.poll`, as far as it tells that a peer has closed."""

    def __init__(self):
        self._sockets = []

    def register(self, opened, _events):
        self._sockets.append(opened)

    def poll(self, _timeout):
        return [(opened.fileno(), select.POLLHUP) for opened in self._sockets if opened.has_hung_up]


def _create_server(address, **_options):
    listener = Socket()
    listener.bind(address)
    listener.listen()
    return listener


def getaddrinfo(host, port, *_kind, **_named_kind):
    if host not in (HOST, "localhost"):
        raise socket.gaierror(socket.EAI_NONAME, f"the simulation has no host {host}")
    return [(Socket.family, Socket.type, Socket.proto, "", (HOST, port))]


def install():
    import ssl  # noqa: F401 - it derives a class from the real socket

    socket.socket, socket.create_server, socket.getaddrinfo = Socket, _create_server, getaddrinfo
    select.poll = _HangUpPoll
