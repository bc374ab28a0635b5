"""Publishes the presence messages of an owner's batch, behind one barrier (I2) and in the batch's transaction."""

import logging
from collections.abc import Sequence
from itertools import repeat

from coordinator.context import CoordinatorContext
from coordinator.sessions.effects import Effect, PublishPresence
from coordinator.sessions.partition import OwnedPartition
from coordinator.subscriptions.pending_routes import RoutesTooLargeError
from coordinator.subscriptions.route_headers import Header, RouteHeaders, RouteWaits
from sluicemq.contracts import presence_record
from sluicemq.contracts.presence_record import PresenceChange
from sluicemq.contracts.publish_record import PublishRecord, encode_headers, routes_version_header
from sluicemq.contracts.record_sizes import record_bytes
from sluicemq.formats.headers import Headers
from sluicemq.kafka_io.transactions import Transaction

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
        self._waits = RouteWaits()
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
        usual = [*self._headers, *self._routes.version]
        records = []
        for presence, effects, effect, messages in wanted:
            ready = []
            fits = True
            for topic, payload in messages:
                routes = next(each_routes)
                headers = usual if routes is None else self._headers_for(effect.change, topic, routes)
                if headers is None:
                    fits = False
                else:
                    ready.append((topic.encode(), payload, headers))
            if not fits and presence.next_deadline_ms is None:
                log.warning(
                    "The presence of client %r has too many new subscribers; it waits until the router has loaded them",
                    effect.change.client_id[:200],
                )
            is_due, stored = presence.settle(effect, fits=fits)
            if stored is not None:
                effects.append(stored)
            if is_due:
                records += ready
        return records

    def _headers_for(
        self, change: PresenceChange, topic: str, routes: Header | RoutesTooLargeError
    ) -> Headers | None:
        """None if the message has to wait."""
        if not isinstance(routes, RoutesTooLargeError):
            return [*self._headers, *self._routes.version, routes]
        # A topic can have 64 KiB. Its hash only tells apart the messages of one change.
        key = change.connection, change.sequence, hash(topic)
        waiting_since = self._waits.ended(key, routes, is_retained=False)
        return None if waiting_since is None else [*self._headers, routes_version_header(waiting_since)]

    def write(self, transaction: Transaction, prepared: Sequence[_Record]) -> None:
        """Add the prepared messages to a transaction."""
        for key, payload, headers in prepared:
            transaction.produce(self._topic, payload, key, headers, self._partition(key))
