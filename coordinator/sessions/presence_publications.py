"""Publishes the presence messages of an owner's batch, behind one barrier (I2) and in the batch's transaction."""

from collections.abc import Sequence
from itertools import repeat

from coordinator.context import CoordinatorContext
from coordinator.subscriptions.route_headers import RouteHeaders
from sluicemq.contracts import presence_record
from sluicemq.contracts.presence_record import PresenceChange
from sluicemq.contracts.publish_record import PublishRecord, encode_headers
from sluicemq.contracts.record_sizes import record_bytes
from sluicemq.formats.headers import Headers
from sluicemq.kafka_io.transactions import Transaction

_Record = tuple[bytes, bytes, Headers]
"""Key, value and headers."""


class PresencePublications:
    """For the owner's thread. Methods block, and raise `KafkaException` or `KafkaNotReadyError`.

    Every CONNECT waits for it, so it skips `BatchPublisher`: no such message is retained, delayed or too large.
    """

    def __init__(self, context: CoordinatorContext, routes: RouteHeaders) -> None:
        self._topic = context.topics.publishes
        self._partition = context.partitioner.for_producer
        self._routes = routes
        # No properties: the router and the edges have faster paths for such records.
        self._headers = encode_headers(PublishRecord("", b"", node=context.node, qos=1))

    def prepare(self, changes: Sequence[PresenceChange]) -> list[_Record]:
        """Find the routes of their messages."""
        messages = [message for change in changes for message in presence_record.messages_of(change)]
        found = self._routes.of_system(
            (topic, 1, record_bytes(topic.encode(), payload, self._headers)) for topic, payload in messages
        )
        usual = [*self._headers, *self._routes.version]
        return [
            (topic.encode(), payload, usual if routes is None else [*usual, routes])
            for (topic, payload), routes in zip(messages, found or repeat(None), strict=False)
        ]

    def write(self, transaction: Transaction, prepared: Sequence[_Record]) -> None:
        """Add the prepared messages to a transaction."""
        for key, payload, headers in prepared:
            transaction.produce(self._topic, payload, key, headers, self._partition(key))
