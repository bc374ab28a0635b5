"""What both writers of `tbmq.msg.inbox` ask Kafka before they publish."""

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.record_sizes import packet_limit
from sluicemq.formats.message_topics import MAX_PUBLISH_RECORD_BYTES, MAX_ROUTED_RECORD_BYTES
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.preflight import check_access
from sluicemq.kafka_io.record_limits import record_limit
from sluicemq.routes.kafka import RouteLog


def check_inbox(kafka: Kafka, topics: KafkaTopics) -> int:
    """Check that the inbox exists and may be written; return the largest message in bytes.

    Raises:
        KafkaIOError, RouteTableError: It cannot be written.
    """
    check_access(kafka, write=[topics.inbox])
    RouteLog(kafka, topics.inbox).partitions()
    return packet_limit(
        record_limit(kafka, topics.inbox) - MAX_ROUTED_RECORD_BYTES + MAX_PUBLISH_RECORD_BYTES
    )
