"""What a Kafka topic holds."""

from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader


def committed_records(kafka, topic):
    """Those of all partitions. It does not wait for an open transaction."""
    ends, reader = Offsets(kafka).ends(topic), RangeReader(kafka)
    return [record for number, end in ends.items() for record in reader.records(topic, number, 0, end)]


def values_of(kafka, topic, key):
    """The values of a key's committed records, with None for a tombstone."""
    return [record.value() for record in committed_records(kafka, topic) if record.key() == key]
