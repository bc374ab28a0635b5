"""Reads the persistent sessions, and applies the events that their owners have not."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field, replace

from admin.backup.entries import DelayedWill, Session
from admin.backup.logs import Logs
from contracts import session_event, session_record
from contracts.application_progress import Progress
from contracts.consumer_groups import sessions_group
from contracts.persisted_record import packet_id
from contracts.session_event import CommandGiven, ConnectRequested, InboundExchange, Subscription
from contracts.session_record import CONNECTED, LINGERING, KeyPart, SessionPart, SessionRecord, StoredWill
from contracts.shared_record import is_group
from coordinator.sessions.effects import Release, Store
from coordinator.sessions.ownership import Ownership
from kafkaio.records import record_headers
from sluicemq.formats.errors import RecordError

_Clients = dict[str, dict[KeyPart, SessionRecord | SessionPart | None]]


@dataclass
class StoredSession:
    """A session with the offsets that its queue is read by."""

    client_id: str
    record: SessionRecord
    parts: list[SessionPart]
    subscriptions: dict[str, Subscription] = field(init=False)
    _packet_ids: dict[int, int] = field(init=False)

    def __post_init__(self) -> None:
        self.subscriptions = {one.filter: one for one in self.parts if isinstance(one, Subscription)}
        self._packet_ids = session_event.by_offset(self.record.packet_ids)

    @property
    def progress(self) -> Progress | None:
        """An APPLICATION's position; None if it has never read."""
        return next((one for one in self.parts if isinstance(one, Progress)), None)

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
            [replace(one, floors=()) for one in self.subscriptions.values()],
            # The client repeats the PUBLISH of an unconfirmed exchange.
            [
                one.packet_id
                for one in self.parts
                if isinstance(one, InboundExchange) and one.state == "confirmed"
            ],
            received,
            self.is_sent_unknown,
            record.user_name,
            record.credentials,
            record.address,
            record.keep_alive,
            self.will,
            retention,
        )

    @property
    def will(self) -> DelayedWill | None:
        """The will whose delay is running."""
        for one in self.parts:
            if isinstance(one, StoredWill) and one.connection == self.record.connection:
                will, due_at_ms = one.will, one.due_at_ms
                if self.record.state == LINGERING:
                    due_at_ms = self.record.ended_at_ms + 1_000 * will.delay
                if due_at_ms is not None:
                    return DelayedWill(will.topic, will.payload, list(will.headers), will.delay, due_at_ms)
        return None


def read_sessions(logs: Logs, now_ms: int) -> Iterator[StoredSession | Release]:
    """The sessions that outlive their connections, and the queues that the others return to their share groups.

    An expired session counts until its owner has ended it. One partition is in memory at a time.
    """
    topics = logs.topics
    # Before the state, so that an event is applied twice rather than never.
    applied = logs.committed(sessions_group(topics.prefix), topics.session_requests)
    for partition in logs.ends(topics.sessions):
        clients, releases = _read_partition(logs, partition, applied.get(partition, (0, ""))[0], now_ms)
        yield from releases
        while clients:
            client_id, parts = clients.popitem()
            record = parts.pop(None, None)
            if not isinstance(record, SessionRecord):
                continue
            others = [one for one in parts.values() if not isinstance(one, SessionRecord | None)]
            session = StoredSession(client_id, record, others)
            if record.expiry and not record.is_cleared:
                yield session
            elif shared := tuple(one for one in session.subscriptions.values() if is_group(one.filter)):
                yield Release(client_id, shared, None if session.is_sent_unknown else record.sent)


def _read_partition(
    logs: Logs, partition: int, first_event: int, now_ms: int
) -> tuple[_Clients, list[Release]]:
    clients: _Clients = defaultdict(dict)
    states, events = logs.topics.sessions, logs.topics.session_requests
    for stored in logs.compacted(states, partition):
        with suppress(RecordError):  # as the owners do
            key, value = stored.key(), stored.value()
            client_id, part = session_record.decode_key(key)
            if value is not None:
                clients[client_id][part] = session_record.decode(key, value, record_headers(stored))
            else:
                clients[client_id].pop(part, None)
                if not clients[client_id]:
                    del clients[client_id]
    owner, loaded, releases = Ownership(), set[str](), list[Release]()
    for stored in logs.ranges.records(events, partition, first_event, logs.offsets.end(events, partition)):
        with suppress(RecordError):
            client_id, _ = session_record.decode_key(stored.key())
            event = session_event.decode_event(stored.value(), record_headers(stored))
            if isinstance(event, ConnectRequested | CommandGiven):  # nobody was told that it took effect
                continue
            if client_id not in loaded:
                loaded.add(client_id)
                for part, record in clients[client_id].items():
                    owner.restore(client_id, part, record)
            for effect in owner.apply(client_id, event, now_ms):
                if isinstance(effect, Store):
                    clients[client_id][session_record.decode_key(effect.key)[1]] = effect.record
                elif isinstance(effect, Release):
                    releases.append(effect)
    return clients, releases
