"""Publishes the presence messages of an owner's batch, behind one barrier (I2) and in the batch's transaction."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from itertools import repeat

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
        self._topic = context.topics.publishes
        self._partition = context.partitioner.for_producer
        self._routes = routes
        # No properties: the router and the edges have faster paths for such records.
        self._headers = encode_headers(PublishRecord("", b"", node=context.node, qos=1))

    def prepare(self, decided: Sequence[tuple[OwnedPartition, list[Effect]]]) -> list[_Record]:
        """The messages to write now. Adds the records of postponed ones to their partitions' effects."""
        wanted = [
            (owned.ownership.presence, effects, effect, presence_record.messages_of(effect.change))
            for owned, effects in decided
            for effect in effects
            if type(effect) is PublishPresence
        ]
        found = self._routes.of_system(
            (topic, 1, record_bytes(topic.encode(), payload, self._headers))
            for *_, messages in wanted
            for topic, payload in messages
        )
        each_routes = iter(found) if found else repeat(None)
        headers = [*self._headers, *self._routes.version]
        records = []
        for presence, effects, effect, messages in wanted:
            routed = [(topic, payload, next(each_routes)) for topic, payload in messages]
            fits = not any(isinstance(routes, RoutesTooLargeError) for *_, routes in routed)
            if not fits and presence.next_deadline_ms is None:
                log.warning(
                    "The presence of client %r has too many new subscribers; it waits until the router has loaded them",
                    effect.change.client_id[:200],
                )
            is_due, stored = presence.settle(effect, fits=fits)
            if stored is not None:
                effects.append(stored)
            for topic, payload, routes in routed if is_due else ():
                records.append(
                    (topic.encode(), payload, [*headers, routes] if isinstance(routes, tuple) else headers)
                )
        return records

    def write(self, transaction: Transaction, prepared: Sequence[_Record]) -> None:
        """Add the prepared messages to a transaction."""
        for key, payload, headers in prepared:
            transaction.produce(self._topic, payload, key, headers, self._partition(key))
