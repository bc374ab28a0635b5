"""Sends session events to the owner of a client id."""

from __future__ import annotations

from contracts import session_event
from contracts.link.port import Done, Link, Log
from contracts.session_event import CommandGiven, QueuedLate, SessionEvent
from kafkaio.batching import Batcher

# Seconds between batches. In a connect storm, Kafka takes many events at the cost of one.
_MIN_PAUSE, _MAX_PAUSE = 0.005, 0.02


class SessionEvents:
    """Appends events in the order of the calls. Create it in the event loop."""

    def __init__(self, link: Link) -> None:
        self._link = link
        self._batcher: Batcher[tuple[str, SessionEvent, Done | None]] = Batcher(
            self.flush, _MIN_PAUSE, _MAX_PAUSE
        )

    def send(self, client_id: str, event: SessionEvent, done: Done | None = None) -> None:
        """Append an event; `done` is called once it is durable, rejected or fenced."""
        self._batcher.add((client_id, event, done))

    def flush(self) -> None:
        """Pass the waiting events to the link now."""
        self._batcher.begin_round()
        waiting = self._batcher.items
        while waiting:
            client_id, event, done = waiting.popleft()
            self._link.append(
                Log.SESSION_EVENTS,
                client_id.encode(),
                session_event.encode(event),
                session_event.headers_of(event),
                done,
                connection_id="" if isinstance(event, CommandGiven | QueuedLate) else event.connection,
            )
