"""Starts a new group at the end of its shared-subscription topic, before its first SUBACK.

A group that has members but no offsets is not new: Kafka has expired them, and the group continues at their copies.

Two coordinators may try at once. They use the same transactional id and check again after fencing, so only one commits.
"""

import logging
import shlex
import time

from sluicemq.contracts.application_shares import consumer_group, share_target
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.link.application_shares import ShareRejection, parse_group
from sluicemq.formats.message_topics import DEFAULT_PREFIX
from sluicemq.formats.topics import ShareFilter
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_config.timeouts import Backoff, round_trip
from sluicemq.kafka_io import Consumer, Kafka, KafkaException, TopicPartition
from sluicemq.kafka_io.clients import new_consumer
from sluicemq.kafka_io.groups.members import committed_offsets
from sluicemq.kafka_io.groups.positions import Positions
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.transactions import fencing_producer, transaction

log = logging.getLogger(__name__)

_CACHED = 60.0  # seconds for which a successful lookup is reused
_ATTEMPTS = 3  # an attempt fails when another coordinator fences it


class StartOffsets:
    """Checks and initializes groups. Any thread may call it."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics) -> None:
        self._kafka = kafka
        self._topics = topics
        self._valid_until: dict[str, float] = {}

    def is_prepared(self, group: str) -> bool:
        """Whether `prepare` has succeeded recently."""
        return time.monotonic() < self._valid_until.get(group, 0.0)

    def prepare(self, group: str, *, is_new: bool) -> ShareRejection | None:
        """Make sure that a group's topic exists, and that a group without members has committed offsets. Blocks."""
        share = parse_group(group)
        prefix = self._topics.prefix
        try:
            exists = self.is_prepared(group) or self._initialize(share, is_new)
        except (KafkaException, KafkaNotReadyError) as error:
            log.warning("Rejected a subscription to %r: %s", group, error)
            return ShareRejection.UNAVAILABLE
        if exists:
            self._valid_until[group] = time.monotonic() + _CACHED
            return None
        log.warning(
            "Rejected a subscription to %r: it has no Kafka topic. Run `sluicemq share create --kafka %s%s %s`",
            group,
            self._kafka,
            "" if prefix == DEFAULT_PREFIX else f" --topic-prefix {prefix}",
            shlex.quote(share.filter),
        )
        return ShareRejection.NO_TOPIC

    def _initialize(self, share: ShareFilter, is_new: bool) -> bool:
        """False if the group's topic does not exist."""
        target = share_target(share.filter)
        topic = self._topics.application_share_prefix + target
        group = consumer_group(self._topics.prefix, share.group, target)
        # A new client each time, because librdkafka caches that a topic is unknown.
        consumer = new_consumer(self._kafka, {"group.id": group})
        try:
            found = consumer.list_topics(topic, timeout=self._patience).topics[topic]
            if found.error is not None:
                return False
            if not is_new:
                return True
            partitions = len(found.partitions)
            backoff = Backoff()
            for attempt in range(1, _ATTEMPTS + 1):
                if self._has_offsets(consumer, topic, partitions):
                    return True
                try:
                    self._commit_ends(consumer, topic, partitions, group)
                except KafkaException, KafkaNotReadyError:
                    if attempt == _ATTEMPTS:
                        raise
                    time.sleep(backoff.pause())
            return True
        finally:
            consumer.close()

    def _commit_ends(self, consumer: Consumer, topic: str, partitions: int, group: str) -> None:
        producer = fencing_producer(self._kafka, f"{group}@begin")
        # An earlier attempt has committed by now, or never will.
        if self._has_offsets(consumer, topic, partitions):
            return
        offsets = Offsets(self._kafka)
        starts = [TopicPartition(topic, *end) for end in offsets.ends(topic, partitions).items()]
        positions = Positions(self._kafka, self._topics.positions, group, topic)
        with transaction(producer, self._kafka) as opened:
            positions.write(opened, starts)
            opened.send_offsets(starts, consumer.consumer_group_metadata())

    def _has_offsets(self, consumer: Consumer, topic: str, partitions: int) -> bool:
        found = committed_offsets(consumer, topic, range(partitions), self._patience)
        return any(position.offset >= 0 for position in found)

    @property
    def _patience(self) -> float:
        return round_trip(self._kafka).patience()
