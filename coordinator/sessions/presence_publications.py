"""Publishes the presence messages of an owner's batch, behind one barrier (I2) and in the batch's transaction."""

from __future__ import annotations

import logging
from collections.abc import Sequence

from contracts import presence_record
from contracts.publish_record import PublishRecord, encode_headers
from contracts.record_sizes import record_bytes
from coordinator.context import CoordinatorContext
from coordinator.sessions.effects import Effect, PublishPresence
from coordinator.sessions.partition import OwnedPartition
from coordinator.subscriptions.pending_routes import RoutesTooLargeError
from coordinator.subscriptions.route_headers import RouteHeaders
from kafkaio.transactions import Transaction
from sluicemq.formats.headers import Headers

log = logging.getLogger(__name__)

_Record = tuple[bytes, bytes, Headers]
"""Key, value and headers."""


class PresencePublications:
    """For the owner's thread. Methods block, and raise `KafkaException` or `KafkaNotReadyError`.

    Every CONNECT waits for it, so it skips `BatchPublisher`: no such message is retained, delayed or too large.
    """

    def __init__(self, context: CoordinatorContext, routes: RouteHeaders) -> None:
        self._topic, self._partition = context.topics.publishes, context.partitioner.for_producer
        self._routes = routes
        # No properties: the router and the edges have faster paths for such records.
        self._headers = encode_headers(PublishRecord("", b"", node=context.node, qos=1))

    def prepare(self, decided: Sequence[tuple[OwnedPartition, list[Effect]]]) -> list[_Record]:
        """The messages to write now. Adds the records of postponed ones to their partitions' effects."""
        topic_of, encode = presence_record.topic_of, presence_record.encode
        wanted = [
            (owned.ownership.presence, effects, one, topic_of(one.change.client_id), encode(one.change))
            for owned, effects in decided
            for one in effects
            if type(one) is PublishPresence
        ]
        found = self._routes.of_system(
            (topic, 1, record_bytes(topic.encode(), payload, self._headers)) for *_, topic, payload in wanted
        ) or [None] * len(wanted)
        headers = [*self._headers, *self._routes.version]
        records = []
        for (presence, effects, effect, topic, payload), routes in zip(wanted, found, strict=True):
            fits = not isinstance(routes, RoutesTooLargeError)
            if not fits and presence.next_deadline_ms is None:
                log.warning(
                    "The presence of client %r has too many new subscribers; it waits until the router has loaded them",
                    effect.change.client_id[:200],
                )
            is_due, stored = presence.settle(effect, fits=fits)
            if stored is not None:
                effects.append(stored)
            if is_due:
                routed = [*headers, routes] if isinstance(routes, tuple) else headers
                records.append((topic.encode(), payload, routed))
        return records

    def write(self, transaction: Transaction, prepared: Sequence[_Record]) -> None:
        """Add the prepared messages to a transaction."""
        for key, payload, headers in prepared:
            transaction.produce(self._topic, payload, key, headers, self._partition(key))
