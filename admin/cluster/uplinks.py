"""What waits in an edge's uplink."""

from contextlib import suppress

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.link import envelope
from sluicemq.contracts.link.spooled import SPOOLED
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.edge_records import StoredEdge
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.records import record_headers


def unforwarded_records(kafka: Kafka, topics: KafkaTopics, node: str, edge: StoredEdge | None) -> int:
    """The uplink's records with messages that no coordinator has taken. Raises `KafkaException`."""
    topic = topics.uplink(node)
    count = 0
    start = edge.state.next_offset if edge else 0
    end = Offsets(kafka).end(topic)
    for record in RangeReader(kafka).records(topic, 0, start if start <= end else 0, end):
        with suppress(RecordError):
            count += envelope.read_envelope(record_headers(record)).kind in (envelope.PUBLISH, SPOOLED)
    return count
