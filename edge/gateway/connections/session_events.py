"""Sends session events to the owner of a client id."""

from collections import deque
from functools import partial

from sluicemq.contracts import session_event
from sluicemq.contracts.link.port import Done, Link, Log, call_each
from sluicemq.contracts.session_event import (
    CommandGiven,
    ExchangesChanged,
    QueuedLate,
    SessionEvent,
    SharesAnnounced,
)
from sluicemq.kafka_io.batching import Batcher

_RELEASE_PAUSES = 6  # only a PUBCOMP waits: the message is already on its way


class SessionEvents:
    """Appends events in the order of the calls. Create it in the event loop."""

    def __init__(self, link: Link, pause: float = 0.0) -> None:
        """`pause` is the batch delay, in seconds."""
        self._link = link
        self._pause = pause
        self._waiting: deque[tuple[str, SessionEvent, Done | None]] = deque()
        self._batcher = Batcher(self.flush)

    def send(self, client_id: str, event: SessionEvent, done: Done | None = None) -> None:
        """Append an event; `done` is called once it is durable, rejected or fenced."""
        self._waiting.append((client_id, event, done))
        self._batcher.add(client_id, _RELEASE_PAUSES if isinstance(event, ExchangesChanged) else 1)

    def flush(self) -> None:
        """Pass the waiting events to the link now."""
        self._batcher.begin_now(self._pause)
        while self._waiting:
            client_id, event, done = self._waiting.popleft()
            if isinstance(event, ExchangesChanged):
                event, done = self._with_next_releases(event, done)
            self._link.append(
                Log.ANNOUNCEMENTS if isinstance(event, SharesAnnounced) else Log.SESSION_EVENTS,
                client_id.encode(),
                session_event.encode(event),
                session_event.headers_of(event),
                done,
                connection_id="" if isinstance(event, CommandGiven | QueuedLate) else event.connection,
            )

    def _with_next_releases(self, first: ExchangesChanged, done: Done | None) -> tuple[SessionEvent, Done]:
        """One event for a connection's consecutive PUBRELs. An edge confirms no exchange itself."""
        packet_ids = list(first.released)
        callbacks = [done]
        while self._waiting:
            _, event, done = self._waiting[0]
            if not isinstance(event, ExchangesChanged) or event.connection != first.connection:
                break
            self._waiting.popleft()
            packet_ids += event.released
            callbacks.append(done)
        return ExchangesChanged(first.connection, released=tuple(packet_ids)), partial(call_each, callbacks)
