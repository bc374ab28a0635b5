"""A coordinator's one copy of the cluster's metadata, refreshed in the background so that no batch waits for it."""

import logging
import threading
import time
from collections.abc import Callable, Mapping

from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import TopicMetadata as TopicMetadata  # type: ignore[attr-defined]

from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_io.shared_clients import shared_clients

log = logging.getLogger(__name__)

_INTERVAL = 2.0  # seconds between listings
_SECONDS_PER_TOPIC = 0.002  # a listing's cost grows with the cluster, so its interval does too
_OVERDUE = 4.0  # seconds without an answer before that is reported
MISSING = KafkaError(KafkaError.UNKNOWN_TOPIC_OR_PART)
"""The problem of a topic that a listing lacks."""


class TopicCache:
    """Any thread may use it."""

    def __init__(self, kafka: Kafka) -> None:
        self.names: frozenset[str] = frozenset()
        """The topics of the latest listing; the same object until they change."""
        self.on_listing: Callable[[Mapping[str, TopicMetadata]], None] | None = None
        """Called with each listing, in the thread that has made it."""
        self._clients = shared_clients(kafka)
        self._problems: dict[str, KafkaError | None] = {}
        self._asked_at: float | None = None
        self._cause = "the request timed out"
        self._stopping = threading.Event()

    def start(self) -> None:
        """List the topics now, which blocks, and from then on in a thread."""
        self.refresh()
        threading.Thread(target=self._run, name="topic-cache", daemon=True).start()

    def stop(self) -> None:
        """End the thread, without waiting for its request."""
        self._stopping.set()

    def refresh(self) -> None:
        """List the topics. If Kafka does not answer, the last listing stays."""
        self._asked_at = self._asked_at or time.monotonic()
        asked_at = self._asked_at
        try:
            found = self._clients.topics(None, self._clients.round_trip.request_seconds)
        except KafkaException as error:
            self._cause = error.args[0].str()
            log.debug("Cannot list the topics: %s", self._cause)
            self._clients.failing_since(asked_at)
            return
        self._problems = {name: problem_of(topic) for name, topic in found.items()}
        self._asked_at = None
        if found.keys() != self.names:
            self.names = frozenset(found)
        if self.on_listing is not None:
            self.on_listing(found)

    def problem(self, topic: str) -> KafkaError | None:
        """Why a topic was unusable at the latest listing."""
        return self._problems.get(topic, MISSING)

    @property
    def outage(self) -> str | None:
        """Why the latest listing is overdue, if it is."""
        asked_at = self._asked_at
        if asked_at is None or time.monotonic() - asked_at < self._clients.round_trip.limit(_OVERDUE):
            return None
        return self._cause

    def _run(self) -> None:
        while not self._stopping.wait(max(_INTERVAL, len(self.names) * _SECONDS_PER_TOPIC)):
            self.refresh()


def problem_of(topic: TopicMetadata) -> KafkaError | None:
    """Why a topic is unusable according to its metadata."""
    if topic.error is None and any(partition.leader < 0 for partition in topic.partitions.values()):
        return KafkaError(KafkaError.LEADER_NOT_AVAILABLE)
    return topic.error
