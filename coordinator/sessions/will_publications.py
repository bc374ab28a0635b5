"""Publishes the wills that are due.

A will is written in the transaction that deletes it from the owner's state, so it is published exactly once (I8).
"""

import logging
from collections.abc import Sequence

from coordinator.publishing.batch_publisher import BatchPublisher
from coordinator.publishing.records import Prepared
from coordinator.sessions.effects import PublishWill
from sluicemq.contracts.link.port import InboundMessage, Result
from sluicemq.contracts.publish_record import RETAIN_HEADERS
from sluicemq.contracts.retained_record import Acceptance
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_io.transactions import Transaction

log = logging.getLogger(__name__)


class WillPublications:
    """For the owner's thread. Methods block, and raise `KafkaException` or `KafkaNotReadyError`."""

    def __init__(self, publisher: BatchPublisher) -> None:
        self._publisher = publisher

    def prepare(self, wills: Sequence[PublishWill]) -> list[Prepared]:
        """Find their routes."""
        messages = [_message(will) for will in wills]
        prepared = []
        for message, outcome in zip(messages, self._publisher.prepare(messages), strict=True):
            if isinstance(outcome, Result):
                log.warning("Dropping the will of client %r: %s", message.client_id[:200], outcome.error)
            else:
                prepared.append(outcome)
        return prepared

    def write(self, transaction: Transaction, prepared: Sequence[Prepared]) -> None:
        """Add the prepared wills to a transaction."""
        self._publisher.write(transaction, prepared)


def _message(effect: PublishWill) -> InboundMessage:
    will = effect.stored.will
    now_ms = epoch_ms()
    headers = will.published(effect.stored.connection, now_ms)
    message = InboundMessage(
        will.topic, will.payload, will.qos, RETAIN_HEADERS[True] in headers, headers, effect.client_id
    )
    message.accepted = Acceptance(now_ms, was_due=True)
    return message
