"""Tracks which per-node and per-client topics are writable, so that transactions can avoid the others (I11)."""

from __future__ import annotations

import logging
import time
from collections.abc import Iterable

from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AdminClient

from contracts.kafka_topics import KafkaTopic
from kafkaio.clients import new_admin
from kafkaio.connection import Kafka
from kafkaio.errors import KafkaIOError
from kafkaio.topics import create_topics

log = logging.getLogger(__name__)

_FRESH = 3.0  # seconds for which a lookup is reused
_LOOKUP = 1.0  # seconds; the caller's batch waits for it
_ELECTION = 1.0  # seconds that a topic may be without a leader before it counts as unavailable
_CREATE = 5.0  # seconds for creating a topic
_CREATE_AGAIN = 30.0  # seconds between attempts that fail


def topic_error(admin: AdminClient, topic: str, timeout: float) -> KafkaError | None:
    """Why a topic is unusable according to the metadata; raises `KafkaException` if Kafka does not answer."""
    admin.poll(0)  # discards queued connection errors
    found = admin.list_topics(topic, timeout=timeout).topics[topic]
    if found.error is None and any(partition.leader < 0 for partition in found.partitions.values()):
        return KafkaError(KafkaError.LEADER_NOT_AVAILABLE)
    return found.error


class Destinations:
    """Cached lookups. Any thread may call it; concurrent callers at worst repeat a lookup."""

    def __init__(self, kafka: Kafka) -> None:
        self._kafka = kafka
        self._admin = new_admin(kafka)
        self._fresh: set[str] = set()
        self._fresh_until = 0.0
        self._unavailable: set[str] = set()
        self._create_at = 0.0

    def unavailable(self, topics: Iterable[KafkaTopic]) -> set[str]:
        """The names of those that have no leader, or are missing and cannot be recreated.

        The failover of a replicated topic does not count: its metadata names a leader throughout.
        """
        wanted = {topic.name: topic for topic in topics}
        if time.monotonic() > self._fresh_until:
            self._fresh, self._fresh_until = set(), time.monotonic() + _FRESH
        if stale := [topic for name, topic in wanted.items() if name not in self._fresh]:
            try:
                self._refresh(stale)
            except KafkaException as error:  # says nothing about any one topic
                log.debug("Cannot look up destination topics: %s", error)
            self._fresh.update(wanted)
        return self._unavailable.intersection(wanted)

    def _refresh(self, topics: list[KafkaTopic]) -> None:
        suspects = []
        for topic in topics:
            if self._problem(topic) is None:
                self._unavailable.discard(topic.name)
            elif topic.name not in self._unavailable:
                suspects.append(topic)
        if suspects:
            time.sleep(_ELECTION)
        for topic in suspects:
            if (problem := self._problem(topic)) is not None:
                log.warning("Kafka topic %s is unavailable; serving the others: %s", topic.name, problem)
                self._unavailable.add(topic.name)

    def _problem(self, topic: KafkaTopic) -> str | None:
        error = topic_error(self._admin, topic.name, _LOOKUP)
        if error is None:
            return None
        if error.code() == KafkaError.UNKNOWN_TOPIC_OR_PART and time.monotonic() >= self._create_at:
            try:
                create_topics(self._kafka, [topic], seconds=_CREATE)
                return None
            except KafkaIOError as failure:
                log.warning("Cannot recreate Kafka topic %s: %s", topic.name, failure)
                self._create_at = time.monotonic() + _CREATE_AGAIN
        return error.str()
