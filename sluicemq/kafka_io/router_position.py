"""Reads the position that the router has stored in `tbmq.sys.router`."""

from collections.abc import Callable

from sluicemq.contracts import typed_json
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.router_record import POSITIONS, PositionRecord
from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader


def read_position(
    kafka: Kafka, topics: KafkaTopics, is_cancelled: Callable[[], bool]
) -> PositionRecord | None:
    """None if there is none. Blocks, and raises `KafkaException` or `RecordError`."""
    end = Offsets(kafka, committed=False, is_cancelled=is_cancelled).ends(topics.router).get(POSITIONS, 0)
    record = RangeReader(kafka, is_cancelled=is_cancelled).first(
        topics.router, POSITIONS, max(end - 1, 0), end
    )
    if record is None or (value := record.value()) is None:
        return None
    return typed_json.load(PositionRecord, value, "the position")
