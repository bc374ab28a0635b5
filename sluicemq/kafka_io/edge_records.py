"""Reads the edges' records in `tbmq.sys.edges`."""

from collections.abc import Iterable
from contextlib import suppress
from typing import NamedTuple

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.link.leases import EdgeRecord, decode_edge
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader


class StoredEdge(NamedTuple):
    """An edge's latest record, and where it is."""

    partition: int
    state: EdgeRecord


def read_edges(
    kafka: Kafka, topics: KafkaTopics, partitions: Iterable[int] | None = None
) -> dict[str, StoredEdge]:
    """By node id, the edges that have a readable record. Raises `KafkaException`."""
    found: dict[str, StoredEdge] = {}
    for partition, end in Offsets(kafka, committed=False).ends(topics.edges, partitions).items():
        for record in RangeReader(kafka).latest(topics.edges, partition, 0, end):
            if (value := record.value()) is not None:
                with suppress(RecordError):
                    found[(record.key() or b"").decode(errors="replace")] = StoredEdge(
                        partition, decode_edge(value)
                    )
    return found
