"""A link for unit tests: writes wait for the test, and requests reach real handlers through the wire encoding."""

import asyncio
from collections import defaultdict
from typing import Any, NamedTuple

from coordinator.services import Peer, Services
from sluicemq.contracts.link import messages
from sluicemq.contracts.link.port import Log


class Appended(NamedTuple):
    log: Log
    key: bytes
    value: bytes | None
    headers: list
    done: Any
    connection_id: str


def transmitted(message):
    return messages.decode(type(message), messages.encode(message))


class FakeLink:
    pending = 0
    stalled_for = 0.0

    def __init__(self, services=None, *, node="gw1", is_remote=False):
        """Without `services`, requests are only recorded."""
        self.node, self.is_remote = node, is_remote
        self.published, self.appended, self.sent = [], [], []
        self.unanswered = []
        self._listeners = defaultdict(list)
        self._attach(services)

    def publish(self, message):
        self.published.append(message)

    def append(self, log, key, value, headers=(), done=None, *, connection_id=""):
        self.appended.append(Appended(log, key, value, list(headers), done, connection_id))

    def send(self, request):
        self.sent.append(request)
        if self.services:
            self.services.dispatch(self.peer, transmitted(request), None)

    def ask(self, query, answered):
        entry = (query, answered)
        self.unanswered.append(entry)

        def deliver(event):
            self.unanswered.remove(entry)
            answered(event)

        if self.services:
            peer = self.peer
            self.services.dispatch(peer, transmitted(query), lambda event: _soon(peer, deliver, event))

    def listen(self, kind, listener):
        self._listeners[kind].append(listener)

    def emit(self, event):
        for listener in self._listeners[type(event)]:
            listener(event)

    def change_coordinator(self, services: Services):
        if self.services:
            self.services.close(self.node)
        unanswered, self.unanswered = self.unanswered, []
        self._attach(services)
        self.emit(messages.CoordinatorChanged())
        for query, answered in unanswered:
            self.ask(query.repeated(), answered)

    def _attach(self, services):
        self.services = services
        peer = self.peer = Peer(
            self.node, "boot", self.is_remote, lambda event: _soon(peer, self.emit, event)
        )
        if services:
            services.open(peer)


def _soon(peer, deliver, event):
    event = transmitted(event)
    asyncio.get_running_loop().call_soon(lambda: peer.is_closed or deliver(event))
