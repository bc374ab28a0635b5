"""Reads the persistent sessions, and applies the events that their owners have not."""

from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field, replace

from admin.backup.entries import DelayedWill, Session
from admin.backup.history import without_offsets
from admin.backup.logs import Logs
from coordinator.sessions.effects import Store
from coordinator.sessions.ownership import Ownership
from sluicemq.contracts import session_event, session_record
from sluicemq.contracts.application_progress import Progress
from sluicemq.contracts.consumer_groups import sessions_group
from sluicemq.contracts.persisted_record import packet_id
from sluicemq.contracts.session_event import (
    APPLICATION,
    CommandGiven,
    ConnectionEnded,
    ConnectRequested,
    LoginCheckRequested,
    QueuedLate,
    SessionEvent,
    Subscription,
)
from sluicemq.contracts.session_record import (
    CONNECTED,
    InboundExchange,
    KeyPart,
    PendingReturn,
    SessionPart,
    SessionRecord,
    StoredWill,
)
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io.records import record_headers

_Parts = dict[KeyPart, SessionRecord | SessionPart | None]


@dataclass
class StoredSession:
    """A session with the offsets that its queue is read by."""

    client_id: str
    record: SessionRecord
    parts: list[SessionPart]
    subscriptions: dict[str, Subscription] = field(init=False)
    _packet_ids: dict[int, int] = field(init=False)

    def __post_init__(self) -> None:
        self.subscriptions = {part.filter: part for part in self.parts if isinstance(part, Subscription)}
        self._packet_ids = session_event.by_offset(self.record.packet_ids)

    @property
    def progress(self) -> Progress | None:
        """An APPLICATION's position; None if it has never read."""
        return next((part for part in self.parts if isinstance(part, Progress)), None)

    @property
    def is_sent_unknown(self) -> bool:
        """Whether `record.sent` may lack messages that were sent."""
        return self.record.is_sent_unknown or self.record.state == CONNECTED

    def packet_id(self, offset: int) -> int:
        """The id under which a queued message is sent."""
        return self._packet_ids.get(offset) or packet_id(offset)

    def entry(self, received: list[int], retention: dict[str, str], now_ms: int) -> Session:
        """The session as if its connection ended now, without a will."""
        record = self.record
        return Session(
            self.client_id,
            record.client_type,
            record.protocol,
            record.expiry,
            record.connected_at_ms,
            now_ms if record.state == CONNECTED else record.ended_at_ms,
            [replace(subscription, floors=()) for subscription in self.subscriptions.values()],
            [part.id for part in self.parts if isinstance(part, InboundExchange)],
            received,
            self.is_sent_unknown,
            record.user_name,
            record.credentials,
            record.address,
            record.keep_alive,
            self.will,
            retention,
            bool(record.announced),
            without_offsets(record.history),
            record.subject,
            record.successor,
        )

    @property
    def will(self) -> DelayedWill | None:
        """The will whose delay is running."""
        for part in self.parts:
            if isinstance(part, StoredWill) and part.connection == self.record.connection:
                will = part.will
                if part.due_at_ms is not None:
                    return DelayedWill(
                        will.topic, will.payload, list(will.headers), will.delay, part.due_at_ms
                    )
        return None


@dataclass
class Returning:
    """Messages that have left their session, and have not reached their groups."""

    client_id: str
    pending: PendingReturn


def read_sessions(logs: Logs, now_ms: int) -> Iterator[StoredSession | Returning]:
    """The sessions that outlive their connections, and what the owners have yet to return to share groups.

    An expired session counts until its owner has ended it. One partition is in memory at a time.
    """
    applied = applied_events(logs)  # before the state, so that an event is applied twice rather than never
    for partition in logs.ends(logs.topics.sessions):
        sessions = _Partition(logs, partition, now_ms)
        for client_id, event in _events(logs, partition, applied):
            # Nobody was told that the first three took effect, and `queued_late` finds the last.
            if not isinstance(event, ConnectRequested | LoginCheckRequested | CommandGiven | QueuedLate):
                sessions.apply(client_id, event)
        yield from sessions.take_all()


def applied_events(logs: Logs) -> dict[int, int]:
    """By partition, the offset before which the owners have applied all events."""
    committed = logs.committed(sessions_group(logs.topics.prefix), logs.topics.session_requests)
    return {partition: offset for partition, (offset, _) in committed.items()}


def queued_late(logs: Logs, applied: dict[int, int]) -> dict[str, set[int]]:
    """By queue, the offsets that dispatchers have reported since `applied` as queued after their member left."""
    late: dict[str, set[int]] = defaultdict(set)
    for partition in logs.ends(logs.topics.session_requests):
        for client_id, event in _events(logs, partition, applied):
            if isinstance(event, QueuedLate) and event.offsets:
                late[event.queue or client_id].update(event.offsets)
    return late


def _events(logs: Logs, partition: int, applied: dict[int, int]) -> Iterator[tuple[str, SessionEvent]]:
    topic = logs.topics.session_requests
    start = applied.get(partition, 0)
    for record in logs.ranges.records(topic, partition, start, logs.offsets.end(topic, partition)):
        with suppress(RecordError):
            client_id, _ = session_record.decode_key(record.key())
            yield client_id, session_event.decode_event(record.value(), record_headers(record))


class _Partition:
    """One partition's sessions. Only those with events are loaded into the owner's state machine."""

    def __init__(self, logs: Logs, partition: int, now_ms: int) -> None:
        self._owner = Ownership()
        self._loaded = set[str]()
        self._now_ms = now_ms
        clients = self._clients = defaultdict[str, _Parts](dict)
        for stored in logs.compacted(logs.topics.sessions, partition):
            with suppress(RecordError):  # as the owners do
                key = stored.key()
                value = stored.value()
                client_id, part = session_record.decode_key(key)
                if value is not None:
                    clients[client_id][part] = session_record.decode(key, value, record_headers(stored))
                else:
                    clients[client_id].pop(part, None)
                    if not clients[client_id]:
                        del clients[client_id]

    def apply(self, client_id: str, event: SessionEvent) -> None:
        parts = self._clients[client_id]
        if client_id not in self._loaded:
            self._loaded.add(client_id)
            for part, record in parts.items():
                self._owner.restore(client_id, part, record)
        for effect in self._owner.apply(client_id, event, self._now_ms):
            if isinstance(effect, Store):
                parts[session_record.decode_key(effect.key)[1]] = effect.record

    def take_all(self) -> Iterator[StoredSession | Returning]:
        for client_id in list(self._clients):
            record = self._clients[client_id].get(None)
            session = record if isinstance(record, SessionRecord) else None
            if session and (session.is_cleared or not session.expiry):
                is_member = session.has_left_group or any(
                    isinstance(part, str) for part in self._clients[client_id]
                )
                if session.is_persistent or is_member:  # it ends with its connection, as on a lost node
                    lost = ConnectionEnded(session.node, "", session.connection, None, self._now_ms)
                    self.apply(client_id, lost)
                session = None
            parts = [
                part
                for part in self._clients.pop(client_id).values()
                if not isinstance(part, SessionRecord | None)
            ]
            for part in parts:
                if isinstance(part, PendingReturn) and (part.client_type == APPLICATION or part.has_ended):
                    yield Returning(client_id, part)
            if session:
                yield StoredSession(client_id, session, parts)
