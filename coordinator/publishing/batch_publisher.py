"""Publishes messages in Kafka transactions: retained, persistent QoS 2, wills, due delayed, and those of the intake.

A message's retained record and the events of its QoS 2 exchange are part of the same transaction (I5, I9).
While there are transformations, the router hands back the value to retain instead (hooked_retention.py).

A client that subscribes while a value is published must get it, live or as a copy. So each side writes first and reads
afterwards. The transaction writes an intent to the retained log, and then reads the subscription log for its routes.
A SUBSCRIBE writes its subscription, and then reads the retained log, which waits for the open transactions in it. At
least one of them sees the other, and nobody needs to remember anything for later.
"""

from collections.abc import Callable, Sequence
from functools import partial

from coordinator.context import CoordinatorContext
from coordinator.publishing.decision import PublishDecision
from coordinator.publishing.late_values import LateValues
from coordinator.publishing.records import HookedMessage, Prepared, PublishRecords, retained_headers
from coordinator.retained.quota import RetainedQuota
from coordinator.subscriptions.route_headers import RouteHeaders
from sluicemq.contracts import retained_record, session_event
from sluicemq.contracts.hooked_record import AWAITED_PAYLOAD, INTENT, PASSED_PREFIX, Notice
from sluicemq.contracts.link.port import InboundMessage, Result
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.record_sizes import ENVELOPE_BYTES, packet_limit
from sluicemq.contracts.retained_record import Acceptance, RetainedRecord
from sluicemq.contracts.session_event import ExchangesChanged
from sluicemq.formats.headers import Headers
from sluicemq.formats.message_topics import MAX_PACKET_BYTES
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io import KafkaError, Message
from sluicemq.kafka_io.producing import OnDelivery
from sluicemq.kafka_io.record_limits import record_limit
from sluicemq.kafka_io.records import position_of
from sluicemq.kafka_io.transactions import Transaction

Delivered = Callable[[int, KafkaError | None, Message], None]
"""Gets a delivery report, after the index of the message that the record belongs to."""

_Position = tuple[int, int]
_ADDED_BYTES = 512  # headers may grow after an edge has accepted a message: the scheduler adds its node id


class BatchPublisher:
    """For one thread. Methods block, and raise `KafkaException` or `KafkaNotReadyError`; abort the transaction then."""

    def __init__(
        self,
        context: CoordinatorContext,
        routes: RouteHeaders,
        decision: PublishDecision,
        retained: RetainedQuota,
        late: LateValues,
    ) -> None:
        self.hooks = decision.retention
        self.undecided = late.undecided
        self._kafka = context.kafka
        self._topics = context.topics
        self._partitions = context.partitions
        self._partitioner = context.partitioner
        self._routes = routes
        self._decision = decision
        self._retained = retained
        self._late = late
        self._records = PublishRecords(context.topics, context.partitioner)
        self._max_bytes = MAX_PACKET_BYTES + ENVELOPE_BYTES + _ADDED_BYTES

    @property
    def has_delay_room(self) -> bool:
        """Whether the quota allows another delayed message."""
        return self._decision.delayed_quota.has_room()

    @property
    def has_retained_room(self) -> bool:
        """Whether the quota has enough room for an edge to acknowledge retained messages without asking."""
        return not any(usage.is_nearly_full for usage in self._retained.usage())

    def prepare(self, messages: Sequence[InboundMessage]) -> list[Prepared | Result]:
        """Pass the barrier (I2) and the quotas. Returns for each message what to `write`, or why it is rejected."""
        sizes = [message.record_bytes for message in messages]
        if max(sizes, default=0) > self._max_bytes:  # the cluster may allow more than the default
            packet_bytes = packet_limit(record_limit(self._kafka, self._topics.publishes))
            self._max_bytes = packet_bytes + ENVELOPE_BYTES + _ADDED_BYTES
        found = self._routes.of(
            [(message.topic, message.qos, size) for message, size in zip(messages, sizes, strict=True)]
        )
        return [
            self._decision.decide(message, routes, self._routes.version if message.qos else ())
            if size <= self._max_bytes
            else Result(f"{size} bytes exceed the cluster's limit; see NETTY_MAX_PAYLOAD_SIZE")
            for message, size, routes in zip(messages, sizes, found, strict=True)
        ]

    def write_retained(self, transaction: Transaction, records: Sequence[RetainedRecord | Notice]) -> None:
        """Add notices, and the result of `hooks.records_of`, to an open transaction."""
        for record in records:
            if isinstance(record, Notice):
                self._notify(transaction, record, [], None)
                continue
            headers = retained_record.encode_headers(record)
            transaction.produce(
                self._topics.retained, record.record.payload or None, record.topic.encode(), headers
            )

    def write(
        self, transaction: Transaction, prepared: Sequence[Prepared], delivered: Delivered | None = None
    ) -> None:
        """Add messages to an open transaction, in order."""
        reported = len(prepared)
        if any(publish.accepted for publish in prepared):
            prepared = self._route_after_intent(transaction, self._late.sort_out(prepared))
        positions: dict[int, _Position | None] = {}  # of the messages that are to be retained

        def located(index: int, error: KafkaError | None, record: Message) -> None:
            if error is None and record.offset() is not None:
                positions[index] = position_of(record)
            if delivered:
                delivered(index, error, record)

        left_to_hooks = {
            index for index, publish in enumerate(prepared) if self.hooks.is_left_to_hooks(publish)
        }
        for index, publish in enumerate(prepared):
            report = partial(delivered, index) if delivered and index < reported else None
            if publish.accepted:
                positions[index] = None
                report = partial(located, index)
            self._produce(transaction, publish, report, is_left_to_hooks=index in left_to_hooks)
        self._log_exchanges(transaction, prepared, delivered)
        if positions:
            transaction.flush()
        for index, position in positions.items():
            message, _, accepted, *_ = prepared[index]
            if position is None or accepted is None:
                raise KafkaNotReadyError("Kafka did not report the offset of a publish")
            report = partial(delivered, index) if delivered else None
            # A deletion reveals nothing, and must work even if a transformation drops empty payloads.
            if index in left_to_hooks and message.payload:
                awaited = retained_headers([*message.headers, (AWAITED_PAYLOAD, message.payload)], accepted)
                self._notify(transaction, Notice(message.topic, *position), awaited, report)
            else:
                self._retain(transaction, message, accepted, position, report)

    def _route_after_intent(self, transaction: Transaction, prepared: Sequence[Prepared]) -> list[Prepared]:
        transaction.produce(self._topics.retained, None, INTENT, partition=0)
        transaction.flush()
        retained = {index: publish.message for index, publish in enumerate(prepared) if publish.accepted}
        found = self._routes.of(
            [(message.topic, message.qos, message.record_bytes) for message in retained.values()],
            are_retained=True,
        )
        routed = list(prepared)
        for (index, message), routes in zip(retained.items(), found, strict=True):
            routed[index] = routed[index]._replace(
                routes=routes, version=self._routes.version if message.qos else ()
            )
        return routed

    def _retain(
        self,
        transaction: Transaction,
        message: InboundMessage,
        accepted: Acceptance,
        position: _Position,
        report: OnDelivery | None,
    ) -> None:
        headers = message.headers
        if isinstance(message, HookedMessage) and (stamp := message.stamp) is not None:
            headers = [*headers, *stamp.headers]
        headers = [*retained_headers(headers, accepted), retained_record.id_header(*position)]
        # An empty payload deletes [MQTT-3.3.1-5], [MQTT-3.3.1-6].
        value = message.payload if message.payload and message.retain else None
        transaction.produce(self._topics.retained, value, message.topic.encode(), headers, on_delivery=report)

    def _notify(
        self, transaction: Transaction, notice: Notice, awaited: Headers, report: OnDelivery | None
    ) -> None:
        key, headers = notice.encode()
        partition = partition_of(notice.topic.encode(), self._partitions[self._topics.retained])
        transaction.produce(self._topics.retained, None, key, [*awaited, *headers], partition, report)

    def _produce(
        self,
        transaction: Transaction,
        prepared: Prepared,
        delivered: OnDelivery | None,
        *,
        is_left_to_hooks: bool,
    ) -> None:
        message, routes, accepted, slot, added = prepared
        if is_left_to_hooks and accepted is not None:
            # By this header, the router knows that the value is not stored yet.
            added = [accepted.header, *added]
        topic, key, headers, partition = self._records.of(message, routes, slot, added)
        if isinstance(message, HookedMessage):
            partition = self._partitioner.partition(key)
            key = PASSED_PREFIX.encode() + key
        transaction.produce(topic, message.payload, key, headers, partition, delivered)

    def _log_exchanges(
        self, transaction: Transaction, prepared: Sequence[Prepared], delivered: Delivered | None
    ) -> None:
        by_connection: dict[tuple[str, str], list[int]] = {}
        for index, (message, *_) in enumerate(prepared):
            if message.exchange:
                by_connection.setdefault((message.client_id, message.connection_id), []).append(index)
        for (client_id, connection_id), indexes in by_connection.items():
            confirmed = ExchangesChanged(
                connection_id, tuple(prepared[index].message.exchange for index in indexes)
            )
            report = partial(delivered, indexes[0]) if delivered else None
            transaction.produce(
                self._topics.session_requests,
                session_event.encode(confirmed),
                client_id.encode(),
                on_delivery=report,
            )
