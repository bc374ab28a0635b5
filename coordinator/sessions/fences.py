"""Fences the connections that a remote edge does not release in time, so that a takeover need not wait (I14).

The fence goes into the edge's uplink. The intake therefore ends the connection after everything that the edge wrote
before it, and rejects the session changes that follow.
"""

import logging
from collections.abc import Mapping

from coordinator.leases import Leases
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.link import envelope
from sluicemq.contracts.link.leases import Fence
from sluicemq.contracts.session_record import SessionRecord
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io import Kafka, KafkaException, Producer
from sluicemq.kafka_io.clients import new_best_effort_producer

log = logging.getLogger(__name__)

RELEASE_TIMEOUT = 2.0
"""Seconds that an edge has to release a connection by itself, on a quick Kafka."""
_RELEASE_ROUND_TRIPS = 12  # the request goes to the edge, and its answer through the intake
_REPEAT = 5.0  # seconds; a lost fence is repeated, and a duplicate is harmless


class Fences:
    """For the owner's thread, which it never blocks. A new owner starts the timeouts again."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics, leases: Leases) -> None:
        self._kafka = kafka
        self._topics = topics
        self._leases = leases
        self._round_trip = round_trip(kafka)
        self._due_at: dict[Fence, float] = {}
        """Each fence's deadline without Kafka's round trips, which vary and are added at each check."""
        self._producer: Producer | None = None

    def update(self, contested: Mapping[str, SessionRecord], now: float) -> None:
        """Fence the overdue ones of the sessions, by client id, that another connection waits for."""
        before = self._due_at
        self._due_at = {}
        edges = self._leases.holders if contested else set()
        for client_id, session in contested.items():
            if (session.node, session.boot) not in edges:
                continue
            fence = Fence(client_id, session.connection)
            due_at = before.get(fence, now + RELEASE_TIMEOUT)
            if now - due_at >= self._round_trip.limit(0, _RELEASE_ROUND_TRIPS):
                self._append(fence, session)
                due_at = now + _REPEAT
            self._due_at[fence] = due_at

    def close(self) -> None:
        """Disconnect, dropping unsent fences."""
        if self._producer is not None:
            self._producer.purge(blocking=False)
            self._producer = None

    def _append(self, fence: Fence, session: SessionRecord) -> None:
        log.info("Edge %s has not released client %r; fencing it", session.node, fence.client_id[:200])
        value, headers = envelope.wrap(fence, session.boot)
        if self._producer is None:
            self._producer = new_best_effort_producer(self._kafka)
        try:
            self._producer.poll(0)
            self._producer.produce(
                self._topics.uplink(session.node), value, None, 0, timestamp=epoch_ms(), headers=list(headers)
            )
        except (BufferError, KafkaException) as error:
            log.warning("Cannot write to the uplink of edge %s; retrying: %s", session.node, error)
