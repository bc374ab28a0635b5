"""Deletes the Kafka topics of ended applications, before the owner's transaction commits.

Repeating that after a crash is harmless. But a stalled owner may have been replaced, and the client may have returned,
so an old decision is not executed. A deletion that does not happen is scheduled again, and holds up no CONNECT.
"""

import logging
import time
from collections.abc import Iterable

from coordinator.sessions.effects import Effect, RemoveTopic
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io import Kafka, KafkaError, KafkaException
from sluicemq.kafka_io.shared_clients import shared_clients

log = logging.getLogger(__name__)

_FRESH = 1.0  # seconds; less than the session timeout, so the owner has not been replaced
_PAUSE = 60.0  # seconds without further attempts after one has failed; CONNECTs wait for each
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
        self._clients = shared_clients(kafka)
        self._topics = topics
        self._paused_until = 0.0

    def remove(self, effects: Iterable[Effect], decided_at: float) -> list[str]:
        """Delete the topics in effects that were decided at `decided_at` (by `time.monotonic`).

        Returns:
            The client ids whose topics have to be deleted later.
        """
        clients = [effect.client_id for effect in effects if isinstance(effect, RemoveTopic)]
        if not clients or time.monotonic() > decided_at + _FRESH or time.monotonic() < self._paused_until:
            return clients
        owners = {self._topics.application(client_id): client_id for client_id in clients}
        admin = self._clients.admin
        later = []
        answers = admin.delete_topics(list(owners), request_timeout=self._clients.round_trip.request_seconds)
        for name, removed in answers.items():
            try:
                removed.result()
                log.info("Deleted %s, whose session has ended", name)
            except KafkaException as error:
                if error.args[0].code() in _LATER:
                    log.warning("Cannot delete %s; retrying later: %s", name, error.args[0].str())
                    later.append(owners[name])
                    self._paused_until = time.monotonic() + _PAUSE
                elif error.args[0].code() != _GONE:  # A retry would not help; leave it to an operator.
                    log.warning("Cannot delete %s: %s", name, error.args[0].str())
        return later
