"""What waits in an edge's uplink."""

from __future__ import annotations

from contextlib import suppress

from contracts.kafka_topics import KafkaTopics
from contracts.link import envelope
from contracts.link.leases import EdgeRecord, decode_edge
from contracts.link.spooled import SPOOLED
from kafkaio import Kafka
from kafkaio.offsets import Offsets
from kafkaio.ranges import RangeReader
from kafkaio.records import record_headers
from sluicemq.formats.errors import RecordError


def edge_record(kafka: Kafka, topics: KafkaTopics, node: str) -> tuple[int | None, EdgeRecord]:
    """An edge's partition of `tbmq.sys.edges`, None if it has no record, and its state. Raises `KafkaException`."""
    for partition, end in Offsets(kafka, committed=False).ends(topics.edges).items():
        for record in RangeReader(kafka).latest(topics.edges, partition, 0, end):
            if record.key() == node.encode() and (value := record.value()) is not None:
                return partition, decode_edge(value)
    return None, EdgeRecord()


def unforwarded_records(kafka: Kafka, topics: KafkaTopics, node: str) -> int:
    """The uplink's records with messages that no coordinator has taken. Raises `KafkaException`."""
    topic, count = topics.uplink(node), 0
    start, end = edge_record(kafka, topics, node)[1].next_offset, Offsets(kafka).end(topic)
    for record in RangeReader(kafka).records(topic, 0, start if start <= end else 0, end):
        with suppress(RecordError):
            count += envelope.read_envelope(record_headers(record)).kind in (envelope.PUBLISH, SPOOLED)
    return count
