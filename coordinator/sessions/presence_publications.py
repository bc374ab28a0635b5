"""Publishes the presence messages of an owner's batch, behind one barrier (I2) and in the batch's transaction."""

from __future__ import annotations

import logging
from collections.abc import Sequence

from contracts import presence_record
from contracts.link.port import InboundMessage, Result
from contracts.presence_record import PresenceChange
from contracts.publish_record import PublishRecord, encode_headers
from coordinator.publishing.batch_publisher import BatchPublisher
from coordinator.publishing.records import Prepared
from coordinator.sessions.effects import Effect, PublishPresence
from coordinator.sessions.partition import OwnedPartition
from kafkaio.transactions import Transaction

log = logging.getLogger(__name__)


class PresencePublications:
    """For the owner's thread. Methods block, and raise `KafkaException` or `KafkaNotReadyError`."""

    def __init__(self, node: str, publisher: BatchPublisher) -> None:
        self._publisher = publisher
        # No properties: the router and the edges have faster paths for such records.
        self._headers = encode_headers(PublishRecord("", b"", node=node, qos=1))

    def prepare(self, decided: Sequence[tuple[OwnedPartition, list[Effect]]]) -> list[Prepared]:
        """The messages to write now. Adds the records of postponed ones to their partitions' effects."""
        wanted = [
            (owned.ownership.presence, effects, effect)
            for owned, effects in decided
            for effect in effects
            if type(effect) is PublishPresence
        ]
        outcomes = self._publisher.prepare([self._message(effect.change) for _, _, effect in wanted])
        prepared = []
        for (presence, effects, effect), outcome in zip(wanted, outcomes, strict=True):
            if outcome is None and presence.next_deadline_ms is None:
                log.warning(
                    "The presence of client %r has too many new subscribers; it waits until the router has loaded them",
                    effect.change.client_id[:200],
                )
            is_due, stored = presence.settle(effect, fits=outcome is not None)
            if stored is not None:
                effects.append(stored)
            if is_due and isinstance(outcome, Prepared):
                prepared.append(outcome)
            elif is_due and isinstance(outcome, Result):
                log.warning(
                    "Dropping the presence of client %r: %s", effect.change.client_id[:200], outcome.error
                )
        return prepared

    def write(self, transaction: Transaction, prepared: Sequence[Prepared]) -> None:
        """Add the prepared messages to a transaction."""
        self._publisher.write(transaction, prepared)

    def _message(self, change: PresenceChange) -> InboundMessage:
        topic = presence_record.topic_of(change.client_id)
        return InboundMessage(topic, presence_record.encode(change), 1, False, self._headers)
