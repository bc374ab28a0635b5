"""The positions of the Kafka integrations in `tbmq.sys.positions`, as JSON by name. Both functions block."""

from collections.abc import Mapping

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.writing import Record, driver_writer

_PREFIX = b"integration/"


def read_positions(kafka: Kafka, topics: KafkaTopics) -> dict[str, str]:
    """Raises `KafkaException`."""
    # An open transaction must not hide a position.
    end = Offsets(kafka, committed=False).end(topics.positions)
    return {
        key.removeprefix(_PREFIX).decode(errors="replace"): value.decode(errors="replace")
        for record in RangeReader(kafka).latest(topics.positions, 0, 0, end)
        if (key := record.key() or b"").startswith(_PREFIX) and (value := record.value())
    }


def write_positions(kafka: Kafka, topics: KafkaTopics, positions: Mapping[str, str]) -> None:
    """Raises `KafkaException`. A write that arrives late only makes the next start repeat more."""
    driver_writer(kafka).write_all(
        Record(topics.positions, _PREFIX + name.encode(), text.encode(), partition=0)
        for name, text in positions.items()
    )
