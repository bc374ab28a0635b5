"""Writes what offline devices leave in Kafka: a session, two subscriptions and a retained status each."""

from contextlib import suppress
from pathlib import Path

from admin.kafka_topics import topic_administration
from admin.stack.kafka import running_kafka
from admin.topic_audit import shared_topics
from bench.load.process import LoadError
from sluicemq.contracts import retained_record, session_record, subscription_record
from sluicemq.contracts.kafka_topics import KafkaTopics, subscription_partition
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.retained_record import RetainedRecord
from sluicemq.contracts.session_event import DEVICE, NEVER, Subscription
from sluicemq.contracts.session_record import OFFLINE, SessionRecord
from sluicemq.contracts.subscription_record import DEVICE_KIND, SubscriptionRecord
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.headers import Headers
from sluicemq.kafka_io.clients import new_producer
from sluicemq.kafka_io.settings_log import SettingsLog
from sluicemq.kafka_io.topics import partition_counts

NODES = ("gw1", "gw2")
"""Where they were last connected, in turn."""
TOPICS = KafkaTopics()
_BOOT = "0" * 32
_FLUSH_SECONDS = 300


def create_topics(kafka: str) -> None:
    """As `sluicemq up` does."""
    with topic_administration(kafka) as administration:
        own = [topic for node in NODES for topic in TOPICS.of_node(node)]
        administration.create([*shared_topics(TOPICS, {}, 1), *own])
    SettingsLog(kafka, TOPICS).write_version()


def store_fleet(folder: Path, name: str, size: int) -> None:
    """Prepare a `StackBroker`'s folder."""
    with running_kafka(folder / "data" / "kafka") as (kafka, _):
        create_topics(kafka.bootstrap)
        fleet = StoredFleet(kafka.bootstrap, name, size)
        fleet.write_subscriptions()
        fleet.write_sessions()
        fleet.write_statuses()
        fleet.flush()
        del fleet  # its producer would look for this broker for ever


class StoredFleet:
    """The devices of `bench.fleet.devices`. Write them while no node runs, and then `flush`."""

    def __init__(self, kafka: str, name: str, size: int) -> None:
        self._name, self._size = name, size
        self._producer = new_producer(kafka, {"linger.ms": 50})
        counts = partition_counts(kafka, [TOPICS.subscriptions, TOPICS.sessions])
        self._partitions, self._session_partitions = counts[TOPICS.subscriptions], counts[TOPICS.sessions]

    def write_subscriptions(self) -> None:
        """The records that every coordinator and the router read."""
        for number in range(self._size):
            client_id, node = self._device(number)
            for filter in self._filters(number):
                value = subscription_record.encode_value(
                    SubscriptionRecord(client_id, filter, node, 1, kind=DEVICE_KIND)
                )
                key = subscription_record.encode_key(client_id, filter)
                self._write(
                    TOPICS.subscriptions, key, value, [], subscription_partition(filter, self._partitions)
                )

    def write_sessions(self) -> None:
        """With their copies of the subscriptions."""
        now_ms = epoch_ms()
        for number in range(self._size):
            client_id, node = self._device(number)
            session = SessionRecord(
                OFFLINE, node, _BOOT, f"{_BOOT}-{number}", NEVER, 4, DEVICE, now_ms - number - 1, now_ms - number, True,
                address=f"10.{number >> 16 & 255}.{number >> 8 & 255}.{number & 255}", keep_alive=120,
            )  # fmt: skip
            key = session_record.session_key(client_id)
            partition = partition_of(key, self._session_partitions)
            self._write(TOPICS.sessions, key, session_record.encode(session), [], partition)
            for filter in self._filters(number):
                key, value = (
                    session_record.subscription_key(client_id, filter),
                    Subscription(filter, 1, floors=(0,)),
                )
                self._write(TOPICS.sessions, key, session_record.encode(value), [], partition)

    def write_statuses(self) -> None:
        """Their wills, as retained messages that name one publish in the empty `tbmq.msg.all`."""
        self._write(TOPICS.publishes, f"{self._name}/first".encode(), b"", [], 0)
        for number in range(self._size):
            will = PublishRecord(
                f"{self._name}/{number}/status", b"offline 0", *self._device(number), 1, True, 4
            )
            headers = retained_record.encode_headers(RetainedRecord(will, 0, 0))
            self._write(TOPICS.retained, will.topic.encode(), will.payload, headers)

    def flush(self) -> None:
        """Raises `LoadError` if Kafka does not take all records."""
        if self._producer.flush(_FLUSH_SECONDS):
            raise LoadError("timed out writing the devices to Kafka")

    def _device(self, number: int) -> tuple[str, str]:
        return f"{self._name}-{number}", NODES[number % len(NODES)]

    def _filters(self, number: int) -> tuple[str, str]:
        return f"{self._name}/{number}/commands/#", f"{self._name}/all"

    def _write(self, topic: str, key: bytes, value: bytes, headers: Headers, partition: int = -1) -> None:
        while True:
            with suppress(BufferError):
                self._producer.produce(topic, value, key, partition, headers=[*headers])
                return
            self._producer.poll(0.1)
