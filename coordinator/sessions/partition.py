"""One owned partition: its state machine, restored from Kafka and fed with events.

The state is the same-numbered partition of `tbmq.client.session` and of `tbmq.sys.app.removed`.
"""

import logging
from collections.abc import Container, Iterator, Sequence
from typing import cast

from coordinator.sessions.effects import Effect, Store, without_superseded
from coordinator.sessions.losses import Loss
from coordinator.sessions.ownership import Ownership, Process, rejection
from coordinator.subscriptions.tombstones import RecentTombstones
from sluicemq.contracts import removal_record, session_event, session_record
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.session_census import Census
from sluicemq.contracts.session_event import APPLICATION, ConnectionEnded, ConnectRequested, SessionEvent
from sluicemq.contracts.shared_record import is_group
from sluicemq.contracts.subscription_record import SEPARATOR
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io import Message
from sluicemq.kafka_io.batches import draining
from sluicemq.kafka_io.groups.role import Takeover
from sluicemq.kafka_io.records import record_headers

log = logging.getLogger(__name__)

_SERVER_UNAVAILABLE = 0x88
_MOST_DEFERRED = 2_000  # effects; the next CONNECT waits while they are written


class OwnedPartition:
    """A partition of `tbmq.client.session.event.request`, and that of `tbmq.client.session` with the same number."""

    def __init__(self, takeover: Takeover, topics: KafkaTopics, ownership: Ownership) -> None:
        """Load the state into an empty `ownership`. Raises `KafkaException`."""
        self.number = takeover.partition
        self.ownership = ownership
        self.records = ownership.records
        self.next_offset = takeover.resume_offset(takeover.committed.offset, may_replay=False)
        """The first event that has not been applied."""
        self.confirmed_at_ms = epoch_ms()
        """When this owner last proved that it has the partition: its load, or the start of its latest commit."""
        self.losses: dict[Process, Loss] = {}
        self.deferred: list[Effect] = []
        self._tombstones_seen = 0
        self._end_seen = 0
        for message in draining(takeover.latest(topics.sessions)):
            self._restore(message)
        for message in takeover.latest(topics.removed_applications):
            self._restore_removal(message)

    def is_due(self, at_ms: int) -> bool:
        """Whether `decide` has work by then, even without events."""
        due_ms = self.ownership.next_deadline_ms
        return bool(self.losses) or (due_ms is not None and due_ms <= at_ms)

    def lose(self, process: Process) -> bool:
        """Begin to release all sessions of an incarnation. False if it has none here, or that has begun."""
        running = self.losses.get(process)
        if process not in self.ownership.processes or (running and not running.is_partial):
            return False
        self.losses[process] = Loss(process, self.number, self.ownership)
        return True

    def take_over_from(self, absent: Container[Process]) -> None:
        """Begin to release those sessions of absent incarnations that another connection waits for."""
        for holder in {(session.node, session.boot) for session in self.ownership.contested.values()}:
            if holder in absent and holder not in self.losses:
                self.losses[holder] = Loss(holder, self.number, self.ownership, is_partial=True)

    def reached(self, end: int) -> None:
        """The current batch extends to this offset, past any transaction markers and aborted records."""
        self._end_seen = end

    def repairs(self, tombstones: RecentTombstones) -> list[Effect]:
        """Undo the new tombstones that deleted an offline session's subscription."""
        keys, self._tombstones_seen = tombstones.since(self._tombstones_seen)
        effects: list[Effect] = []
        for key in set(keys):
            client_id, _, filter = key.decode(errors="replace").partition(SEPARATOR)
            effects += self.ownership.repair(client_id, filter)
        return effects

    def decide(self, records: Sequence[Message], now_ms: int, others: Census) -> list[Effect]:
        """Apply events, losses that are due, and time. Reload the partition unless the effects are committed."""
        effects: list[Effect] = []
        events = list(self._decode(records))
        # A node that was cut off delivers old CONNECTs together with their ends. They must not take over or clear the
        # session, which the client may have resumed elsewhere (I14).
        withdrawn = {
            event.connection for _, event in events if type(event) is ConnectionEnded and event.expiry is None
        }
        for client_id, event in events:
            if type(event) is ConnectRequested and (
                event.connection in withdrawn or self._would_lose_queue(client_id, event)
            ):
                effects.append(rejection(client_id, event, _SERVER_UNAVAILABLE))
            else:
                effects += self.ownership.apply(client_id, event, now_ms, others)
        for process, loss in list(self.losses.items()):
            effects += loss.advance(max(self.next_offset, self._end_seen), now_ms)
            if loss.is_complete:
                del self.losses[process]
        return effects + self.ownership.expire(now_ms)

    def defer(self, effects: Sequence[Effect]) -> bool:
        """Keep effects for a later transaction, if nobody waits for any of them."""
        if len(self.deferred) + len(effects) > _MOST_DEFERRED or not all(
            type(effect) is Store and effect.can_wait for effect in effects
        ):
            return False
        self.deferred += effects
        return True

    def to_commit(self, effects: Sequence[Effect]) -> list[Effect]:
        """What a transaction must write together with `next_offset`: the deferred effects, and then these."""
        deferred = self.deferred
        self.deferred = []
        return without_superseded([*deferred, *effects])

    def _would_lose_queue(self, client_id: str, event: ConnectRequested) -> bool:
        if (
            client_id not in self.ownership.removals.deleting
            or event.client_type != APPLICATION
            or not event.expiry
        ):
            return False
        log.warning("Refused %r, because Kafka has yet to confirm the deletion of its old topic", client_id)
        return True

    def _decode(self, records: Sequence[Message]) -> Iterator[tuple[str, SessionEvent]]:
        for message in records:
            offset = cast(int, message.offset())
            if offset < self.next_offset:
                continue
            self.next_offset = offset + 1
            try:
                client_id, part = session_record.decode_key(message.key())
                if part is not None:
                    raise RecordError("an event's key is not a client id")
                yield client_id, session_event.decode_event(message.value(), record_headers(message))
            except RecordError as error:
                log.warning("Skipping session event %d:%d: %s", self.number, offset, error)

    def _restore(self, message: Message) -> None:
        key = message.key()
        value = message.value()
        try:
            client_id, part = session_record.decode_key(key)
            if value is not None and isinstance(part, str) and not is_group(part):
                self.ownership.restore_encoded(client_id, value)
                return
            if value is not None and part is None and self.ownership.restore_if_idle(client_id, value):
                return
            record = None if value is None else session_record.decode(key, value, record_headers(message))
        except RecordError as error:
            log.warning("Skipping session record %d:%s: %s", self.number, message.offset(), error)
            return
        self.ownership.restore(client_id, part, record)

    def _restore_removal(self, message: Message) -> None:
        try:
            client_id, due_at_ms = removal_record.decode(message.key(), message.value())
        except RecordError as error:
            log.warning("Skipping removal %d:%s: %s", self.number, message.offset(), error)
            return
        self.ownership.removals.put(client_id, due_at_ms)
