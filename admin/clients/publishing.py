"""Publishes as an administrator: a message that is due at once, for the schedulers to publish.

Only coordinators know the pending routes (ADR 2). A scheduler adds them to a delayed message and writes any
retained record in the same transaction (ADR 21), so the message is delivered like a client's.
"""

import time
import uuid
from contextlib import closing

from admin.clients.commands import ROUND_TRIPS, TIMEOUT_SECONDS
from admin.clients.errors import ClusterTimeoutError, ConflictError, NotReadyError, RejectedError
from sluicemq.contracts import delayed_record, publish_record
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.errors import TopicError
from sluicemq.formats.message_topics import MAX_PACKET_BYTES
from sluicemq.formats.system_topics import is_system_topic
from sluicemq.formats.topics import DELAYED_PREFIX, EXCLUSIVE_PREFIX, validate_topic
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io import Kafka, KafkaException, TopicPartition
from sluicemq.kafka_io.batches import follow
from sluicemq.kafka_io.records import record_headers
from sluicemq.kafka_io.topics import partition_count
from sluicemq.kafka_io.writing import Writer


def due_in(topic: str) -> tuple[str, int]:
    """Return the target topic and the delay in seconds, which only `$delayed/<seconds>/<topic>` has.

    Raises:
        RejectedError: The topic is invalid or reserved.
    """
    try:
        if topic.startswith(DELAYED_PREFIX):
            delayed = delayed_record.parse_delayed(topic)
            return delayed.topic, delayed.seconds
        validate_topic(topic)
    except TopicError as error:
        raise RejectedError(str(error)) from None
    if is_system_topic(topic) or topic.startswith(EXCLUSIVE_PREFIX):
        raise RejectedError(f"topic {topic[:80]!r} is reserved: choose a topic that clients may publish to")
    return topic, 0


def _property_bytes(record: PublishRecord) -> int:
    """What the MQTT properties add to a record. The broker's own headers do not count against the packet limit."""
    whole, bare = (
        sum(len(name) + len(value) for name, value in publish_record.encode_headers(variant))
        for variant in (record, PublishRecord(record.topic, b"", qos=record.qos, retain=record.retain))
    )
    return whole - bare


class Publisher:
    """Publishes through the delayed-message log. Thread-safe."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics, writer: Writer) -> None:
        self._kafka = kafka
        self._topic = topics.delayed
        self._writer = writer

    def publish(self, record: PublishRecord) -> int:
        """Publish a message, or schedule a `$delayed/` one, and return its due time in Unix ms.

        Raises:
            RejectedError: The message is too large, or its topic is invalid or reserved.
            NotReadyError: Kafka is unavailable.
            ConflictError: The message was cancelled while it waited for a scheduler.
            ClusterTimeoutError: The message was written but not published in time; it will be once a scheduler runs.
        """
        topic, seconds = due_in(record.topic)
        due_at_ms = epoch_ms() + seconds * 1_000
        headers = [*publish_record.encode_headers(record), delayed_record.due_header(due_at_ms)]
        if (size := len(topic.encode()) + len(record.payload) + _property_bytes(record)) > MAX_PACKET_BYTES:
            raise RejectedError(
                f"the message has {size} bytes with its topic and properties: shorten it to {MAX_PACKET_BYTES}"
            )
        key = delayed_record.encode_key(topic, uuid.uuid4().hex)
        try:
            count = partition_count(self._kafka, self._topic)
            partition = partition_of(topic.encode(), count)  # as gateways do, to keep per-topic order
            place = self._writer.write(self._topic, key, record.payload, headers, partition)
            if not seconds:
                self._await_published(key, *place)
        except (KafkaException, KafkaNotReadyError) as error:
            raise NotReadyError(f"cannot publish through Kafka at {self._kafka}: {error}") from error
        return due_at_ms

    def request_cancellation(self, key: bytes, partition: int) -> None:
        """Ask a partition's scheduler to cancel a message. The message's tombstone is the answer.

        Raises:
            NotReadyError: Kafka is unavailable.
        """
        try:
            self._writer.write(
                self._topic, delayed_record.encode_cancellation(key), None, partition=partition
            )
        except (KafkaException, KafkaNotReadyError) as error:
            raise NotReadyError(f"cannot cancel through Kafka at {self._kafka}: {error}") from error

    def _await_published(self, key: bytes, partition: int, offset: int) -> None:
        """Wait for the message's tombstone, which commits in the same transaction as the publish."""
        began_at = time.monotonic()
        kafka = round_trip(self._kafka)
        with closing(follow(self._kafka, TopicPartition(self._topic, partition, offset + 1))) as records:
            while time.monotonic() - began_at < (seconds := kafka.limit(TIMEOUT_SECONDS, ROUND_TRIPS)):
                message = next(records)
                if message is not None and message.key() == key and message.value() is None:
                    if delayed_record.CANCELLED in record_headers(message):
                        raise ConflictError("an operator cancelled the message before it was published")
                    return
        raise ClusterTimeoutError(
            f"Kafka has the message, but no gateway has published it within {seconds:.0f} s: check that a "
            "coordinator or combined gateway is running; it will publish the message"
        )
