"""Queued-message counts of persistent sessions, from the store or an APPLICATION's Kafka topic."""

import threading
from collections.abc import Callable
from dataclasses import dataclass

from admin.clients.sessions import ApplicationProgress
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.persisted_record import encode_key
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.stores.errors import StoreUnavailableError
from sluicemq.stores.port import Store


@dataclass(frozen=True, slots=True)
class DeviceMessages:
    """A DEVICE's queued messages."""

    stored: int | None
    """Unacknowledged messages that the store has, or knows to be in the log; None if unknown."""
    released: int | None
    """QoS 2 messages that the client has received but not completed."""
    behind: int | None
    """Log records not yet written to the store; some may be for this client."""
    detail: str = ""
    """Why the counts are unknown; otherwise empty."""


@dataclass(frozen=True, slots=True)
class ApplicationMessages:
    """An APPLICATION's queued messages."""

    kafka_topic: str
    lag: int | None
    """Unacknowledged records, including the router's own records and transaction markers."""
    detail: str = ""


class QueuedMessages:
    """Queries the store and Kafka. Thread-safe."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics, open_store: Callable[[], Store] | None) -> None:
        """`open_store` is called on first use; None if no store is configured."""
        self._topics = topics
        self._offsets = Offsets(kafka, committed=False)
        self._open = open_store
        self._store: Store | None = None
        self._lock = threading.Lock()

    def of_device(self, client_id: str) -> DeviceMessages:
        """Count a persistent DEVICE's messages."""
        if self._open is None:
            return DeviceMessages(
                None, None, None, "start `sluicemq admin` with --store (SLUICEMQ_STORE) to count messages"
            )
        try:
            partitions = self._offsets.partition_count(self._topics.persisted)
            partition = partition_of(encode_key(client_id), partitions)
            waiting = self._opened().waiting(partition, client_id)
            end = self._offsets.end(self._topics.persisted, partition)
        except (StoreUnavailableError, KafkaException) as error:
            return DeviceMessages(None, None, None, str(error))
        behind = max(0, end - (waiting.next_offset or 0))
        return DeviceMessages(waiting.messages, waiting.received, behind)

    def of_application(self, client_id: str, place: ApplicationProgress | None) -> ApplicationMessages:
        """Count a persistent APPLICATION's messages."""
        topic = self._topics.application(client_id)
        if place is None:
            return ApplicationMessages(topic, None, "the session has not recorded an offset yet")
        try:
            end = self._offsets.end(topic, 0)
        except KafkaException as error:
            return ApplicationMessages(topic, None, str(error))
        return ApplicationMessages(topic, max(0, end - place.floor - place.done_above))

    def close(self) -> None:
        """Disconnect from the store."""
        with self._lock:
            if self._store is not None:
                self._store.close()
                self._store = None

    def _opened(self) -> Store:
        with self._lock:
            if self._store is None:
                assert self._open is not None  # noqa: S101 - checked by the caller
                self._store = self._open()
            return self._store
