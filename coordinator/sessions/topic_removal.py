"""Deletes the Kafka topics of ended applications, before the owner's transaction commits.

Repeating that after a crash is harmless. But a stalled owner may have been replaced, and the client may have returned,
so an old decision is not executed.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Iterable

from contracts.kafka_topics import KafkaTopics
from coordinator.sessions.effects import Effect, RemoveTopic
from kafkaio import Kafka, KafkaError, KafkaException
from kafkaio.clients import new_admin
from kafkaio.errors import KafkaNotReadyError

log = logging.getLogger(__name__)

_FRESH = 1.0  # seconds; less than the session timeout, so the owner has not been replaced
_ANSWER = 10.0  # seconds for Kafka to remove them
_GONE = KafkaError.UNKNOWN_TOPIC_OR_PART
_LATER = (
    KafkaError._TIMED_OUT,
    KafkaError._TRANSPORT,
    KafkaError.REQUEST_TIMED_OUT,
    KafkaError.NOT_CONTROLLER,
)


class TopicRemoval:
    """Executes `RemoveTopic`."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics) -> None:
        self._kafka, self._topics = kafka, topics

    def remove(self, effects: Iterable[Effect], decided_at: float) -> None:
        """Delete the topics in effects that were decided at `decided_at` (by `time.monotonic`).

        Raises:
            KafkaNotReadyError: It was decided too long ago.
            KafkaException: Kafka does not answer.
        """
        names = [
            self._topics.application(effect.client_id)
            for effect in effects
            if isinstance(effect, RemoveTopic)
        ]
        if not names:
            return
        admin = new_admin(self._kafka)
        admin.list_topics(names[0], timeout=_ANSWER)  # connect first, so that the deletion is quick
        if time.monotonic() - decided_at > _FRESH:
            raise KafkaNotReadyError("The decision to delete application topics is too old to act on")
        for name, removed in admin.delete_topics(names, request_timeout=_ANSWER).items():
            try:
                removed.result()
                log.info("Deleted %s, whose session has ended", name)
            except KafkaException as error:
                if error.args[0].code() in _LATER:
                    raise
                if error.args[0].code() != _GONE:  # A retry would not help; leave it to an operator.
                    log.warning("Cannot delete %s: %s", name, error.args[0].str())
