"""Copies of a group's offsets in `tbmq.sys.positions` (I26).

Kafka deletes a group's offsets when it has been empty for `offsets.retention.minutes`. Each copy is written in the
transaction of its offset, and is read only if that offset is gone.
"""

from collections.abc import Iterable
from dataclasses import dataclass

from confluent_kafka import TopicPartition

from sluicemq.contracts import typed_json
from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_io.metadata import Metadata
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.transactions import Transaction


@dataclass(frozen=True, slots=True)
class _Position:
    topic_id: str
    """A recreated topic has no position, as it has no offsets."""
    offset: int
    metadata: str = ""


class Positions:
    """Those of one group in one topic. Its constructor and methods block, and raise `KafkaException`."""

    def __init__(self, kafka: Kafka, log: str, group: str, topic: str) -> None:
        """`log` is `KafkaTopics.positions`."""
        self._log = log
        self._topic = topic
        self._prefix = f"{group}/".encode()
        self._topic_id = Metadata(kafka).topic_id(topic)

    def write(self, transaction: Transaction, offsets: Iterable[TopicPartition]) -> None:
        """Add copies to the transaction that commits these offsets."""
        for position in offsets:
            value = typed_json.dump(_Position(self._topic_id, position.offset, position.metadata or ""))
            transaction.produce(self._log, value, self._prefix + b"%d" % position.partition, partition=0)

    def read(self, offsets: Offsets, reader: RangeReader) -> dict[int, TopicPartition]:
        """By partition. An unreadable record raises `RecordError`, because skipping it would repeat messages."""
        found = {}
        for record in reader.latest(self._log, 0, 0, offsets.end(self._log)):
            group, slash, number = (record.key() or b"").rpartition(b"/")
            if group + slash == self._prefix and record.value() is not None:
                position = typed_json.load(_Position, record.value(), f"a position in {self._log}")
                if position.topic_id == self._topic_id:
                    found[int(number)] = TopicPartition(
                        self._topic, int(number), position.offset, position.metadata
                    )
        return found
