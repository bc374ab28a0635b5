"""Makes the router roll over in every interval, and notes when: it claims a number in Kafka for each generation."""

from collections.abc import Iterator
from contextlib import contextmanager

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.router_record import CLAIMS, KEY
from sluicemq.contracts.subscription_record import encode_key
from sluicemq.kafka_io import OFFSET_BEGINNING, Kafka, TopicPartition
from sluicemq.kafka_io.batches import Batch
from sluicemq.kafka_io.clients import new_producer
from sluicemq.kafka_io.reader import LogReader


class RolloverWatch:
    """Collects the times of the claims."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics | None = None) -> None:
        self._kafka = kafka
        self._topics = topics or KafkaTopics()
        self._producer = new_producer(kafka)
        self._claimed_at: set[float] = set()

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Follow the log during the block, because compaction removes earlier claims."""
        reader = LogReader(self._kafka, "rollovers", self._take)
        reader.start([TopicPartition(self._topics.router, CLAIMS, OFFSET_BEGINNING)])
        try:
            yield
        finally:
            reader.stop()
            self._producer.flush(1)

    def monotonic(self, wall_minus_monotonic: float) -> list[float]:
        """The times on the monotonic clock, in order."""
        return sorted(at - wall_minus_monotonic for at in self._claimed_at.copy())

    def _take(self, batch: Batch) -> None:
        self._claimed_at.update(
            record.timestamp()[1] / 1000 for record in batch.records if record.key() == KEY
        )
        # Any record makes the new generation's table outdated; this one deletes a subscription that never existed.
        self._producer.produce(self._topics.subscriptions, None, encode_key("rollovers", "unused"), 0)
        self._producer.poll(0)
