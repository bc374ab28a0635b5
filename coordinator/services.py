"""Dispatches the requests of edges to the components that serve them. Everything here runs in the event loop."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from sluicemq.contracts.link import messages
from sluicemq.contracts.link.messages import Event, Query, Request
from sluicemq.formats.errors import RecordError

Answer = Callable[[Event], None]


@dataclass(eq=False)
class Peer:
    """One edge incarnation, for as long as this coordinator serves it."""

    node: str
    incarnation: str
    is_remote: bool
    emit: Callable[[Event], None]
    """Sends it an event, which must fit in a routed record."""
    is_closed: bool = False


class Services:
    """Components register their handlers when they are constructed."""

    def __init__(self) -> None:
        self.peers: dict[str, Peer] = {}
        """By node id."""
        self._kinds: dict[str, type[Request]] = {}
        self._handlers: dict[type, Callable[[Peer, Any, Answer], None]] = {}
        self._on_open: list[Callable[[Peer], None]] = []
        self._on_close: list[Callable[[Peer], None]] = []

    def on_request[RequestT: Request](
        self, kind: type[RequestT], handler: Callable[[Peer, RequestT], None]
    ) -> None:
        """Handle a type of request."""
        self._kinds[kind.__name__] = kind
        self._handlers[kind] = lambda peer, request, _answer: handler(peer, request)

    def on_query[QueryT: Query[Any]](
        self, kind: type[QueryT], handler: Callable[[Peer, QueryT, Answer], None]
    ) -> None:
        """Handle a type of query. The handler answers once, at any time, unless the peer closes first."""
        self._kinds[kind.__name__] = kind
        self._handlers[kind] = handler

    def on_open(self, handler: Callable[[Peer], None]) -> None:
        """Call back for each new peer, before its first request."""
        self._on_open.append(handler)

    def on_close(self, handler: Callable[[Peer], None]) -> None:
        """Call back when a peer has ended or moved to another coordinator."""
        self._on_close.append(handler)

    def open(self, peer: Peer) -> None:
        """Begin to serve an edge."""
        self.close(peer.node)
        self.peers[peer.node] = peer
        for handler in self._on_open:
            handler(peer)

    def close(self, node: str) -> None:
        """Stop serving an edge, if it is served."""
        if (peer := self.peers.pop(node, None)) is not None:
            peer.is_closed = True
            for handler in self._on_close:
                handler(peer)

    def decode(self, kind: str, value: bytes | None) -> Request:
        """Read a remote edge's request; raises `RecordError`."""
        if kind not in self._kinds:
            raise RecordError(f"unknown request {kind!r}")
        return messages.decode(self._kinds[kind], value)

    def dispatch(self, peer: Peer, request: Request, answer: Answer) -> None:
        """Pass a request to its handler."""
        if not peer.is_closed:
            self._handlers[type(request)](peer, request, answer)
