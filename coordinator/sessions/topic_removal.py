"""Deletes the Kafka topics of ended applications, so that no request can hit a later session's queue.

A request can take effect at any later time: Kafka may hold it up, or its sender may freeze. So:

1. The owner looks up the topic's id.
2. It commits that the topic is being deleted. That fails if it has been replaced. From then on, no session gets it.
3. It deletes the topic by that id. A successor, or the owner itself after a time-out, repeats all three steps.
4. Once Kafka has confirmed, the client may return. Its new topic has another id, which no earlier request names.
"""

import logging
import time
from collections.abc import Mapping, Sequence
from uuid import UUID

from coordinator.sessions.effects import Effect, RemoveTopic
from coordinator.sessions.partition import OwnedPartition
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_config.errors import KafkaIOError
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.deletion import delete_topics, topic_ids

log = logging.getLogger(__name__)

_PAUSE = 30.0  # seconds without further attempts after one has failed; CONNECTs wait for each

Doomed = Mapping[UUID, tuple[OwnedPartition, str]]
"""By a topic's id, the partition and the client id."""


class TopicRemoval:
    """Executes `RemoveTopic`."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics) -> None:
        self._kafka = kafka
        self._topics = topics
        self._paused_until = 0.0

    def prepare(self, decided: Sequence[tuple[OwnedPartition, list[Effect]]]) -> Doomed:
        """Step 1. It adds the records of step 2 to the effects."""
        due = {
            self._topics.application(effect.client_id): (owned, effects, effect.client_id)
            for owned, effects in decided
            for effect in effects
            if isinstance(effect, RemoveTopic)
        }
        ids = self._look_up(list(due)) if due else {}
        doomed = {}
        for name, (owned, effects, client_id) in due.items():
            removals = owned.ownership.removals
            if ids is None or client_id in owned.ownership.contested:  # a waiting CONNECT may need the topic
                removals.postpone(client_id, epoch_ms())
            elif name in ids:
                effects.append(removals.begin(client_id))
                doomed[ids[name]] = owned, client_id
            else:
                effects += removals.cancel(client_id)
        return doomed

    def delete(self, doomed: Doomed) -> None:
        """Steps 3 and 4, after the commit."""
        try:
            delete_topics(self._kafka, doomed)
        except KafkaIOError as error:
            self._pause(error)
            for owned, client_id in doomed.values():
                owned.ownership.removals.postpone(client_id, epoch_ms())
            return
        for owned, client_id in doomed.values():
            owned.deferred += owned.ownership.removals.cancel(client_id)

    def _look_up(self, names: list[str]) -> dict[str, UUID] | None:
        if time.monotonic() < self._paused_until:
            return None
        try:
            return topic_ids(self._kafka, names)
        except KafkaException as error:
            self._pause(error)
            return None

    def _pause(self, error: Exception) -> None:
        log.warning("Cannot delete the topics of ended APPLICATIONs; retrying later: %s", error)
        self._paused_until = time.monotonic() + _PAUSE
